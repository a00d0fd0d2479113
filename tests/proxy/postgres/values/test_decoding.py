"""Text and binary parameters are decoded, and invalid ones are rejected."""

from __future__ import annotations

import struct
import uuid
from datetime import UTC, date, datetime, time
from decimal import Decimal
from typing import Any

import duckdb
import pytest
from hypothesis import example, given
from hypothesis import strategies as some

from duckraft.engine.errors import Error
from duckraft.engine.postgres.pg_catalog import types
from duckraft.proxy.postgres.values import decode

ALL_OIDS = [oid for oid in range(4000) if types.by_oid(oid) is not None]


@pytest.mark.parametrize(
    ("oid", "text", "value"),
    [
        (types.BOOL, "t", True),
        (types.BOOL, " TRUE ", True),
        (types.BOOL, "off", False),
        (types.BOOL, "n", False),
        (types.INT2, " -32768", -32768),
        (types.INT4, "+5", 5),
        (types.FLOAT8, "1e5", 1e5),
        (types.FLOAT8, "-Infinity", float("-inf")),
        (types.NUMERIC, "1.50", Decimal("1.50")),
        (types.NUMERIC, "1e3", Decimal("1E+3")),
        (types.BYTEA, r"\x00ff", b"\x00\xff"),
        (types.BYTEA, r"a\\b\001", b"a\\b\x01"),
        (types.TEXT, "ü", "ü"),
        (0, "unknown", "unknown"),
        (999_999, "unknown", "unknown"),
        (types.DATE, "2020-02-29", date(2020, 2, 29)),
        (types.DATE, "2020-02-29 23:00:00", date(2020, 2, 29)),
        (types.TIME, "23:59", time(23, 59)),
        (types.TIMESTAMP, "2020-01-01T01:02:03.5", datetime(2020, 1, 1, 1, 2, 3, 500_000)),
        (types.TIMESTAMP, "2020-01-01 01:02:03+05", datetime(2020, 1, 1, 1, 2, 3)),
        (types.TIMESTAMPTZ, "2020-01-01 00:30:00+05:30", datetime(2019, 12, 31, 19, 0, tzinfo=UTC)),
        (types.TIMESTAMPTZ, "2020-01-01 00:30:00Z", datetime(2020, 1, 1, 0, 30, tzinfo=UTC)),
        (types.TIMESTAMPTZ, "2020-01-01 00:30", datetime(2020, 1, 1, 0, 30)),
        (types.UUID, "D3F5F2CE5CC14B53A35AB59D5A15A715", uuid.UUID("d3f5f2ce-5cc1-4b53-a35a-b59d5a15a715")),
        (1007, "{1,NULL,3}", [1, None, 3]),
        (1007, " { 1 , 2 } ", [1, 2]),
        (1007, "[0:1]={1,2}", [1, 2]),
        (1007, "{{1,2},{3,4}}", [[1, 2], [3, 4]]),
        (1007, "{}", []),
        (1009, r'{"a b",c\"d,"NULL",null,"",é}', ["a b", 'c"d', "NULL", None, "", "é"]),
    ],
)
def test_texts_are_read(oid: int, text: str, value: Any) -> None:
    found = decode(text.encode(), oid, 0)
    assert (found, type(found)) == (value, type(value))


@pytest.mark.parametrize(
    ("value", "kind"),
    [(2**127 - 1, "HUGEINT"), (-(2**127), "HUGEINT"), (2**128 - 1, "UHUGEINT"), (-(10**60), "BIGNUM")],
)
def test_integers_are_as_large_as_in_duckdb(value: int, kind: str) -> None:
    with duckdb.connect() as plain:
        sent = decode(str(value).encode(), types.NUMERIC, 0)
        assert plain.execute("SELECT typeof($1), $1::VARCHAR", [sent]).fetchone() == (kind, str(value))


@pytest.mark.parametrize(
    ("text", "shown"),
    [
        ("1 year 2 mons -3 days +04:05:06.7", "14 months -3 days 14706700000 microseconds"),
        ("P1Y2M3DT4H5M6.5S", "14 months 3 days 14706500000 microseconds"),
        ("PT-0.5S", "0 months 0 days -500000 microseconds"),
        ("2 weeks", "0 months 14 days 0 microseconds"),
        ("1.5 hours", "0 months 0 days 5400000000 microseconds"),
        ("-00:00:01", "0 months 0 days -1000000 microseconds"),
    ],
)
def test_intervals_keep_their_months_and_days(text: str, shown: str) -> None:
    assert str(decode(text.encode(), types.INTERVAL, 0)) == shown


