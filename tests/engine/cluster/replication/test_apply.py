"""Replicas apply the log: after a restart, on a full disk, and when DDL was part of a transaction."""

from __future__ import annotations

import threading
from pathlib import Path

import pytest

from duckraft.engine.cluster.replication import replay
from duckraft.engine.cluster.replication import replica as replica_module
from duckraft.engine.errors import (
    DataError,
    LockTimeoutError,
    OperationalError,
)
from duckraft.engine.executor import uncommitted_ddl
from tests.engine.ddl.transactional import migration
from tests.support.waiting import until

from .helper_nodes import FakeReadCluster
from .in_process import Members, others

TABLE = "CREATE TABLE t (id INTEGER PRIMARY KEY, v VARCHAR) SHARD BY HASH (id) SHARDS 2"


@pytest.mark.slow
def test_a_node_restarts_when_its_log_calls_macros(tmp_path: Path) -> None:
    with Members(tmp_path, count=1) as members:
        primary = members.primary()
        for sql in (
            "CREATE MACRO positive(a) AS a > 0",
            "CREATE TABLE t (k INTEGER CHECK (positive(k))) SHARD BY HASH (k) SHARDS 2",
            "INSERT INTO t VALUES (1)",
        ):
            primary.run(sql)
        again = members.crash(1)
        assert members.primary().run("SELECT k FROM t WHERE positive(k)") == [(1,)]
        assert again.failures == []


@pytest.mark.slow
def test_a_replica_restarts_when_its_log_names_a_dropped_type(members: Members) -> None:
    primary = members.primary()
    replica = others(members, primary)[0]
    primary.run("CREATE TYPE mood AS ENUM ('glad')")
    primary.run("CREATE TABLE moods (v mood) SHARD BY HASH (v)")
    primary.run("DROP TABLE moods")
    primary.run("DROP TYPE mood")
    replica.caught_up()
    again = members.crash(replica.number)
    again.caught_up()
    assert again.failures == []


def test_a_query_waits_for_the_catalog_once_the_shards_have_lost_a_column(tmp_path, monkeypatch):
    has_shards, has_failed = threading.Event(), threading.Event()
    apply_catalog, wait = replica_module.apply_catalog, uncommitted_ddl.until

    def after_the_query(*arguments, **options):
        has_shards.set()
        has_failed.wait(60)
        apply_catalog(*arguments, **options)

    def waiting(is_current, *limits):
        is_outdated = not is_current()
        has_failed.set()
        return is_outdated and wait(is_current, *limits)

    with Members(tmp_path, count=2) as members:
        primary = members.primary()
        (replica,) = others(members, primary)
        for sql in (TABLE, "INSERT INTO t VALUES (1, 'a')"):
            primary.run(sql)
        replica.caught_up()
        monkeypatch.setattr(replica_module, "apply_catalog", after_the_query)
        monkeypatch.setattr(uncommitted_ddl, "until", waiting)
        primary.run("ALTER TABLE t DROP COLUMN v")
        assert has_shards.wait(60)
        assert replica.run("FROM query_table('t')") == [(1,)]


@pytest.mark.slow
def test_a_replica_reader_does_not_block_ddl_and_loses_access_to_the_table(members: Members) -> None:
    primary = members.primary()
    replica = others(members, primary)[0]
    for sql in (TABLE, "INSERT INTO t VALUES (1, 'a'), (2, 'a')", "CREATE TABLE other AS SELECT 1 AS n"):
        primary.run(sql)
    replica.caught_up()
    with replica.database.session() as reader:
        reader.execute("BEGIN ISOLATION LEVEL REPEATABLE READ READ ONLY")
        assert reader.execute("FROM other").fetchall() == [(1,)]
        for sql in ("UPDATE t SET v = id", "CREATE INDEX by_v ON t (v)", "ALTER TABLE t ADD w INTEGER"):
            primary.run(sql)
        replica.caught_up()
        assert reader.execute("FROM other").fetchall() == [(1,)]
        with pytest.raises(OperationalError, match="concurrent DDL"):
            reader.execute("FROM t")
    assert (replica.run("FROM t ORDER BY id"), replica.failures) == ([(1, "1", None), (2, "2", None)], [])


def test_ddl_waits_for_space_on_a_full_disk(members: Members, monkeypatch: pytest.MonkeyPatch) -> None:
    """This holds on a replica, and on the primary, whose client is told that the outcome is unknown."""
    primary = members.primary()
    primary.run(TABLE)
    for one in members.running.values():
        one.caught_up()

    def save(*_: object) -> None:
        raise OperationalError("no space left on device", sqlstate="53100")

    with monkeypatch.context() as full:
        full.setattr("duckraft.engine.catalog.store.CatalogStore.save", save)
        with pytest.raises(OperationalError) as error:
            primary.run("CREATE VIEW v AS SELECT 7 AS a")
        assert (error.value.sqlstate, error.value.outcome_known) == ("53100", False)
        for one in members.running.values():
            assert one.run("SELECT count(*) FROM t") == [(0,)]
    for one in members.running.values():
        one.caught_up()
        assert (one.run("FROM v"), one.failures) == ([(7,)], [])
    until(lambda: primary.replica.journal.is_open(primary.replica.journal.driver.status().term))
    primary.run("INSERT INTO t VALUES (1, 'there is room again')")


