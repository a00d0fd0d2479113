"""A text that is parsed without DuckDB gets the value that DuckDB gives it."""

from __future__ import annotations

import pyarrow as pa
import pytest

from duckraft.engine.errors import DataError
from duckraft.engine.postgres.values.columns import normalized_column
from duckraft.engine.postgres.values.options import DEFAULT_OPTIONS
from duckraft.engine.storage.arrow_types import has_types, parse_string_columns
from duckraft.engine.types import Column

CASES = [
    ("INTEGER", ["-2147483648", "007", "-0"], ["0xFFFFFFFF", "2147483648", "1.5", "1-2", "-", ""]),
    (
        "DOUBLE",
        ["0.1", "-0", "12345678901234567890.12345678901234567890", "NaN", "-Infinity", "5.", ".5E-320"],
        ["1e999"],
    ),
    ("DATE", ["1000-01-01", "2024-02-29"], ["2026-02-29", "infinity", "0000-01-01"]),
    (
        "TIMESTAMP",
        ["1969-12-31T23:59:59.5", "0001-01-01 10:00", "2026-01-01"],
        ["2026-01-01 10", "2026-01-01 24:00:00"],
    ),
    (
        "TIMESTAMP WITH TIME ZONE",
        ["1500-01-01 00:00:00Z", "2026-01-01 00:00:00-03:30"],
        ["2026-01-01 00:00:00", "2026-01-01", "2026-01-01 00:00:00+05:30:15"],
    ),
    ("UUID", ["F0" * 16, "0a" * 16], ["f" * 31, "g" * 32, "f" * 30 + "  ", "f" * 32 + "----"]),
    ("UUID", ["01234567-89ab-cdef-0123-456789abcdef"], ["01234567-89ab-cdef-0123-456789abcd--"]),
    ("UUID", [None], []),
    ("BOOLEAN", ["t", "false", "f", "true"], ["tt"]),
    ("VARCHAR", ["", "é"], []),
]


def _parsed(texts: list[str], kind: str) -> pa.RecordBatch | None:
    """Normalize and parse a long column as COPY does, or return None if either step declines."""
    try:
        column = normalized_column(pa.array(texts * 200), kind, DEFAULT_OPTIONS)
    except DataError:
        return None
    return parse_string_columns([column], [Column("value", kind)])


@pytest.mark.parametrize(("kind", "certain", "doubtful"), CASES)
def test_it_agrees_with_duckdb_or_declines(plain_cursor, kind, certain, doubtful):
    columns, texts = (
        [Column("value", kind), Column("text", "VARCHAR")],
        pa.array([None, *certain], pa.string()),
    )
    for some in (texts, texts.slice(1)):
        batch = parse_string_columns([some, some], columns)
        assert has_types(batch.schema, columns)
        rows = plain_cursor.from_arrow(pa.table(batch))
        assert rows.project("typeof(value), value::TEXT").fetchall() == (
            rows.project(f"'{kind}', CAST(text AS {kind})::TEXT").fetchall()
        )
    assert [text for text in doubtful if _parsed([text], kind)] == []


@pytest.mark.parametrize("later", ["0000-01-01 00:00:00", "2026-01-01 00:00+01", "2026-01-01 00:00:00Z", ""])
def test_a_certain_first_text_does_not_vouch_for_one_of_another_form(later):
    assert _parsed(["2026-01-01 00:00:00", later], "TIMESTAMP") is None
