"""DDL never leaves rows that violate a unique index of the catalog."""

from __future__ import annotations

import pytest

from tests.engine.gateway.support import error_of, rows

pytestmark = pytest.mark.sql


@pytest.mark.slow_except(2)
@pytest.mark.parametrize(
    ("part", "change"),
    [
        ("x", "ALTER TABLE t ALTER x TYPE INTEGER"),
        ("x", "CREATE UNIQUE INDEX j ON t (k, round(x))"),
        ("x", "ALTER TABLE t ADD UNIQUE (k)"),
        ("x", "ALTER TABLE t ADD PRIMARY KEY (k)"),
        ("(s::VARCHAR)", "ALTER TABLE t DROP s.b"),
    ],
)
def test_ddl_that_would_leave_duplicates_changes_nothing(session, part, change):
    session.execute("CREATE TABLE t (k INTEGER, x DOUBLE, s STRUCT(a INTEGER, b INTEGER)) REFERENCE")
    session.execute("INSERT INTO t VALUES (1, 1.1, {a: 1, b: 1}), (1, 1.2, {a: 1, b: 2})")
    session.execute(f"CREATE UNIQUE INDEX i ON t (k, {part})")
    before = rows(session, "FROM t ORDER BY x")
    assert error_of(session, change).sqlstate == "23505"
    assert error_of(session, "INSERT INTO t FROM t LIMIT 1").sqlstate == "23505"
    assert rows(session, "FROM t ORDER BY x") == before
    session.execute("DROP INDEX i")
    assert session.execute("INSERT INTO t FROM t").rowcount == 2
