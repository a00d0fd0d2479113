"""Rows that are like the first of their list are left out, and their parameters are like its."""

from __future__ import annotations

from duckraft.engine.parser.uniform_rows import collapse_uniform_rows


def test_rows_that_are_alike_are_left_out() -> None:
    sql = "FROM (VALUES ($1::INT, $2, 0), ($3::INT, $4, 1), ($5::DATE, $6, 2), ($7::INT, $8, 3)) WHERE $9"
    assert collapse_uniform_rows(sql) == (
        "FROM (VALUES ($1::INT, $2, 0), ($5::DATE, $6, 2)) WHERE $9",
        {3: 1, 4: 2, 7: 1, 8: 2},
    )


def test_a_text_without_such_stays() -> None:
    for sql in ("INSERT INTO t DEFAULT VALUES", "VALUES ($1), ($2, $3)", "VALUES ($1), ("):
        assert collapse_uniform_rows(sql) == (sql, {})
