"""DB API: how many rows a change has changed is fetched as a row."""

import duckdb

con = duckdb.connect()
con.execute("CREATE TABLE stock (part VARCHAR)")
print(con.execute("INSERT INTO stock VALUES ('bolt'), ('nut')").fetchall())
