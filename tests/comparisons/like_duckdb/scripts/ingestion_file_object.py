"""Data ingestion: CSV from an object in memory."""

import io

import duckdb

print(duckdb.read_csv(io.StringIO("bird,seen\nwren,4\n")).fetchall())
