"""Overview: a query on the default database, shown as a box."""

import duckdb

duckdb.sql("SELECT 6 * 7 AS answer, 'towel' AS bring").show()
print(duckdb.sql("SELECT range AS n, n * n AS square FROM range(50)"))
