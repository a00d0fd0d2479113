"""Expression API: casts, lists of values, orders."""

import duckdb
from duckdb import ColumnExpression

n = ColumnExpression("n")
numbers = duckdb.sql("SELECT unnest([3, NULL, 1, 8, 5]) AS n")
print(numbers.filter(n.isin(1, 3, 8) & ~(n == 3)).select(n.cast(duckdb.sqltypes.VARCHAR)))
print(numbers.sort(n.desc().nulls_first()).fetchall(), numbers.filter(n.between(2, 5) | n.isnull()).shape)
