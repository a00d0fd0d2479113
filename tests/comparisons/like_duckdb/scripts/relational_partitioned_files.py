"""Relational API: the options of written files."""

from pathlib import Path

import duckdb

trips = duckdb.sql("FROM (VALUES ('bus', 3, NULL), ('tram', 5, 'late')) t(mode, stops, remark)")
trips.to_csv("trips.tsv", sep="\t", header=False, na_rep="-")
print(Path("trips.tsv").read_text())
trips.to_parquet("by_mode", partition_by=["mode"], compression="zstd")
print(sorted(path.name for path in Path("by_mode").iterdir()))
print(duckdb.read_parquet("by_mode/*/*.parquet", hive_partitioning=True).order("stops").fetchall())
