"""A distributed table has the same schema in all groups, even if a node is lost during DDL."""

from __future__ import annotations

from collections.abc import Iterator
from contextlib import contextmanager, suppress
from itertools import count
from typing import Any

import pytest

from duckraft.engine.catalog.catalogs import Catalogs
from duckraft.engine.cluster.distributed.ddl import schema_changes
from duckraft.engine.cluster.distributed.ddl.schema_changes import finish
from duckraft.engine.cluster.distributed.transactions.commit_driver import resolve_abandoned
from duckraft.engine.database import Database
from duckraft.engine.errors import Error, IntegrityError, OperationalError
from duckraft.engine.executor.remote.group_sessions import GroupSessions
from duckraft.engine.session import Session
from duckraft.engine.transactions.distributed.steps import HOME

pytestmark = pytest.mark.slow


class CoordinatorCrash(BaseException):
    """This simulates a crash of the coordinator."""


def definitions(groups: dict[str, Database]) -> list[Any]:
    """Return each group's objects, except its own list of commits."""
    query = "SELECT sql FROM duckdb_tables() WHERE table_name <> 'group_decisions' ORDER BY ALL"
    return [group.session().execute(query).fetchall() for group in groups.values()]


@contextmanager
def lost_after(steps: int, monkeypatch: pytest.MonkeyPatch) -> Iterator[None]:
    """Crash the coordinator in the block, after the given number of group statements and catalog versions."""
    taken = count(1)

    def counted(run: Any) -> Any:
        def step(*arguments: Any, **named: Any) -> Any:
            result = run(*arguments, **named)
            if next(taken) == steps:
                raise CoordinatorCrash
            return result

        return step

    with monkeypatch.context() as patched:
        patched.setattr(GroupSessions, "execute", counted(GroupSessions.execute))
        patched.setattr(Catalogs, "publish", counted(Catalogs.publish))
        yield


def lose_at_each_step(sql: str, home: Database, monkeypatch: pytest.MonkeyPatch) -> Iterator[int]:
    """Crash a statement after its first step, then its second, and so on, until it completes."""
    home.gateway.shard_files.ensure([])  # Only a restart would attach a shard whose creation was cut off.
    for steps in count(1):
        with home.session() as session, lost_after(steps, monkeypatch):
            try:
                session.execute(sql.format(steps)).close()
            except CoordinatorCrash:
                pass
            except Error:
                return
            else:
                return
        home.gateway.views.create_stubs(home.gateway.catalog.grouped.values())  # As a node that starts again.
        with home.session() as other:
            for group in (*home.gateway.groups.names(), HOME):
                resolve_abandoned(other.context.nodes.in_groups(), group, 0)
            finish(other.context)
        yield steps


@pytest.mark.parametrize(
    "sql",
    [
        "ALTER TABLE t ADD COLUMN c{} INTEGER DEFAULT 1",
        "CREATE INDEX i{} ON t (v)",
        "COMMENT ON TABLE t IS 'number {}'",
        "ALTER TABLE t ALTER s TYPE BLOB",
        "ALTER TABLE t ALTER v SET NOT NULL",
    ],
)
def test_interrupted_ddl_is_completed_or_rolled_back(
    session: Session, home: Database, groups: dict[str, Database], monkeypatch: pytest.MonkeyPatch, sql: str
) -> None:
    if "NOT NULL" in sql:  # The last group that is asked refuses.
        id_ = groups["west"].session().execute("SELECT min(id) FROM t").fetchall()[0][0]
        session.execute("UPDATE t SET v = NULL WHERE id = ?", [id_])
    taken = 0
    for steps in lose_at_each_step(sql, home, monkeypatch):
        taken = steps
        first, *others = definitions(groups)
        assert others == [first, first]
        query = "SELECT sql FROM duckdb_tables() WHERE table_name = 't'"
        assert session.execute(query).fetchall() == first
        assert session.execute("SELECT count(*) FROM t WHERE id >= 0").fetchall() == [(1000,)]
    assert taken > 5


