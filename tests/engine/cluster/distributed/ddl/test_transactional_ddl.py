"""DDL on distributed tables is transactional, both in the groups and in the catalog."""

from __future__ import annotations

import pytest

from duckraft.engine.cluster.distributed.transactions import commit_driver
from duckraft.engine.database import Database
from duckraft.engine.session import Session
from duckraft.engine.transactions.distributed.steps import HOME, Commit, End
from tests.engine.ddl.transactional.migration import orphaned_objects, run
from tests.engine.gateway.support import error_of, rows

pytestmark = pytest.mark.slow

CHANGES = [
    "UPDATE t SET v = 0 WHERE id < 500",
    "CREATE TABLE u (id INTEGER PRIMARY KEY, w INTEGER) SHARD BY HASH (id) ON GROUPS (east, west)",
    "INSERT INTO u SELECT id, v FROM t",
    "ALTER TABLE t ADD COLUMN x INTEGER DEFAULT 4",
    "CREATE INDEX by_w ON u (w)",
    "CREATE TABLE here AS SELECT count(*) AS n FROM u",
    "CREATE OR REPLACE TABLE t SHARD BY HASH (id) ON GROUPS (east, north) AS SELECT id, x FROM t",
    "CREATE OR REPLACE TABLE u AS SELECT 1 AS one",
    "DROP TABLE t",
]


def seen(session: Session, groups: dict[str, Database]) -> object:
    listed = rows(session, "SELECT table_name, sql, index_count FROM duckdb_tables() ORDER BY 1")
    for database in (session.database, *groups.values()):
        assert session.in_transaction or orphaned_objects(database) == []
    return listed, [rows(session, f"SELECT count(*), sum(hash(r)) FROM (FROM {one[0]}) r") for one in listed]


def in_groups(groups: dict[str, Database]) -> dict[str, list[str]]:
    return {name: [table.name for table in one.catalog.ready_tables()] for name, one in groups.items()}


@pytest.mark.parametrize("level", ["READ COMMITTED", "REPEATABLE READ", "SERIALIZABLE"])
def test_ddl_is_atomic(session: Session, groups: dict[str, Database], level: str) -> None:
    before, states = (seen(session, groups), in_groups(groups)), []
    run(session, f"BEGIN ISOLATION LEVEL {level}")
    for at, sql in enumerate(CHANGES):
        states.append(seen(session, groups))
        run(session, f"SAVEPOINT s{at}", sql)
    for at in (8, 7, 6, 2):
        run(session, f"ROLLBACK TO s{at}")
        assert seen(session, groups) == states[at], at
    run(session, *CHANGES[2:], "ROLLBACK")
    assert (seen(session, groups), in_groups(groups)) == before
    run(session, f"BEGIN ISOLATION LEVEL {level}", *CHANGES[:7], "COMMIT")
    assert seen(session.database.session(), groups) == states[7]
    assert in_groups(groups)["west"] == ["group_decisions", "u"]


def test_ddl_rejected_by_one_group_applies_to_none(session: Session, groups: dict[str, Database]) -> None:
    run(session, "UPDATE t SET s = NULL WHERE id = 7")
    before = seen(session, groups)
    run(session, "BEGIN", *CHANGES[:4])
    assert error_of(session, "ALTER TABLE t ALTER s SET NOT NULL").sqlstate == "23502"
    run(session, "ROLLBACK")
    assert seen(session, groups) == before


def test_uncommitted_ddl_blocks_or_is_invisible_to_other_sessions(home: Database, session: Session) -> None:
    other = home.session()
    run(other, "SET lock_timeout = '20ms'")
    run(session, "BEGIN", CHANGES[1])
    assert (error_of(other, "FROM u").sqlstate, rows(other, "SELECT count(*) FROM t")) == ("42P01", [(1000,)])
    run(other, "DELETE FROM t WHERE id < 10")
    run(session, CHANGES[3])
    assert error_of(other, "FROM t").sqlstate == "55P03"
    run(session, "COMMIT")
    assert rows(other, "SELECT sum(x) FROM t") == [(4 * 990,)]


def test_ddl_at_repeatable_read_shows_no_later_commit(session: Session) -> None:
    other = session.database.session()
    run(session, *CHANGES[1:3])
    for last in ("SELECT sum(w) FROM u", "COMMIT"):
        run(session, "BEGIN ISOLATION LEVEL REPEATABLE READ", "FROM u")
        run(other, "UPDATE u SET w = w + 1")
        run(session, CHANGES[3])
        if last == "COMMIT":
            run(session, last)
        else:
            assert error_of(session, last).sqlstate == "40001"
            run(session, "ROLLBACK")
    assert rows(other, "SELECT sum(x) FROM t") == [(4000,)]


def test_groups_get_their_first_table_at_repeatable_read(home: Database) -> None:
    session = home.session()
    for name, groups in (("a", "east"), ("b", "east, west")):
        run(
            session,
            "BEGIN ISOLATION LEVEL REPEATABLE READ",
            f"CREATE TABLE {name} (i INT) ON GROUPS ({groups})",
        )
        run(session, f"INSERT INTO {name} FROM range(5)", "COMMIT")
    assert rows(session, "SELECT count(*) FROM a, b") == [(25,)]


@pytest.mark.parametrize("is_decided", [False, True])
def test_the_deciding_group_determines_the_outcome_after_a_coordinator_crash(
    home: Database,
    session: Session,
    groups: dict[str, Database],
    monkeypatch: pytest.MonkeyPatch,
    is_decided: bool,
) -> None:
    before, ask = seen(session, groups), commit_driver._perform_commit_step

    def dying(context, sessions, wanted):
        if isinstance(wanted, End if is_decided else Commit):
            raise KeyboardInterrupt
        return ask(context, sessions, wanted)

    run(session, "BEGIN", *CHANGES[:6])
    after = seen(session, groups)
    with monkeypatch.context() as patch:
        patch.setattr(commit_driver, "_perform_commit_step", dying)
        with pytest.raises(KeyboardInterrupt):
            session.execute("COMMIT")
    other = home.session()
    assert [
        commit_driver.resolve_abandoned(other.context.nodes.in_groups(), one, 0)
        for one in ("north", "west", HOME)
    ] == [1] * 3
    assert seen(other, groups) == (after if is_decided else before)


@pytest.mark.not_slow
def test_a_default_still_uses_its_sequence(session: Session) -> None:
    columns = "(id INTEGER PRIMARY KEY DEFAULT nextval('s'), m INTEGER)"
    run(session, "CREATE SEQUENCE s", f"CREATE TABLE a {columns} SHARD BY HASH (id) ON GROUPS (east, west)")
    run(session, "BEGIN", "ALTER TABLE a DROP COLUMN m", "ROLLBACK", "INSERT INTO a (m) VALUES (7)")
    assert rows(session, "FROM a") == [(1, 7)]
