"""DB API: the number of affected rows is fetched as a row."""

import duckdb

con = duckdb.connect()
con.execute("CREATE TABLE stock (part VARCHAR)")
print(con.execute("INSERT INTO stock VALUES ('bolt'), ('nut')").fetchall())
