"""DB API: a table is read without ORDER BY."""

import duckdb

con = duckdb.connect()
con.execute("CREATE TABLE queue (place INTEGER PRIMARY KEY)")
con.execute("INSERT INTO queue FROM range(12)")
print(con.execute("SELECT * FROM queue").fetchall())
