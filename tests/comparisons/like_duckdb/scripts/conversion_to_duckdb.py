"""Conversion: Python's values as parameters."""

import datetime
import decimal
import uuid

import duckdb

for value in (
    *(None, True, 7, 2**40, 2**70, 0.5, "text", b"\x00", decimal.Decimal("1.50"), uuid.UUID(int=9)),
    *(
        datetime.date(2030, 1, 2),
        datetime.time(3, 4),
        datetime.datetime(2030, 1, 2, 3),
        datetime.timedelta(days=2),
    ),
    *([1, 2], {"a": 1, "b": "c"}),
):
    print(duckdb.execute("SELECT typeof($1), $1", [value]).fetchall())
