"""DB API: one transaction is committed, and another is rolled back."""

import duckdb

con = duckdb.connect()
con.execute("CREATE TABLE coins (cents INTEGER)")
con.begin()
con.execute("INSERT INTO coins VALUES (50)")
con.commit()
con.begin()
con.execute("INSERT INTO coins VALUES (3)")
con.rollback()
print(con.table("coins").fetchall())
