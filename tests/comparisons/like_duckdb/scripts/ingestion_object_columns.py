"""Data ingestion: the types of Python object columns are inferred."""

import datetime

import duckdb
import pandas as pd

mixed = pd.DataFrame(
    {"day": [datetime.date(2030, 1, 2), None], "tags": [["a"], []], "at": [{"x": 1}, {"x": 2}]}
)
print(duckdb.sql("FROM mixed"))
