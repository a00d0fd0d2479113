"""Guides: a table is created from a DataFrame, and filled from it."""

import duckdb
import pandas as pd

arrivals = pd.DataFrame({"gate": [4, 9], "flight": ["XY1", "XY2"]})
con = duckdb.connect()
con.sql("CREATE TABLE board AS SELECT * FROM arrivals")
con.sql("INSERT INTO board BY NAME SELECT flight, gate + 10 AS gate FROM arrivals")
con.append("board", arrivals[["flight", "gate"]], by_name=True)
print(con.sql("FROM board ORDER BY ALL"))
