"""Names that are words of DuckDB's grammar are names to PostgreSQL's clients, and DuckDB's own forms stay."""

from __future__ import annotations

import pytest

from duckraft.engine.parser.lexer import significant
from duckraft.engine.postgres.dialect.additions.reserved_words import quote_reserved_names
from tests.engine.postgres.pg_catalog.support import Asking


@pytest.mark.slow
@pytest.mark.parametrize(
    ("sql", "row"),
    [
        ("SELECT at.attname FROM pg_attribute at WHERE at.attname = 'since'", ("since",)),
        ("SELECT attname FROM pg_attribute at WHERE attname = 'since'", ("since",)),
        (
            "SELECT by.relname FROM pg_class AS by WHERE by.relname = 'orders' ORDER BY by.relname",
            ("orders",),
        ),
        (
            "SELECT show.name FROM customers show JOIN orders ON customer_id = show.id GROUP BY ALL LIMIT 0",
            None,
        ),
        ("SELECT at.name FROM customers AT WHERE AT.id = 3", ("c3",)),
        ("SELECT anti.name FROM customers anti JOIN orders o ON o.id = anti.id AND o.id = 3", ("c3",)),
        ("SELECT at FROM current_database() at", ("duckraft",)),
    ],
)
def test_a_duckdb_keyword_can_be_an_identifier(ask: Asking, sql: str, row: tuple[object, ...] | None) -> None:
    assert ask(sql) == ([row] if row else [])


@pytest.mark.parametrize(
    "sql",
    [
        "SELECT c.relname FROM pg_class c SEMI JOIN pg_index i ON i.indrelid = c.oid ORDER BY left(c.relname, 2)",
        "SELECT relkind FROM pg_class GROUP BY relkind QUALIFY row_number() OVER () = 1",
        "SELECT list_transform([1], lambda x: x + 1) FROM pg_class WHERE relname GLOB 'ord*'",
        "SELECT TIMESTAMPTZ '2024-01-01 00:00:00+00' AT TIME ZONE 'UTC' FROM pg_class",
    ],
)
def test_duckdbs_own_forms_are_left_alone(ask: Asking, sql: str) -> None:
    assert not list(quote_reserved_names(significant(sql)))
    assert ask(sql)


def test_a_statement_may_end_with_sorted_by() -> None:
    assert not list(quote_reserved_names(significant("ALTER TABLE orders RESET SORTED BY")))


def test_columns_may_be_named_like_duckdb_keywords_in_the_postgresql_dialect(ask: Asking) -> None:
    run = ask.session.execute
    run("SET dialect = 'postgresql'")
    run("CREATE TEMP TABLE events (at TIMESTAMP, show INTEGER)")
    run("ALTER TABLE events ADD COLUMN lambda INTEGER")
    run("INSERT INTO events (at, show, lambda) VALUES (now() AT TIME ZONE 'UTC', 1, 2)")
    assert run("SELECT show, lambda FROM events WHERE at IS NOT NULL ORDER BY at").fetchall() == [(1, 2)]
    assert run("SELECT count(*) FROM (DESCRIBE FROM events)").fetchall() == [(3,)]
