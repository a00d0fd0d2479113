"""Result columns are traced to their source tables as in PostgreSQL."""

from __future__ import annotations

import pytest

from duckraft.proxy.postgres.origin_resolver import Columns, Origin, Resolver, UnresolvedError

_TABLES: dict[str, Columns] = {
    "t": [("id", Origin(1, 1)), ("a", Origin(1, 2, "name"))],
    "u": [("id", Origin(2, 1)), ("Z", Origin(2, 2, "varchar(5)"))],
}


def _resolved(sql: str) -> list[str]:
    """Return each column's origin in the form `t.2`, or its type if it has no origin."""
    found = Resolver(lambda parts: _TABLES.get(parts[-1])).resolve(sql)
    return [f"{'-tu'[one.table_oid]}.{one.number}" if one.table_oid else one.declared for one in found]


@pytest.mark.parametrize(
    ("sql", "expected"),
    [
        ("SELECT * FROM t", "t.1 t.2"),
        ("SELECT A AS x, a || 'x', (id), t.* FROM main.t", "t.2  t.1 t.1 t.2"),
        ("SELECT a FROM (SELECT id, a FROM t) AS s", "t.2"),
        ("SELECT q, s.* FROM (SELECT a, 1 FROM t) AS s(q, r)", "t.2 t.2 "),
        ("WITH w(k) AS (SELECT a FROM t), v AS (SELECT * FROM w) SELECT v.k FROM v", "t.2"),
        ("SELECT x.a, z FROM t AS x, u", "t.2 u.2"),
        ("SELECT * FROM t JOIN u ON t.id = u.id", "t.1 t.2 u.1 u.2"),
        ("SELECT * FROM t JOIN u USING (id)", "t.1 t.2 u.2"),
        ("SELECT id, z FROM t NATURAL JOIN u", "t.1 u.2"),
        ("SELECT id, z FROM t RIGHT JOIN u USING (id)", "u.1 u.2"),
        ("SELECT id, z FROM t FULL JOIN u USING (id)", " u.2"),
        ("SELECT u.* FROM (t JOIN u USING (id))", "u.1 u.2"),
        ("SELECT z FROM t, LATERAL (SELECT z FROM u WHERE u.id = t.id) AS l", "u.2"),
        (
            "SELECT (SELECT array_agg(a) FROM t), (SELECT z FROM u WHERE u.id = t.id) FROM t",
            "name[] varchar(5)",
        ),
        ("SELECT id FROM t UNION ALL SELECT id FROM t", ""),
        ("SELECT g, id FROM range(3) AS r(g), t", " t.1"),
        ("SELECT t.id FROM t SEMI JOIN u ON t.id = u.id", "t.1"),
        ("INSERT INTO t VALUES (1, 'x') RETURNING *, id + 1", "t.1 t.2 "),
        ("UPDATE t SET a = z FROM u WHERE t.id = u.id RETURNING a, z", "t.2 u.2"),
        ("DELETE FROM t RETURNING t.a", "t.2"),
        (
            "SELECT array_agg(a ORDER BY id), [a], ARRAY(SELECT z FROM u), array_agg(id) FROM t",
            "name[] name[] varchar[] ",
        ),
    ],
)
def test_a_column_is_traced_to_its_table(sql: str, expected: str) -> None:
    assert " ".join(_resolved(sql)) == expected


@pytest.mark.parametrize(
    "sql",
    [
        "SELECT * FROM range(3)",
        "SELECT * EXCLUDE (id) FROM t",
        "SHOW TABLES",
        "SELECT FROM",
        "UPDATE t SET a = 'x'",
    ],
)
def test_an_unsupported_query_is_reported_as_unresolved(sql: str) -> None:
    with pytest.raises(UnresolvedError):
        _resolved(sql)
