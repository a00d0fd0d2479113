"""`information_schema` has the temporary tables of the session that asks, and of no other."""

from __future__ import annotations

from tests.engine.postgres.pg_catalog.support import Asking

_COLUMNS = (
    "SELECT column_name, data_type, numeric_scale FROM INFORMATION_SCHEMA.columns"
    " WHERE columns.table_name = 'fresh' ORDER BY ordinal_position"
)


def test_a_session_sees_only_its_own_temporary_tables(ask: Asking) -> None:
    ask("CREATE TEMP TABLE fresh AS SELECT 1 AS a, 'x' AS b, 1.50 AS c, [now()] AS d")
    assert ask(_COLUMNS) == [
        ("a", "integer", 0),
        ("b", "text", None),
        ("c", "numeric", 2),
        ("d", "ARRAY", None),
    ]
    kinds = "SELECT table_type FROM information_schema.tables t WHERE t.table_name IN ('fresh', 'orders') ORDER BY 1"
    assert ask(kinds) == [("BASE TABLE",), ("LOCAL TEMPORARY",)]
    with ask.session.database.session() as other:
        assert Asking(other)(_COLUMNS) == []
