"""Conversion: a large result as several DataFrames."""

import duckdb

con = duckdb.connect()
con.execute("SELECT range AS n FROM range(5000)")
total = 0
while len(chunk := con.fetch_df_chunk()):
    total += int(chunk["n"].sum())
print(total)