@pytest.mark.parametrize("sql", ["CREATE TABLE u{} (a INTEGER) ON GROUPS (east, west)", "DROP TABLE t"])
def test_partially_created_or_dropped_objects_are_cleaned_up(
    session: Session, home: Database, groups: dict[str, Database], monkeypatch: pytest.MonkeyPatch, sql: str
) -> None:
    taken = 0
    for steps in lose_at_each_step(sql, home, monkeypatch):
        taken = steps
        known = {one.table.name for one in home.gateway.catalog.grouped.values()}
        east = groups["east"].gateway.catalog
        assert known == {table.name for table in east.ready_tables()} - {"group_decisions"}, steps
        assert not home.gateway.catalog.strays
        if "t" not in known:
            break
    assert taken


@pytest.mark.not_slow
def test_a_lost_group_applies_the_ddl_when_it_returns(
    session: Session, home: Database, groups: dict[str, Database], monkeypatch: pytest.MonkeyPatch
) -> None:
    execute = GroupSessions.execute

    def but_not_west(sessions: GroupSessions, group: str, sql: str, *more: Any, **named: Any) -> Any:
        if group == "west" and "ALTER" in sql:
            raise OperationalError("the connection is lost", sqlstate="08006", outcome_known=False)
        return execute(sessions, group, sql, *more, **named)

    monkeypatch.setattr(schema_changes, "_WAIT_S", 0.1)
    monkeypatch.setattr(schema_changes, "_FAILOVER_S", 0.1)
    with monkeypatch.context() as patched:
        patched.setattr(GroupSessions, "execute", but_not_west)
        for sql in ("ALTER TABLE t DROP COLUMN s", "SELECT count(*) FROM t"):
            with pytest.raises(OperationalError, match='group "west" could not apply it yet'):
                session.execute(sql)
        session.execute("SELECT 1")
    assert "s" not in [column.name for column in session.execute("SELECT * FROM t WHERE id = 1").columns]
    first, *others = definitions(groups)
    assert others == [first, first]


@pytest.mark.not_slow
def test_ddl_that_fails_on_one_groups_rows_changes_no_group(
    session: Session, groups: dict[str, Database]
) -> None:
    before = definitions(groups)
    session.execute("UPDATE t SET v = NULL WHERE id = 7")
    for sql, error in [
        ("ALTER TABLE t ALTER v SET NOT NULL", IntegrityError),
        ("ALTER TABLE t ALTER s TYPE INTEGER", Error),
        ("CREATE UNIQUE INDEX i ON t (v)", IntegrityError),
        ("CREATE UNIQUE INDEX i ON t (v) WHERE v > 0", IntegrityError),
        ("ALTER TABLE t ADD UNIQUE (v) DEFERRABLE", IntegrityError),
        ("ALTER TABLE t ADD FOREIGN KEY (d) REFERENCES t", IntegrityError),
        ("ALTER TABLE t ALTER id TYPE TINYINT", Error),
        ("ALTER TABLE t ADD COLUMN s INTEGER", Error),
    ]:
        with pytest.raises(error):
            session.execute(sql)
        assert definitions(groups) == before
    session.execute("INSERT INTO t (id, s) VALUES (2000, 'text')")


def test_renames_apply_to_all_groups(session: Session, home: Database, groups: dict[str, Database]) -> None:
    session.execute("ALTER TABLE t RENAME COLUMN id TO key")
    session.execute("ALTER TABLE t RENAME TO u")
    session.execute("INSERT INTO u (key) VALUES (2000)")
    assert session.execute("SELECT v FROM u WHERE key = 12").fetchall() == [(2,)]
    with suppress(Error):
        session.execute("SELECT * FROM t")
        pytest.fail("the old name is gone")
    assert list(home.gateway.catalog.grouped) == [("main", "u")]


def test_several_tables_and_schemas_are_dropped_at_once(
    session: Session, groups: dict[str, Database]
) -> None:
    session.execute("CREATE TABLE here (a INTEGER)")
    session.execute("CREATE SCHEMA s")
    session.execute("CREATE TABLE s.u (a INTEGER) ON GROUPS (east, west)")
    with pytest.raises(Error, match="entries that depend on it"):
        session.execute("DROP SCHEMA s")
    session.execute("DROP SCHEMA s CASCADE")
    session.execute("DROP TABLE IF EXISTS t, here, never")
    assert session.execute("SHOW TABLES").fetchall() == []
    assert definitions(groups) == [[], [], []]


def test_maintenance_statements_are_accepted(session: Session) -> None:
    for sql in ("VACUUM t", "ANALYZE t", "VACUUM ANALYZE t", "CHECKPOINT"):
        session.execute(sql)
