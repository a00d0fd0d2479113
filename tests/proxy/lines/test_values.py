"""Parameters, and results of ambiguous type, are encoded as self-describing values."""

from __future__ import annotations

import json
from datetime import UTC, date, datetime, time, timedelta, timezone
from decimal import Decimal
from typing import Any
from uuid import UUID

import pytest
from hypothesis import given
from hypothesis import strategies as st

from duckraft.engine.adapter.duck import typed_value
from duckraft.engine.errors import DataError, Error, ProgrammingError
from duckraft.proxy.lines import values
from duckraft.proxy.lines.rows import decode_tagged

ZONES = st.timedeltas(timedelta(hours=-23), timedelta(hours=23)).map(
    lambda offset: timezone(timedelta(seconds=int(offset.total_seconds())))
)
SCALARS = st.one_of(
    st.none(),
    st.booleans(),
    st.integers(-(1 << 127), (1 << 128) - 1),
    st.floats(allow_nan=False),
    st.decimals(allow_nan=False, allow_infinity=False),
    st.text(),
    st.binary(),
    st.dates(),
    st.times(),
    st.times(timezones=ZONES),
    st.datetimes(),
    st.datetimes(timezones=ZONES),
    st.timedeltas(),
    st.uuids(),
)
NESTED = st.recursive(
    SCALARS,
    lambda inner: st.one_of(
        st.lists(inner),
        st.lists(inner).map(tuple),
        st.dictionaries(st.text(), inner),
        st.dictionaries(st.one_of(st.integers(), st.dates()), inner),
    ),
    max_leaves=8,
)


@pytest.mark.slow
@given(NESTED)
def test_values_round_trip(value: Any) -> None:
    line = json.dumps(values.encode_tagged(value), allow_nan=False)
    read = decode_tagged(json.loads(line))
    assert read == value
    assert type(read) is type(value)


@given(st.integers())
def test_json_numbers_are_exactly_representable_as_doubles(value: int) -> None:
    written = values.integer(value)
    assert int(written) == value
    assert isinstance(written, str) or int(float(written)) == written


def test_infinities_and_nan_are_texts() -> None:
    assert [values.double(float(text)) for text in ("inf", "-inf", "nan")] == ["Infinity", "-Infinity", "NaN"]
    assert str(decode_tagged(values.encode_tagged(float("nan")))) == "nan"


@pytest.mark.parametrize(
    ("value", "text"),
    [
        (timedelta(), "PT0S"),
        (timedelta(423, 14706, 789000), "P423DT4H5M6.789S"),
        (timedelta(days=-30), "-P30D"),
        (timedelta(microseconds=-1), "-PT0.000001S"),
        (timedelta(hours=1), "PT1H"),
    ],
)
def test_intervals_are_iso_8601(value: timedelta, text: str) -> None:
    assert values.interval(value) == text
    assert values.read_interval(text) == value


@pytest.mark.parametrize("text", ["", "P", "PT", "P1Y", "1D", "P1D2H", "PT1.5H", "P1DT", "PT1.1234567S"])
def test_an_invalid_interval_is_rejected(text: str) -> None:
    with pytest.raises(ValueError, match="interval"):
        values.read_interval(text)


@pytest.mark.parametrize(
    ("kind", "value", "expected"),
    [
        ("DECIMAL(10,2)", "1.2", Decimal("1.20")),
        ("DECIMAL", "1.234567", Decimal("1.234567")),
        ("BIGINT", "-9223372036854775808", -(1 << 63)),
        ("TINYINT", 127, 127),
        ("DOUBLE", "Infinity", float("inf")),
        ("DOUBLE", 1, 1.0),
        ("DATE", "2026-01-31", date(2026, 1, 31)),
        ("TIME", "23:59:59.5", time(23, 59, 59, 500000)),
        ("TIMESTAMP", "2026-01-31 01:02:03", datetime(2026, 1, 31, 1, 2, 3)),
        ("TIMESTAMPTZ", "2026-01-31T01:02:03Z", datetime(2026, 1, 31, 1, 2, 3, tzinfo=UTC)),
        ("BLOB", "AP8=", b"\0\xff"),
        ("UUID", "a05d20bb-9022-44f4-8db5-c44dc52588ba", UUID("a05d20bb-9022-44f4-8db5-c44dc52588ba")),
        ("INTEGER[]", [1, None], [1, None]),
        ("MAP(DATE, INTEGER)", [["2026-01-31", 1]], {"key": [date(2026, 1, 31)], "value": [1]}),
        ("STRUCT(a DATE, b INTEGER)", {"b": 1, "a": "2026-01-31"}, {"a": date(2026, 1, 31), "b": 1}),
        ("VARCHAR", None, None),
    ],
)
def test_a_parameter_is_read_by_its_type(kind: str, value: Any, expected: Any) -> None:
    read = decode_tagged({"type": kind, "value": value})
    assert (type(read), read) == (type(expected), expected)


@pytest.mark.parametrize(
    ("kind", "value", "sqlstate"),
    [
        ("TINYINT", 128, "22003"),
        ("UBIGINT", -1, "22003"),
        ("DECIMAL(4,2)", "100", "22003"),
        ("DECIMAL(4,2)", "1.234", "22003"),
        ("DECIMAL(4,2)", "NaN", "22003"),
        ("DECIMAL(4,2)", 1.5, "22P02"),
        ("INTEGER", True, "22P02"),
        ("INTEGER", "x", "22P02"),
        ("INTEGER", [1], "22P02"),
        ("BOOLEAN", 1, "22P02"),
        ("DATE", "tomorrow", "22P02"),
        ("DATE", 7, "22P02"),
        ("TIMESTAMP", "2026-01-31T00:00:00Z", "22P02"),
        ("TIMESTAMPTZ", "2026-01-31T00:00:00", "22P02"),
        ("BLOB", "?", "22P02"),
        ("UUID", "x", "22P02"),
        ("VARCHAR", 1, "22P02"),
        ("INTEGER[]", {}, "22P02"),
        ("STRUCT(a INTEGER)", {"b": 1}, "22P02"),
        ("STRUCT", [], "22P02"),
        ("MAP", [1], "22P02"),
        ("INTERVAL", "1 month", "22P02"),
        ("NOSUCH", 1, "42704"),
        ("INTEGER[", 1, "42601"),
    ],
)
def test_a_parameter_that_does_not_fit_its_type_is_refused(kind: str, value: Any, sqlstate: str) -> None:
    with pytest.raises(Error) as caught:
        decode_tagged({"type": kind, "value": value})
    assert caught.value.sqlstate == sqlstate


@pytest.mark.parametrize("value", [{}, {"a": 1}, {"type": "INTEGER"}, {"type": 1, "value": 2}])
def test_an_object_without_a_type_is_rejected(value: Any) -> None:
    with pytest.raises(DataError) as caught:
        decode_tagged(value)
    assert caught.value.sqlstate == "22P02"


def test_an_unserializable_value_is_rejected() -> None:
    with pytest.raises(ProgrammingError) as caught:
        values.encode_tagged(object())
    assert caught.value.sqlstate == "22023"


@pytest.mark.parametrize(
    ("text", "kind"), [("[1]", "JSON"), ("1 month", "INTERVAL"), (["infinity", None], "DATE[]")]
)
def test_a_value_that_python_lacks_is_sent_as_text_with_its_type(text: Any, kind: str) -> None:
    read = decode_tagged(json.loads(json.dumps(values.encode_tagged(typed_value(text, kind)))))
    assert (read.object, str(read.type)) == (text, kind)
