"""DB API: the default connection has a name."""

import duckdb

duckdb.execute("CREATE TABLE notes AS SELECT 'buy milk' AS note")
print(duckdb.connect(":default:").sql("FROM notes").fetchall())
print(duckdb.default_connection().table("notes").shape)
