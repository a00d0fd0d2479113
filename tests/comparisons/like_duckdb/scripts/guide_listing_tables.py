"""Guides: the tables are listed."""

import duckdb

duckdb.sql("CREATE TABLE lakes (name VARCHAR)")
duckdb.sql("SHOW TABLES").show()
