"""A text gives PostgreSQL's value or error, whether it is normalized alone, in a column or by SQL."""

from __future__ import annotations

import duckdb
import pyarrow as pa
import pytest

from duckraft.engine.errors import DataError
from duckraft.engine.postgres.values.casts import normalized_sql
from duckraft.engine.postgres.values.columns import normalized_column
from duckraft.engine.postgres.values.inputs import TIMESTAMPTZ, normalized
from duckraft.engine.postgres.values.options import DEFAULT_OPTIONS, InputOptions

COMMON = [
    ("TIMESTAMP", "2026-01-01 11:00:00 PM", "2026-01-01 23:00:00"),
    ("TIMESTAMP", "Jan 2, 2026 12:30am", "2026-01-02 00:30:00"),
    ("TIMESTAMP", "2026-01-01 23:59:59.9999999", "2026-01-02 00:00:00"),
    ("TIMESTAMP_NS", "2026-01-01 23:59:59.9999999", "2026-01-01 23:59:59.9999999"),
    (TIMESTAMPTZ, "2026-07-01 12:00:00 BST", "2026-07-01 11:00:00+00"),
    (TIMESTAMPTZ, "2026-07-01 12:00:00 PST", "2026-07-01 20:00:00+00"),
    (TIMESTAMPTZ, "2026-07-01 12:00:00 -0700", "2026-07-01 19:00:00+00"),
    (TIMESTAMPTZ, "2026-11-01 1:30 AM America/New_York", "2026-11-01 06:30:00+00"),
    ("DATE", "1/2/70", "1970-01-02"),
    ("TIME", "11:00 PM", "23:00:00"),
    ("INTERVAL", "-1 days +02:00:00", "-1 day 02:00:00"),
    ("INTERVAL", "-1.123456789 days", "-1 day -02:57:46.66657"),
    ("BOOLEAN", " On", "true"),
    ("DOUBLE", "1e308", "1e308"),
    ("JSON", '["a,]"]', '["a,]"]'),
    ("INTERVAL", "1:2", "62 minutes"),
    ("INTERVAL", "1:2:3", "3723 seconds"),
]
RARE = [
    (TIMESTAMPTZ, "Thu Jan  1 23:00:00 UTC+3 2026", "2026-01-02 02:00:00+00"),
    ("DATE", "0044-03-15 BC", "0044-03-15 (BC)"),
    ("TIMESTAMP", "2026-06-30 23:59:60", "2026-07-01 00:00:00"),
    ("INTERVAL", "1.55 years ago", "-19 months"),
    ("INTERVAL", "P0.5MT1S", "15 days 1 second"),
]
INVALID = [
    ("TIMESTAMP", "2026-01-01 11:00:00 banana", "22007"),
    ("TIMESTAMP", "2026-01-01 13:00:00 PM", "22008"),
    (TIMESTAMPTZ, "2026-01-01 11:00:00+16", "22009"),
    ("DATE", "0000-01-01", "22008"),
    ("INTERVAL", "1 day 1 day", "22007"),
    ("INTEGER", "1.5", "22P02"),
    ("INTEGER", "0x10", "22P02"),
    ("DOUBLE", "1e400", "22003"),
    ("DOUBLE", "1e-400", "22003"),
    ("FLOAT", "1e39", "22003"),
    ("JSON", "[1,]", "22P02"),
    ("JSON", '{"a": NaN}', "22P02"),
]


def _cast(cursor, text: str, kind: str, order: str = "") -> str:
    """Cast a text by DuckDB's rules, or by the generated SQL if a date order is given."""
    value = normalized_sql("t", kind, order) if order else "t"
    return cursor.execute(f"SELECT CAST({value} AS {kind})::VARCHAR FROM (SELECT ? AS t)", [text]).fetchone()[
        0
    ]


@pytest.mark.parametrize(("kind", "text", "value"), COMMON + RARE)
def test_a_text_has_the_value_that_postgresql_reads(plain_cursor, kind: str, text: str, value: str) -> None:
    alone, expected = normalized(text, kind, DEFAULT_OPTIONS), _cast(plain_cursor, value, kind)
    assert _cast(plain_cursor, alone, kind) == expected
    for count in (1, 100):
        column = normalized_column(pa.array([None, text] * count), kind, DEFAULT_OPTIONS)
        assert column.to_pylist() == [None, alone] * count
    if (kind, text, value) in COMMON:
        assert _cast(plain_cursor, text, kind, "MDY") == expected
    else:
        with pytest.raises(duckdb.ConversionException):
            _cast(plain_cursor, text, kind, "MDY")


@pytest.mark.parametrize(("kind", "text", "sqlstate"), INVALID)
def test_input_that_only_duckdb_accepts_is_rejected(
    plain_cursor, kind: str, text: str, sqlstate: str
) -> None:
    for count in (1, 200):
        with pytest.raises(DataError) as caught:
            normalized_column(pa.array([text] * count), kind, InputOptions(is_strict=lambda: True))
        assert caught.value.sqlstate == sqlstate
    with pytest.raises(duckdb.ConversionException):
        _cast(plain_cursor, text, kind, "MDY")


@pytest.mark.parametrize(
    ("order", "day"), [("MDY", "2025-12-11"), ("DMY", "2025-11-12"), ("YMD", "2012-11-25")]
)
def test_the_date_style_orders_the_fields(plain_cursor, order: str, day: str) -> None:
    assert normalized("12/11/25", "DATE", InputOptions(lambda: order)) == day
    assert _cast(plain_cursor, "12/11/25", "DATE", order) == day


@pytest.mark.parametrize("last", ["0000-01-01 00:00:00", "2026-01-01 13:00 PM", "2026-01-01 23:61:00"])
def test_an_iso_column_is_not_copied_and_does_not_vouch_for_its_last_row(last: str) -> None:
    texts = pa.array(["2026-01-01 10:00:00"] * 200 + [last])
    assert normalized_column(plain := texts[:-1], "TIMESTAMP", DEFAULT_OPTIONS) is plain
    invalid = []
    normalized_column(texts, "TIMESTAMP", DEFAULT_OPTIONS, lambda _, row: invalid.append(row))
    assert invalid == [200]


@pytest.mark.parametrize(("kind", "text", "value"), [("JSON", "[NaN]", "[NaN]"), ("INTEGER", "0x10", "16")])
def test_the_duckdb_dialect_keeps_its_extensions(kind: str, text: str, value: str) -> None:
    for count in (1, 200):
        assert (
            normalized_column(pa.array([text] * count), kind, DEFAULT_OPTIONS).to_pylist() == [value] * count
        )
