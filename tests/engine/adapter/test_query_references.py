"""The names that a query mentions are found with their locations."""

from __future__ import annotations

import pytest

from duckraft.engine.adapter.query_references import mentions


@pytest.mark.parametrize(
    ("sql", "expected"),
    [
        ("FROM t JOIN s.u ON true", ["relation t", "relation s.u"]),
        ('SELECT \'ä\', f(x)::mood FROM "ü" . "T"', ["function f(", "type mood", 'relation "ü" . "T"']),
        ("WITH a AS (FROM t), b AS (FROM a) FROM a, b, m(1)", ["relation t", "function m("]),
        ("WITH a AS (FROM b), b AS (FROM a) FROM b", ["relation b"]),
        ("WITH RECURSIVE t AS (FROM t UNION ALL FROM t) FROM t", ["relation t"]),
        ("WITH RECURSIVE b AS (WITH c AS (FROM t) FROM c UNION ALL FROM b) FROM b", ["relation t"]),
        ("SELECT (SELECT a + b FROM t WHERE x LIKE y)", ["relation t"]),
        ("SELEC", []),
    ],
)
def test_mentions(duck_cursor, sql: str, expected: list[str]) -> None:
    written = sql.encode()
    found = []
    for mention in mentions(duck_cursor, [sql])[0]:
        assert written[mention.place :].decode().lstrip('"').lower().startswith(mention.name[0].lower())
        found.append((mention.kind, mention.name))
    wanted = [one.split(" ", 1) for one in expected]
    names = [(kind, tuple(part.strip(' "(') for part in name.split("."))) for kind, name in wanted]
    assert found == names
