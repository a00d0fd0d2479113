"""DB API: rows are fetched from the connection."""

import duckdb

con = duckdb.connect()
con.execute("CREATE TABLE stock (part VARCHAR, price DECIMAL(8, 2), pieces INTEGER)")
con.execute("INSERT INTO stock VALUES ('bolt', 0.15, 900), ('nut', 0.05, 1200)")
con.execute("SELECT * FROM stock ORDER BY part")
print(con.fetchall())
con.execute("SELECT part FROM stock ORDER BY part")
print(con.fetchone(), con.fetchmany(5), con.fetchone())
