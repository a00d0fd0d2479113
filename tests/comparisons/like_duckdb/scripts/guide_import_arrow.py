"""Guides: a table is created from an Arrow table."""

import duckdb
import pyarrow as pa

colours = pa.table({"name": ["teal"], "rgb": [[0, 128, 128]]})
duckdb.sql("CREATE TABLE palette AS FROM colours")
duckdb.from_arrow(colours).insert_into("palette")
print(duckdb.table("palette"))
