"""DB API: the description as a whole."""

import duckdb

print(duckdb.connect().execute("SELECT 1.25 AS share").description)
