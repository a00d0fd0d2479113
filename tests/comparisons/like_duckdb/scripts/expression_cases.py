"""Expression API: cases, functions, SQL."""

import duckdb
from duckdb import CaseExpression, ColumnExpression, ConstantExpression, FunctionExpression, SQLExpression

degrees = ColumnExpression("degrees")
feel = CaseExpression(degrees < 0, ConstantExpression("icy")).when(degrees < 20, ConstantExpression("mild"))
weather = duckdb.sql("SELECT unnest([-4, 12, 30]) AS degrees")
weather.select(
    feel.otherwise(ConstantExpression("hot")).alias("feel"),
    FunctionExpression("abs", degrees),
    SQLExpression("degrees * 9 / 5 + 32").alias("fahrenheit"),
).show()
