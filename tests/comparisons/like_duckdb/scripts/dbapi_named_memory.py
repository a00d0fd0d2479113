"""DB API: connections to the same in-memory name share a database."""

import duckdb

first, second, other = (
    duckdb.connect(":memory:yard"),
    duckdb.connect(":memory:yard"),
    duckdb.connect(":memory:"),
)
first.execute("CREATE TABLE hens AS SELECT 'Berta' AS name")
print(second.execute("FROM hens").fetchall(), other.execute("SHOW TABLES").fetchall())
first.close()
second.close()
