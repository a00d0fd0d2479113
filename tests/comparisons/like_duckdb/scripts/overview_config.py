"""Overview: settings are given when connecting."""

import duckdb

con = duckdb.connect(config={"threads": 1, "default_order": "DESC"})
print(con.sql("SELECT current_setting('threads')").fetchall())
print(con.sql("SELECT * FROM range(3) ORDER BY 1").fetchall())
