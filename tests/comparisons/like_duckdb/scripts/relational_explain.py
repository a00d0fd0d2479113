"""Relational API: the plan and the SQL of a relation."""

import duckdb

small = duckdb.sql("FROM range(9)").filter("range < 3")
print(small.explain())
print(duckdb.sql(small.sql_query()).fetchall())
