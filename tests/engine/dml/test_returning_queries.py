"""RETURNING can have subqueries, which see the tables as they were, and can read the joined relations."""

from __future__ import annotations

import datetime

import pytest

from duckraft.engine.session import Session
from tests.engine.gateway.support import error_of, rows

pytestmark = pytest.mark.sql

OLD = "(SELECT n FROM t AS old WHERE old.id = t.id)"


def fill(session: Session, kind: str = "") -> None:
    session.execute(f"CREATE {kind} TABLE t (id INT PRIMARY KEY, n INT DEFAULT 3)")
    session.execute("CREATE TABLE d (item INT, extra INT, day DATE)")
    session.execute("INSERT INTO t VALUES (1, 10), (2, 20)")
    session.execute("INSERT INTO d VALUES (1, 5, '2026-01-02'), (9, 5, NULL)")


@pytest.mark.parametrize("kind", ["", "TEMP"])
def test_updates_and_deletes(session: Session, kind: str) -> None:
    fill(session, kind)
    assert sorted(rows(session, f"UPDATE t SET n = n + ? RETURNING *, {OLD} + ?", [1, 100])) == [
        (1, 11, 110),
        (2, 21, 120),
    ]
    result = session.execute(
        "UPDATE t SET id = 7, n = DEFAULT FROM d WHERE item = id RETURNING *, d.day, t.id"
    )
    assert [column.name for column in result.columns] == ["id", "n", "day", "id"]
    assert result.fetchall() == [(7, 3, datetime.date(2026, 1, 2), 7)]
    result = session.execute(
        "DELETE FROM t USING d WHERE id = 2 RETURNING n, d.extra, (SELECT count(*) FROM t)"
    )
    assert (result.tag, result.fetchall(), session.take_notices()) == ("DELETE 1", [(21, 5, 2)], [])
    assert error_of(session, "DELETE FROM t RETURNING (SELECT item FROM d)").sqlstate == "21000"
    assert rows(session, "FROM t") == [(7, 3)]


def test_inserts_return_their_rows_in_order(session: Session) -> None:
    fill(session)
    extra = "(SELECT extra FROM d WHERE item = x.id)"
    inserted = (
        f"INSERT INTO t AS x (id) VALUES (9), (4), (6) RETURNING x.*, {extra}, (SELECT count(*) FROM t)"
    )
    assert rows(session, inserted) == [(9, 3, 5, 2), (4, 3, None, 2), (6, 3, None, 2)]
    upsert = (
        "INSERT INTO t AS x VALUES (5, 0), (1, 0) ON CONFLICT (id) DO UPDATE SET n = x.n + 1 RETURNING n,"
    )
    assert rows(session, f"{upsert} {extra}") == [(0, None), (11, 5)]
    assert error_of(session, f"{upsert} (SELECT count(*) FROM t)").sqlstate == "0A000"


def test_the_returned_defaults_are_the_stored_ones(session: Session) -> None:
    session.execute("CREATE SEQUENCE ids")
    session.execute(
        "CREATE TABLE t (id INT PRIMARY KEY DEFAULT nextval('ids'), u UUID DEFAULT uuid(), n INT)"
    )
    returned = rows(session, "INSERT INTO t (n) FROM range(3) RETURNING id, u, (SELECT n)")
    assert returned == rows(session, "FROM t ORDER BY n")
    returned = rows(session, "UPDATE t SET u = uuid() RETURNING id, u, (SELECT n)")
    assert sorted(returned) == rows(session, "FROM t ORDER BY id")


def test_generated_columns_triggers_and_prepared_statements(session: Session) -> None:
    fill(session)
    session.execute("CREATE TABLE g (id INT PRIMARY KEY, n INT, twice INT AS (n * 2))")
    session.execute("INSERT INTO g VALUES (1, 1)")
    session.execute(
        "CREATE TRIGGER logged AFTER UPDATE ON g REFERENCING OLD TABLE AS o FOR EACH STATEMENT"
        " INSERT INTO t SELECT 100 + n, twice FROM o"
    )
    session.execute(
        "PREPARE p AS UPDATE g SET n = $2 FROM d WHERE item = id"
        " RETURNING twice, d.extra + $1, (SELECT count(*) FROM t)"
    )
    plan = rows(session, "EXPLAIN DELETE FROM g USING d WHERE item = id RETURNING d.extra")
    assert "RETURNING reads other rows" in str(plan)
    assert rows(session, "EXECUTE p(1, 4)") == [(8, 6, 2)]
    assert rows(session, "FROM t WHERE id > 100") == [(101, 2)]


def test_privileges_and_policies_apply(session: Session) -> None:
    fill(session)
    for sql in (
        "CREATE ROLE ada",
        "GRANT ALL ON t TO ada",
        "GRANT SELECT (item, extra) ON d TO ada",
        "ALTER TABLE d ENABLE ROW LEVEL SECURITY",
        "ALTER TABLE t ENABLE ROW LEVEL SECURITY",
        "CREATE POLICY odd ON t USING (id % 2 = 1)",
        "CREATE POLICY small ON d USING (item < 5)",
    ):
        session.execute(sql)
    session.execute("SET ROLE ada")
    update = "UPDATE t SET n = 0 FROM d WHERE item = id RETURNING"
    assert rows(session, f"{update} d.extra, (SELECT max(item) FROM d)") == [(5, 1)]
    assert rows(session, "INSERT INTO t VALUES (3, 0) RETURNING (SELECT count(item) FROM d)") == [(1,)]
    assert sorted(rows(session, "UPDATE t SET n = 1 RETURNING id, (SELECT count(*) FROM t)")) == [
        (1, 2),
        (3, 2),
    ]
    assert error_of(session, "INSERT INTO t VALUES (4, 0) RETURNING (SELECT 1)").sqlstate == "42501"
    for listed in ("d.day", "d.*", "to_json(d)", "(SELECT max(day) FROM d)", "(SELECT day)"):
        assert error_of(session, f"{update} {listed}").sqlstate == "42501", listed
    assert error_of(session, "DELETE FROM t USING d WHERE item = id RETURNING d.day").sqlstate == "42501"
