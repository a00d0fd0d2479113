"""DB API: a cursor is a connection with a transaction of its own."""

import duckdb

con = duckdb.connect()
con.execute("CREATE TABLE drafts (line VARCHAR)")
cursor = con.cursor()
cursor.begin()
cursor.execute("INSERT INTO drafts VALUES ('not yet')")
print(con.execute("SELECT count(*) FROM drafts").fetchall())
cursor.rollback()
