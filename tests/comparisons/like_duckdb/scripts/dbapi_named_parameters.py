"""DB API: parameters are bound by name."""

import duckdb

print(duckdb.execute("SELECT $greeting, $times * 2", {"times": 4, "greeting": "moin"}).fetchall())
print(duckdb.sql("SELECT * FROM range($n)", params={"n": 4}).filter("range > 1").fetchall())
