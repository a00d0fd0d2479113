"""Relational API: nothing runs until rows are asked for."""

import duckdb

endless = duckdb.sql("SELECT range AS n FROM range(1_000_000_000_000)")
print(endless.filter("n % 7 = 0").limit(3).fetchall())
endless.show()
duckdb.sql("CREATE TABLE guests (name VARCHAR)")
count = duckdb.table("guests").count("*")
duckdb.sql("INSERT INTO guests VALUES ('Noor')")
print(count.fetchall())
