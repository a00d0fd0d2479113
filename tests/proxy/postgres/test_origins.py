"""Result columns are identified by their table OIDs and column numbers in the catalog."""

from __future__ import annotations

import pytest

from duckraft.engine.postgres.dialect.additions import translated
from duckraft.proxy.postgres.origins import origins
from tests.engine.postgres.pg_catalog.support import Asking

_NUMBER = """
    SELECT c.oid, a.attnum FROM pg_class AS c JOIN pg_attribute AS a ON a.attrelid = c.oid
    WHERE c.relname = $1 AND a.attname = $2
"""


def _reported_origins(ask: Asking, sql: str) -> list[tuple[int, int]]:
    context = ask.session.context
    return [(one.table_oid, one.number) for one in origins(context, translated(context, sql))]


@pytest.mark.parametrize(
    ("sql", "relation", "column"),
    [
        ("SELECT name FROM customers WHERE id = 7", "customers", "name"),
        ("SELECT twice FROM public.orders", "orders", "twice"),
        ("SELECT feels FROM s2.people", "people", "feels"),
        ("SELECT total FROM big_orders", "big_orders", "total"),
        ("SELECT relname FROM pg_catalog.pg_class", "pg_class", "relname"),
    ],
)
def test_origins_match_the_catalog(ask: Asking, sql: str, relation: str, column: str) -> None:
    assert _reported_origins(ask, sql) == ask(_NUMBER, relation, column)


@pytest.mark.slow
def test_origins_are_refreshed_after_alter_table(empty: Asking) -> None:
    empty("CREATE TABLE t (a INTEGER, b INTEGER)")
    assert [number for _, number in _reported_origins(empty, "SELECT b FROM t")] == [2]
    empty("ALTER TABLE t DROP COLUMN a")
    assert _reported_origins(empty, "SELECT b FROM t") == empty(_NUMBER, "t", "b")
    empty("CREATE TEMP TABLE t (b INTEGER)")
    assert _reported_origins(empty, "SELECT b FROM t") == [(0, 0)]


def test_names_of_the_catalog_have_their_type(ask: Asking) -> None:
    context = ask.session.context
    text = translated(context, "SELECT attname, array_agg(attname), attnum FROM pg_attribute")
    assert [one.declared for one in origins(context, text)] == ["name", "name[]", ""]
