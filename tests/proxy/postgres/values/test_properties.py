"""Any value round-trips through encoding and decoding."""

from __future__ import annotations

import struct
from datetime import UTC, datetime, timedelta, timezone
from decimal import Decimal
from typing import Any

import numpy as np
import pyarrow as pa
import pytest
from hypothesis import given
from hypothesis import strategies as some

from duckraft.engine.postgres.pg_catalog import types
from duckraft.engine.postgres.values import temporal
from duckraft.engine.postgres.values.arrays import map_elements, parse_array
from duckraft.engine.postgres.values.datetimes import parse_time, parse_timestamp
from duckraft.engine.postgres.values.intervals import parse_interval
from duckraft.engine.types import Column
from duckraft.proxy.postgres.values import RowEncoder, decode
from duckraft.proxy.postgres.values.arrays import (
    array_binary,
    array_text,
    parse_array_binary,
)
from duckraft.proxy.postgres.values.numbers import (
    double_text,
    float_text,
    numeric_binary,
    numeric_text,
    parse_numeric_binary,
)

_DAYS = some.integers(-2_147_000_000, 2_147_000_000)
_MICROS = some.integers(-(1 << 62), 1 << 62)
_FLOATS = some.floats(width=32, allow_nan=False)


@given(_DAYS)
def test_dates(days: int) -> None:
    assert parse_timestamp(temporal.date_text(days)).days == days


@given(_MICROS)
def test_timestamps(micros: int) -> None:
    assert parse_timestamp(temporal.timestamp_text(micros)).local_us == micros


@given(_MICROS, some.integers(-15 * 3600, 15 * 3600))
def test_timestamps_with_time_zone(micros: int, offset: int) -> None:
    found = parse_timestamp(temporal.timestamptz_text(micros, timezone(timedelta(seconds=offset))))
    assert found.utc_us == micros


@given(some.datetimes(), some.integers(-840, 840))
def test_a_timestamp_of_python_has_the_text_of_its_number(moment: datetime, minutes: int) -> None:
    zone = timezone(timedelta(minutes=minutes))
    aware = moment.replace(tzinfo=zone)
    encoder = RowEncoder([Column("a", "TIMESTAMP"), Column("b", "TIMESTAMP WITH TIME ZONE")])
    texts = (
        temporal.timestamp_text(temporal.micros_of(moment)),
        temporal.timestamptz_text(temporal.micros_of(aware), zone),
    )
    written = encoder.rows([(moment, aware)])
    assert all(text.encode() in written for text in texts)


@given(some.integers(0, temporal.DAY_US))
def test_times(micros: int) -> None:
    assert parse_time(temporal.time_text(micros)).time_us == micros


@given(some.tuples(some.integers(-200_000, 200_000), some.integers(-(1 << 31), (1 << 31) - 1), _MICROS))
def test_intervals(interval: temporal.Interval) -> None:
    assert parse_interval(temporal.interval_text(interval)) == interval


@given(some.floats(allow_nan=False))
def test_doubles(value: float) -> None:
    assert decode(double_text(value).encode(), types.FLOAT8, 0) == value


@given(_FLOATS)
def test_floats(value: float) -> None:
    assert np.float32(float_text(value)) == np.float32(value)


@given(some.lists(some.floats(allow_nan=True) | some.floats(-1e10, 1e10) | some.none(), max_size=5))
def test_arrow_and_scalar_number_formatting_agree(values: list[float | None]) -> None:
    columns = [Column("a", "DOUBLE"), Column("b", "FLOAT")]
    narrow = [None if one is None else float(np.float32(np.clip(one, -3e38, 3e38))) for one in values]
    batch = pa.RecordBatch.from_arrays(
        [pa.array(values, pa.float64()), pa.array(narrow, pa.float32())], ["a", "b"]
    )
    for formats in [(0,), (1,)]:
        encoder = RowEncoder(columns, formats)
        assert encoder.batch(batch) == encoder.rows(list(zip(values, narrow, strict=True)))


@pytest.mark.slow
@given(
    some.decimals(allow_nan=False, allow_infinity=False, places=None).filter(
        lambda one: abs(one.adjusted()) < 500
    )
)
def test_decimals_in_binary(value: Decimal) -> None:
    found = parse_numeric_binary(numeric_binary(value))
    assert found == value
    assert numeric_text(found) == numeric_text(value) or value == 0


def test_a_decimal_has_the_bytes_that_postgresql_has() -> None:
    assert numeric_binary(Decimal("-12345.678")) == struct.pack("!hhHhHHH", 3, 1, 0x4000, 3, 1, 2345, 6780)
    assert numeric_binary(0) == struct.pack("!hhHh", 0, 0, 0, 0)
    assert parse_numeric_binary(struct.pack("!hhHh", 0, 0, 0xC000, 0)).is_nan()


def _rectangular(item: Any) -> Any:
    one = some.lists(item, max_size=4)
    two = some.tuples(some.integers(1, 3), some.integers(1, 3)).flatmap(
        lambda size: some.lists(
            some.lists(item, min_size=size[1], max_size=size[1]), min_size=size[0], max_size=size[0]
        )
    )
    return one.map(lambda value: (1, value)) | two.map(lambda value: (2, value))


@pytest.mark.slow
@given(
    _rectangular(
        some.none() | some.binary(max_size=6) | some.sampled_from([b"NULL", b" ", b'"', b"\\", b"{}", b","])
    )
)
def test_arrays(found: tuple[int, list[Any]]) -> None:
    dimensions, value = found
    parsed = parse_array(array_text(value, bytes, dimensions).decode("latin-1"))
    assert map_elements(parsed, lambda item: item.encode("latin-1")) == value
    assert parse_array_binary(array_binary(value, bytes, 17, dimensions)) == (17, value)


@pytest.mark.parametrize("zone", [UTC, timezone(timedelta(hours=-3, minutes=-30))])
def test_offsets_are_as_short_as_they_can_be(zone: timezone) -> None:
    text = temporal.timestamptz_text(0, zone)
    assert text == ("1970-01-01 00:00:00+00" if zone is UTC else "1969-12-31 20:30:00-03:30")