@pytest.mark.parametrize(
    ("oid", "code", "data", "sqlstate"),
    [
        (types.BOOL, 0, b"maybe", "22P02"),
        (types.BOOL, 0, b"o", "22P02"),
        (types.INT4, 0, b"1.5", "22P02"),
        (types.INT4, 0, b"", "22P02"),
        (types.INT4, 0, b"1_000", "22P02"),
        (types.INT4, 0, b"2147483648", "22003"),
        (types.INT2, 0, b"-32769", "22003"),
        (types.FLOAT8, 0, b"1e400", "22003"),
        (types.FLOAT8, 0, b"1_0", "22P02"),
        (types.NUMERIC, 0, b"1" * 39 + b".5", "22003"),
        (types.NUMERIC, 0, b"abc", "22P02"),
        (types.BYTEA, 0, rb"\xabc", "22P02"),
        (types.BYTEA, 0, rb"\9", "22P02"),
        (types.DATE, 0, b"2020-02-30", "22008"),
        (types.DATE, 0, b"soon", "22007"),
        (types.TIME, 0, b"24:00:01", "22008"),
        (types.TIMESTAMP, 0, b"2020-01-00 24:00:00", "22008"),
        (types.INTERVAL, 0, b"1 fortnight", "22007"),
        (types.UUID, 0, b"1234", "22P02"),
        (types.TEXT, 0, b"\xff", "22021"),
        (types.TEXT, 0, b"a\0b", "22021"),
        (1007, 0, b"{1,2", "22P02"),
        (1007, 0, b"{1,,2}", "22P02"),
        (1007, 0, b"{1}{2}", "22P02"),
        (1007, 0, b"{{1},{2,3}}", "22P02"),
        (1007, 0, b"{1,{2}}", "22P02"),
        (1007, 0, b"1", "22P02"),
        (types.BOOL, 1, b"", "22P03"),
        (types.INT4, 1, b"\0\0\0", "22P03"),
        (types.NUMERIC, 1, struct.pack("!hhHh", 5, 0, 0, 0), "22P03"),
        (types.NUMERIC, 1, struct.pack("!hhHhH", 1, 0, 0, 0, 10_000), "22P03"),
        (types.VARBIT, 1, struct.pack("!i", -1), "22P03"),
        (types.UUID, 1, b"123", "22P03"),
        (types.JSONB, 1, b"\x02{}", "22P03"),
        (types.TIME, 1, struct.pack("!q", 86_400_000_001), "22P03"),
        (1007, 1, struct.pack("!iiIii", 1, 0, 23, 1 << 30, 1), "22P03"),
        (1007, 1, struct.pack("!iiI", 0, 0, 23) + b"x", "22P03"),
        (1007, 1, struct.pack("!iiIiii", 1, 0, 23, 1, 1, 100), "22P03"),
        (1007, 1, struct.pack("!iiIiiiq", 1, 0, 20, 1, 1, 8, 1), "22P03"),
        (999_999, 1, b"", "0A000"),
        (types.TEXT, 2, b"", "22023"),
    ],
)
def test_invalid_input_has_the_sqlstate_of_postgresql(
    oid: int, code: int, data: bytes, sqlstate: str
) -> None:
    with pytest.raises(Error) as raised:
        decode(data, oid, code)
    assert raised.value.sqlstate == sqlstate


@pytest.mark.parametrize(
    ("oid", "text"),
    [
        (types.INT4, "\u0661"),
        (types.FLOAT8, "\u0661"),
        (types.NUMERIC, "\u0661.5"),
        (types.DATE, "202\u0666-01-01"),
        (types.TIME, "0\u0661:00"),
        (types.TIMESTAMP, "2026-01-01 0\u0661:00"),
        (types.INTERVAL, "\u0661 day"),
        (types.INTERVAL, "P\u0661D"),
    ],
)
def test_non_ascii_digits_are_rejected(oid: int, text: str) -> None:
    with pytest.raises(Error) as raised:
        decode(text.encode(), oid, 0)
    assert raised.value.sqlstate in ("22P02", "22007")


@given(some.binary(max_size=64), some.sampled_from(ALL_OIDS), some.sampled_from([0, 1]))
@example(b"", types.BIT, 0)
def test_arbitrary_bytes_decode_or_fail_cleanly(data: bytes, oid: int, code: int) -> None:
    sqlstate = None
    try:
        decode(data, oid, code)
    except Error as error:
        sqlstate = error.sqlstate
    assert sqlstate in {None, "22P02", "22P03", "22003", "22007", "22008", "22009", "22015", "22021", "22026"}


@pytest.mark.parametrize("values", [[], [-(2**31), 0, 7], [None, None, 1], [1, None]])
def test_binary_arrays_of_integers_keep_their_signs_and_nulls(values):
    items = [struct.pack("!i", -1) if value is None else struct.pack("!ii", 4, value) for value in values]
    data = struct.pack("!iiIii", 1, 0, types.INT4, len(values), 1) + b"".join(items)
    assert decode(data, types.pg_type("INTEGER[]").oid, 1) == values
