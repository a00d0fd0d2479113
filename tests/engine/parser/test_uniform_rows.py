"""Rows with the same form as the first in their list are omitted, and their parameters map to the first row's."""

from __future__ import annotations

from duckraft.engine.parser.uniform_rows import collapse_uniform_rows


def test_uniform_rows_are_omitted() -> None:
    sql = "FROM (VALUES ($1::INT, $2, 0), ($3::INT, $4, 1), ($5::DATE, $6, 2), ($7::INT, $8, 3)) WHERE $9"
    assert collapse_uniform_rows(sql) == (
        "FROM (VALUES ($1::INT, $2, 0), ($5::DATE, $6, 2)) WHERE $9",
        {3: 1, 4: 2, 7: 1, 8: 2},
    )


def test_sql_without_uniform_rows_is_unchanged() -> None:
    for sql in ("INSERT INTO t DEFAULT VALUES", "VALUES ($1), ($2, $3)", "VALUES ($1), ("):
        assert collapse_uniform_rows(sql) == (sql, {})
