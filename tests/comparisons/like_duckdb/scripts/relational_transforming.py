"""Relational API: filter, project, order, limit."""

import duckdb

duckdb.sql("CREATE TABLE peaks AS SELECT range AS id, 1000 + range * 37 % 500 AS metres FROM range(40)")
peaks = duckdb.table("peaks")
peaks.filter("metres > 1200").order("metres DESC").project("id, metres / 1000 AS km").limit(
    4, offset=1
).show()
print(peaks.select("metres").sort("metres").limit(2).fetchall(), peaks.select_types(["BIGINT"]).columns)
print(peaks.metres.max("metres").fetchall(), peaks["id"].columns)
