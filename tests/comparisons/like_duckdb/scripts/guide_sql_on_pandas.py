"""Guides: SQL reads a DataFrame, and returns one."""

import duckdb
import pandas as pd

orders = pd.DataFrame({"customer": ["Eva", "Li", "Eva"], "euros": [12.5, 8.0, 4.5]})
totals = duckdb.sql("SELECT customer, sum(euros) AS euros FROM orders GROUP BY ALL ORDER BY ALL").df()
print(totals, totals.dtypes)
