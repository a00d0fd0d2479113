"""Overview: a persistent database is opened in a `with` block."""

import duckdb

with duckdb.connect("garden.db") as con:
    con.sql("CREATE TABLE beds (plant VARCHAR)")
    con.sql("INSERT INTO beds VALUES ('leek')")
con = duckdb.connect("garden.db")
con.table("beds").show()
con.close()
