"""Expression API: columns, constants, stars."""

import duckdb
import pandas as pd
from duckdb import ColumnExpression, ConstantExpression, StarExpression

boxes = pd.DataFrame({"width": [2, 3], "height": [5, 7], "label": ["s", None]})
area = (ColumnExpression("width") * ColumnExpression("height")).alias("area")
duckdb.df(boxes).select(
    area, ConstantExpression("cm").alias("unit"), ColumnExpression("label").isnull()
).show()
duckdb.df(boxes).select(StarExpression(exclude=["label"])).show()
