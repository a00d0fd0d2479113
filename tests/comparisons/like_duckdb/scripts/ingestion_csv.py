"""Data ingestion: the options of `read_csv`."""

from pathlib import Path

import duckdb

Path("rain.txt").write_text("measured by hand\nKiel|12|n/a\nUlm|7|3\n")
print(duckdb.read_csv("rain.txt", header=False, sep="|", skiprows=1, na_values="n/a"))
Path("zip.csv").write_text("code,town\n1067,Dresden\n")
print(duckdb.read_csv("zip.csv", dtype={"code": "VARCHAR"}).fetchall())
print(duckdb.read_csv("zip.csv", dtype=["double", "varchar"]).types)
