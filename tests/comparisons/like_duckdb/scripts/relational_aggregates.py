"""Relational API: aggregates, as SQL and as methods."""

import duckdb

duckdb.sql("CREATE TABLE catches AS SELECT range % 3 AS boat, range AS kilos FROM range(1, 13)")
catches = duckdb.table("catches")
print(catches.aggregate("boat, sum(kilos) AS total").order("total DESC"))
for name in ("sum", "avg", "min", "max", "median", "count", "product", "bit_or", "var_pop", "quantile_cont"):
    grouped = getattr(catches, name)("kilos", groups="boat", projected_columns="boat").order("boat")
    print(grouped.columns, grouped.fetchall())
print(catches.arg_max("boat", "kilos").fetchall(), catches.value_counts("boat").order("1").fetchall())
print(catches.order("kilos").string_agg("kilos", sep="/").fetchall(), catches.unique("boat").shape)
