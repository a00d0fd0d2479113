"""Data ingestion: a DataFrame that no variable names is registered."""

import duckdb
import pandas as pd

shelves = {"top": pd.DataFrame({"jar": ["plum", "fig"], "grams": [300, 150]})}
duckdb.register("top_shelf", shelves["top"])
print(duckdb.sql("SELECT sum(grams) FROM top_shelf").fetchall())
duckdb.unregister("top_shelf")
try:
    duckdb.sql("FROM top_shelf")
except duckdb.CatalogException:
    print("gone")
