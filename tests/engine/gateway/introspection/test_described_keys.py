"""DESCRIBE of a query or a view marks the columns that come from a key."""

from __future__ import annotations

from duckraft.engine.gateway.introspection.described_keys import with_key_marks
from tests.engine.gateway.support import rows


def test_keys_are_traced_through_queries_and_views(session):
    def marked(sql):
        return with_key_marks(session.context.gateway, session.context.connections, sql, None)

    session.execute("CREATE TABLE t (a INTEGER PRIMARY KEY, b INTEGER UNIQUE) REFERENCE")
    session.execute("CREATE VIEW v AS SELECT b, a + 1, a AS c FROM t")
    for sql in ("DESCRIBE v;", "desc SELECT b, a + 1, a FROM t -- end"):
        assert [row[3] for row in rows(session, marked(sql))] == ["UNI", None, "PRI"]
    assert marked("DESCRIBE SELECT missing FROM t") is None
