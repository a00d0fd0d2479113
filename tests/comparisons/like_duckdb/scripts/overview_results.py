"""Overview: one result in each of its forms."""

import duckdb

query = "SELECT 3 AS wheels, 'trike' AS kind"
print(duckdb.sql(query).fetchall())
print(duckdb.sql(query).df())
print(duckdb.sql(query).pl())
print(duckdb.sql(query).to_arrow_table())
print(duckdb.sql(query).fetchnumpy())
