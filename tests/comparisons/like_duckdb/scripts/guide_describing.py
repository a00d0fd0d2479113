"""Guides: DESCRIBE and SUMMARIZE from Python."""

import duckdb

duckdb.sql("CREATE TABLE lakes (name VARCHAR NOT NULL, depth INTEGER); INSERT INTO lakes VALUES ('Tarn', 12)")
print(duckdb.sql("DESCRIBE lakes").select("column_name", "column_type"))
print(duckdb.sql("SUMMARIZE lakes").project("column_name, min, count").fetchall())
print(duckdb.get_table_names("SELECT * FROM lakes"))
