"""Conversion: a parameter is given its type."""

import duckdb

print(duckdb.execute("SELECT typeof(?)", [duckdb.Value(3, duckdb.sqltypes.UTINYINT)]).fetchall())
print(duckdb.execute("SELECT typeof(?)", [duckdb.FloatValue(1.5)]).fetchall())
