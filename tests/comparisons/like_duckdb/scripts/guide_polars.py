"""Guides: from polars and back."""

import duckdb
import polars as pl

cheeses = pl.DataFrame({"name": ["brie", "feta"], "days": [28, 60]})
lazy = cheeses.lazy().filter(pl.col("days") > 30)
print(duckdb.sql("SELECT * FROM cheeses ORDER BY days DESC").pl())
print(duckdb.sql("SELECT name FROM lazy").pl(lazy=True).collect())
