"""Guides: an fsspec file system is used."""

import duckdb
import fsspec

memory = fsspec.filesystem("memory")
memory.pipe("/kites.csv", b"kite\ndelta\n")
con = duckdb.connect()
con.register_filesystem(memory)
print(con.sql("FROM read_csv('memory:///kites.csv', header = true)").fetchall())
