"""Overview: an extension is loaded."""

import duckdb

con = duckdb.connect()
con.load_extension("json")
print(con.sql("""SELECT json_keys('{"left": 1, "right": 2}')""").fetchall())