@pytest.mark.slow
def test_a_commit_waits_for_disk_space_on_a_replica_even_across_a_restart(
    members: Members, monkeypatch: pytest.MonkeyPatch
) -> None:
    primary = members.primary()
    primary.run(TABLE)
    other = others(members, primary)[0]
    other.caught_up()
    tried = threading.Event()

    def apply(*_: object) -> None:
        tried.set()
        raise OperationalError("no space left on device", sqlstate="53100")

    with monkeypatch.context() as full:
        full.setattr(replay.KeyedWrites, "apply", apply)
        primary.run("INSERT INTO t VALUES (1, 'a')")
        assert tried.wait(60)
        assert other.run("SELECT count(*) FROM t") == [(0,)]
        members.stop(other.number)
        assert other.failures == []
    again = members.start(other.number)
    assert again.replica.ready.wait(60)
    again.caught_up()
    assert again.run("SELECT count(*) FROM t") == [(1,)]


@pytest.mark.slow
@pytest.mark.usefixtures("legacy")
def test_no_node_logs_a_row_that_an_index_rejects(members: Members) -> None:
    primary = members.primary()
    primary.run(TABLE)
    primary.run("CREATE INDEX i ON t ((CAST(v AS INTEGER)))")
    for number in range(3):
        with pytest.raises(DataError):
            primary.run("INSERT INTO t VALUES (?, 'abc')", [number])
    with pytest.raises(DataError):
        primary.run("INSERT INTO t SELECT range, 'abc' FROM range(10)")
    primary.run("INSERT INTO t VALUES (1, '1')")
    for other in others(members, primary):
        other.caught_up()
        assert other.run("SELECT id FROM t WHERE CAST(v AS INTEGER) = 1") == [(1,)]


@pytest.mark.slow
@pytest.mark.usefixtures("legacy")
def test_a_row_logged_by_an_earlier_version_is_applied_even_if_an_index_rejects_it(
    tmp_path: Path,
) -> None:
    with Members(tmp_path, count=2) as members:
        primary = members.primary()
        primary.run(TABLE)
        primary.run("CREATE INDEX i ON t ((CAST(v AS INTEGER)))")
        primary.run("INSERT INTO t SELECT range, range FROM range(10)")
        primary.database.gateway.transactions.indexes_written = lambda _: ()
        primary.run("INSERT INTO t SELECT range, 'abc' FROM range(10, 20)")
        assert primary.run("SELECT count(*) FROM t") == [(20,)]
        (other,) = others(members, primary)
        again = members.crash(primary.number)
        members.primary()
        for member in (other, again):
            assert member.replica.ready.wait(60)
            member.caught_up()
            assert member.failures == []
            assert member.run("SELECT count(*), count(*) FILTER (v = 'abc') FROM t") == [(20, 10)]
        members.primary().run("INSERT INTO t VALUES (30, 'def')")


@pytest.mark.slow
@pytest.mark.parametrize("end", ["COMMIT", "ROLLBACK", "failover", "crash"])
def test_transactional_ddl_applies_on_all_nodes_or_none(members: Members, end: str) -> None:
    primary = members.primary()
    session = primary.database.session()
    migration.run(session, *migration.SETUP)
    expected = migration.seen(session)
    migration.run(
        session, "BEGIN", *migration.CHANGES[:7], "SAVEPOINT s", *migration.CHANGES[7:], "ROLLBACK TO s"
    )
    if end == "COMMIT":
        expected = migration.seen(session)
    if end == "failover":
        members.cut.add(primary.number)
        members.primary()
        members.cut.clear()
        until(lambda: not primary.replica.is_primary)
        with pytest.raises(OperationalError) as raised:
            session.execute("COMMIT")
        assert raised.value.sqlstate == "40001"
    elif end == "crash":
        members.crash(primary.number)
    else:
        session.execute(end)
    members.primary().run("INSERT INTO kinds SELECT 'x' WHERE false")
    for member in members.running.values():
        member.caught_up()
        with member.database.session() as reader:
            assert (migration.seen(reader), migration.orphaned_objects(member.database)) == (expected, [])


def test_a_replica_shows_nothing_of_an_uncommitted_ddl_transaction(members: Members) -> None:
    primary = members.primary()
    other = others(members, primary)[0]
    FakeReadCluster(members, other).wait_readable = lambda *_, **__: None
    with primary.database.session() as session, other.database.session() as reader:
        migration.run(session, TABLE, "BEGIN", "INSERT INTO t VALUES (1, 'a')", "ALTER TABLE t DROP v")
        other.caught_up()
        migration.run(reader, "SET lock_timeout = '20ms'")
        with pytest.raises(LockTimeoutError):
            reader.execute("FROM t")
        migration.run(session, "CREATE TABLE u (a INTEGER)", "ROLLBACK")
        other.caught_up()
        assert reader.execute("SELECT v FROM t").fetchall() == []
