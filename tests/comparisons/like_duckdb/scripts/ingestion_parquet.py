"""Data ingestion: several Parquet files as one table."""

import duckdb

for year in (2030, 2031):
    duckdb.sql(f"SELECT {year} AS year").to_parquet(f"sales_{year}.parquet")
print(duckdb.read_parquet("sales_*.parquet").order("year").fetchall())
print(duckdb.read_parquet(["sales_2031.parquet", "sales_2030.parquet"], filename=True).order("year"))
