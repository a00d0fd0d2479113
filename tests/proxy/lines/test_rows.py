"""Rows are encoded as JSON."""

from __future__ import annotations

import json
import math
from datetime import UTC, date, datetime, time
from decimal import Decimal
from typing import Any
from uuid import UUID

import pytest

from duckraft.engine.types import Column
from duckraft.proxy.lines.rows import RowDecoder, RowEncoder, row_decoder, row_encoder


def lines(types: list[str], rows: list[tuple[Any, ...]], rows_per_line: int = 1) -> list[str]:
    columns = [Column(f"c{index}", kind) for index, kind in enumerate(types)]
    return RowEncoder(columns).lines(rows, rows_per_line).decode().splitlines()


def test_each_row_is_a_line() -> None:
    assert lines(["INTEGER", "VARCHAR"], [(1, "a"), (None, "b,\n]\x1f[")]) == [
        '[1,"a"]',
        '[null,"b,\\n]\\u001f["]',
    ]


def test_rows_can_share_a_line() -> None:
    assert lines(["INTEGER"], [(1,), (2,), (3,)], 2) == ["[[1],[2]]", "[[3]]"]


def test_values_that_json_lacks_are_strings() -> None:
    types = ["DOUBLE", "BIGINT", "DECIMAL(18,8)", "BLOB", "DOUBLE[]"]
    rows = [
        (math.nan, 1 << 53, Decimal("1E-8"), b"\0\xff", [math.inf, None]),
        (-0.0, 1, Decimal("1.20000000"), None, []),
    ]
    assert lines(types, rows) == [
        '["NaN","9007199254740992","0.00000001","AP8=",["Infinity",null]]',
        '[-0.0,1,"1.20000000",null,[]]',
    ]


@pytest.mark.parametrize(
    ("kind", "value", "text"),
    [
        ("DECIMAL(18,6)", Decimal("0E-6"), "0.000000"),
        ("DECIMAL(18,7)", Decimal("0E-7"), "0.0000000"),
        ("DECIMAL(38,0)", Decimal("-" + "9" * 38), "-" + "9" * 38),
        ("HUGEINT", -(1 << 53), "-9007199254740992"),
        ("FLOAT", -math.inf, "-Infinity"),
        ("DATE", date(1, 2, 3), "0001-02-03"),
        ("TIME", time(1, 2, 3, 400_000), "01:02:03.400000"),
        ("TIMESTAMP", datetime.fromisoformat("0099-01-31 00:00:00"), "0099-01-31T00:00:00"),
        ("TIMESTAMP WITH TIME ZONE", datetime(2026, 1, 31, tzinfo=UTC), "2026-01-31T00:00:00+00:00"),
        ("TIME WITH TIME ZONE", time(1, tzinfo=UTC), "01:00:00+00:00"),
        ("UUID", UUID(int=255), "00000000-0000-0000-0000-0000000000ff"),
    ],
)
def test_values_have_the_specified_text_format(kind: str, value: object, text: str) -> None:
    rows = [(None, None), (value, [value])]
    written = lines([kind, f"{kind}[]"], rows)
    assert written == ["[null,null]", f'["{text}",["{text}"]]']
    columns = [Column("a", kind), Column("b", f"{kind}[]")]
    assert RowDecoder(columns).rows(map(json.loads, written)) == rows


def test_a_map_is_encoded_as_pairs_and_a_union_with_its_tag() -> None:
    types = ["MAP(INTEGER[], DATE)", "UNION(a DECIMAL(4,2), b VARCHAR)"]
    (line,) = lines(types, [({"key": [[1]], "value": [None]}, Decimal("1.50"))])
    assert json.loads(line) == [[[[1], None]], {"type": "DECIMAL", "value": "1.50"}]


@pytest.mark.parametrize("kind", ["DATE", "TIMESTAMP", "TIME", "TIME WITH TIME ZONE"])
@pytest.mark.parametrize(
    "text", ["10000-01-01", "0044-03-15 (BC)", "294247-01-10 04:00:54", "24:00:00", "24:00:00+00"]
)
def test_a_timestamp_outside_pythons_range_stays_a_string(kind: str, text: str) -> None:
    columns = [Column("a", kind)]
    (line,) = RowEncoder(columns).lines([(text,)]).splitlines()
    assert RowDecoder(columns).rows([json.loads(line)]) == [(text,)]


@pytest.mark.parametrize(
    ("kind", "usual", "odd"),
    [
        ("HUGEINT", 7, 1 << 100),
        ("DOUBLE", 0.1 + 0.2, math.inf),
        ("DOUBLE", -0.0, 5e-324),
        ("DECIMAL(38,10)", Decimal("1.2000000000"), Decimal("-" + "9" * 28 + ".0000000001")),
        ("DECIMAL(38,0)", Decimal(1), Decimal("9" * 38)),
        ("DATE", date(2026, 1, 31), "0044-03-15 (BC)"),
        ("TIMESTAMP_NS", datetime.fromisoformat("2026-01-31 01:02:03"), "2026-01-31 01:02:03.123456789"),
        ("BLOB", b"\0\xff", b""),
        ("UUID", UUID(int=255), None),
        ("VARCHAR", "2026-01-31", "\0\u2028\U0001f986"),
        ("STRUCT(a BIGINT, b DATE)", {"a": 1 << 60, "b": date(1, 1, 1)}, None),
    ],
)
def test_long_lines_give_the_same_values(kind: str, usual: object, odd: object) -> None:
    columns = [Column("a", kind), Column("b", "VARCHAR")]
    for last in (usual, odd):
        rows = [(usual, "x" * 40_000), (None, None), (last, "")]
        assert repr(RowDecoder(columns).line(RowEncoder(columns).lines(rows, 3))) == repr(rows)


@pytest.mark.parametrize("length", [1, 40_000])
def test_a_line_that_is_cut_off_is_refused(length: int) -> None:
    with pytest.raises(ValueError, match="Unterminated"):
        RowDecoder([Column("a", "VARCHAR")]).line(b'[["' + b"x" * length)


def test_an_empty_result_has_no_lines() -> None:
    assert lines(["INTEGER"], []) == []


def test_columns_with_long_names_are_not_cached() -> None:
    short, long = (Column("a", "INTEGER"),), (Column("a" * 20_000, "INTEGER"),)
    assert row_encoder(short) is row_encoder(short)
    assert row_encoder(long) is not row_encoder(long)
    assert row_decoder(long) is not row_decoder(long)
