"""Values round-trip through drivers, even if PostgreSQL has no type for them."""

from __future__ import annotations

import pytest

from .data_types import BY_NAME, DataType, a_map, a_struct
from .drivers import DRIVERS
from .jdbc import by_jdbc
from .runner import round_trip

_ROADS = DRIVERS | {"jdbc": by_jdbc}
_DOCUMENT = a_struct(("a", BY_NAME["HUGEINT"]), ('"b c"', BY_NAME["VARCHAR"]))
_TEXT = r"'x' || chr(13) || chr(10) || '\n\"'''"


@pytest.mark.slow
@pytest.mark.parametrize("road", ["psycopg", "psycopg-client", "psycopg2", "asyncpg", "jdbc"])
@pytest.mark.parametrize(
    ("kind", "values"),
    [
        (BY_NAME["HUGEINT"], [str(2**127 - 1), str(-(2**127) + 1), "0", "NULL"]),
        (_DOCUMENT, [f'CAST(struct_pack(a := {2**120}, "b c" := {_TEXT}) AS {_DOCUMENT.sql})', "NULL"]),
        (a_map(BY_NAME["VARCHAR"]), [f"map([{_TEXT}, 'k'], ['v', NULL])", "map()"]),
    ],
    ids=["HUGEINT", "STRUCT", "MAP"],
)
def test_values_round_trip(road: str, kind: DataType, values: list[str]) -> None:
    outcome = round_trip(kind, values, _ROADS[road])
    assert (outcome.equal, outcome.wrong, outcome.reasons) == (len(values), [], {})
