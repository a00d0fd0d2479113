"""Types API: types are built from Python types, and nested."""

import duckdb
from duckdb.sqltypes import BIGINT, VARCHAR, DuckDBPyType

print(DuckDBPyType(list[int]), DuckDBPyType(dict[str, float]), DuckDBPyType({"id": int, "name": str}))
print(duckdb.list_type(BIGINT), duckdb.map_type(VARCHAR, BIGINT), duckdb.decimal_type(9, 3))
print(duckdb.struct_type({"x": BIGINT}).children, duckdb.sqltype("int4[]"))
print(duckdb.sql("SELECT 1::BIGINT").types == [BIGINT])
