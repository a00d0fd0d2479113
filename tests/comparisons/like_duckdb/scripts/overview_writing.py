"""Overview: a relation is written to files."""

from pathlib import Path

import duckdb

tides = duckdb.sql("SELECT range AS hour, range % 6 AS level FROM range(4)")
tides.write_parquet("tides.parquet")
tides.write_csv("tides.csv")
print(Path("tides.csv").read_text(), duckdb.read_parquet("tides.parquet").fetchall())
