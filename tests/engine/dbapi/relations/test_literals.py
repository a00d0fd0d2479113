"""Python values are rendered as SQL literals."""

from __future__ import annotations

import datetime
import decimal
import uuid
from typing import Any

import numpy as np
import pandas as pd
import pytest

from duckraft.engine.dbapi.relations.literals import inline_parameters, literal
from duckraft.engine.errors import ProgrammingError


@pytest.mark.parametrize(
    "value",
    [
        *(None, True, -5, 2**70, 0.1, float("-inf"), "it's -- \\ \0 ü", b"\x00\xff", uuid.UUID(int=7)),
        *map(decimal.Decimal, ("-0.050", "1E+3", "0", "1234567890123456789012345678901234.5678")),
        *(datetime.date(1, 2, 3), datetime.time(1, 2, 3, 4), datetime.datetime(2030, 1, 2, 3, 4, 5, 6)),
        *(datetime.datetime(2030, 1, 2, tzinfo=datetime.UTC), datetime.timedelta(days=-1, microseconds=5)),
        *([], [[1], [None]], {"a'": 1, "b": ["x"]}, {1: "one"}),
    ],
    ids=repr,
)
def test_a_literal_has_its_value(plain: Any, value: Any) -> None:
    assert plain.execute(f"SELECT {literal(value)}").fetchall() == [(value,)]


def test_numpy_values_are_treated_as_python_values() -> None:
    assert literal(np.array([1, 2])) == "[1, 2]"
    assert literal(np.float64(0.5)) == literal(0.5)
    assert literal(np.datetime64("2030-01-02T03:04:05", "ns")) == "TIMESTAMP '2030-01-02 03:04:05'"


def test_unsupported_values_are_rejected() -> None:
    with pytest.raises(ProgrammingError, match="type set to an SQL value"):
        literal({1})


def test_only_real_placeholders_are_replaced() -> None:
    assert inline_parameters("SELECT ?, '?', ? -- ?", [1, "?"]) == "SELECT (1), '?', ('?') -- ?"
    assert inline_parameters("SELECT $2, $1, $2", (1, 2)) == "SELECT (2), (1), (2)"
    assert inline_parameters("SELECT $Name", {"name": None}) == "SELECT (NULL)"


@pytest.mark.parametrize(
    "value",
    [
        *(
            pd.NaT,
            pd.NA,
            pd.Timestamp("2030-01-02 03:04:05.123456789"),
            (1, "a"),
            [],
            {},
            [None],
            [pd.NA, 0.1],
        ),
        *({"key": ["a"], "value": [2]}, {"key": ["a"], "value": [2, 3]}, {"a'": [b"\0'\\"], "b c": None}),
        ["", " x ", "NULL", None, "it's, [\\] \"\0"],
        [datetime.datetime(2030, 1, 2, tzinfo=datetime.UTC)],
        {1: datetime.timedelta(days=-1, microseconds=5)},
    ],
    ids=repr,
)
def test_an_inlined_parameter_keeps_its_value_and_type(plain: Any, value: Any) -> None:
    sql = "SELECT $1, typeof($1)"
    assert plain.execute(inline_parameters(sql, [value])).fetchall() == plain.execute(sql, [value]).fetchall()
