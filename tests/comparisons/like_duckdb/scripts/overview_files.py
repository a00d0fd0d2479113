"""Overview: files are read by functions and by their names in SQL."""

import duckdb

duckdb.sql("COPY (SELECT 'oak' AS tree, 31 AS metres) TO 'trees.csv'")
duckdb.sql("COPY (FROM 'trees.csv') TO 'trees.parquet'")
duckdb.sql("COPY (FROM 'trees.csv') TO 'trees.json'")
print(duckdb.read_csv("trees.csv"), duckdb.read_parquet("trees.parquet"), duckdb.read_json("trees.json"))
print(duckdb.sql("SELECT * FROM 'trees.parquet'").fetchall())
