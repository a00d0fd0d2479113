"""Overview: a query reads a relation by its variable."""

import duckdb

days = duckdb.sql("SELECT range AS day FROM range(1, 8)")
weekend = duckdb.sql("SELECT day FROM days WHERE day > 5")
duckdb.sql(
    "SELECT d.day, w.day IS NOT NULL AS is_free FROM days d LEFT JOIN weekend w USING (day) ORDER BY 1"
).show()
print(duckdb.execute("SELECT count(*) FROM weekend").fetchone())
