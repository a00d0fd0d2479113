"""Relational API: a relation exposes its metadata."""

import duckdb

prices = duckdb.sql("SELECT range AS id, range * 1.5 AS price, 'p' || range AS name FROM range(6)").set_alias(
    "prices"
)
print(prices.alias, prices.columns, prices.types, prices.dtypes, prices.shape, len(prices), prices.type)
print(prices.description, "price" in prices)
prices.describe().show()
