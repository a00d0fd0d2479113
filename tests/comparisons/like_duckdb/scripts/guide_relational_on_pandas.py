"""Guides: the relational API on a DataFrame."""

import duckdb
import pandas as pd

con = duckdb.connect()
steps = con.from_df(pd.DataFrame({"day": [1, 2, 3, 4], "steps": [900, 12000, 7000, 15000]}))
print(
    steps.filter("steps > 5000")
    .project("day, steps // 1000 AS thousands")
    .order("thousands DESC")
    .limit(2)
    .df()
)
print(duckdb.query_df(pd.DataFrame({"x": [1, 2]}), "points", "SELECT sum(x) FROM points").fetchall())
