"""In-process replicas of a database follow their primary."""

from __future__ import annotations

import threading
from contextlib import suppress
from pathlib import Path

import duckdb
import pytest

from duckraft.engine.catalog.model import Catalog
from duckraft.engine.cluster.replication import replica
from duckraft.engine.cluster.replication.base_backup import fetch, send
from duckraft.engine.cluster.replication.failures import BaseBackupNeededError, NotPrimaryError
from duckraft.engine.ddl.shard_changes import redo
from duckraft.engine.errors import (
    Error,
    IntegrityError,
    LockTimeoutError,
    OperationalError,
)
from duckraft.engine.gateway.gateway import Gateway
from tests.support.waiting import until

from .in_process import CLUSTER, Members, others

TABLE = "CREATE TABLE t (id INTEGER PRIMARY KEY, v VARCHAR) SHARD BY HASH (id) SHARDS 2"


def test_every_replica_shows_what_was_committed(members: Members) -> None:
    primary = members.primary()
    for sql in (
        TABLE,
        "INSERT INTO t SELECT i, 'v' || i FROM range(3000) AS r (i)",
        "UPDATE t SET v = 'changed' WHERE id % 7 = 0",
        "DELETE FROM t WHERE id BETWEEN 10 AND 20",
        "BEGIN; INSERT INTO t VALUES (5000, 'a'); INSERT INTO t VALUES (5001, 'b'); COMMIT",
    ):
        with primary.database.session() as session:
            for part in sql.split("; "):
                session.execute(part).close()
    asked = "SELECT count(*), sum(id), count(*) FILTER (v = 'changed'), max(v) FROM t"
    for other in others(members, primary):
        other.caught_up()
        assert other.run(asked) == primary.run(asked)


@pytest.mark.slow
def test_create_and_drop_are_replicated(members: Members) -> None:
    primary = members.primary()
    for sql in (
        "CREATE SCHEMA s",
        "CREATE TYPE mood AS ENUM ('sad', 'happy')",
        "CREATE SEQUENCE numbers START 5",
        "CREATE TABLE s.m (id INTEGER DEFAULT nextval('numbers'), how mood) SHARD BY HASH (id) SHARDS 2",
        "CREATE TABLE names (code VARCHAR PRIMARY KEY) REFERENCE",
        "INSERT INTO s.m (how) VALUES ('happy'), ('sad')",
        "INSERT INTO names VALUES ('de')",
        "CREATE VIEW happy AS SELECT id FROM s.m WHERE how = 'happy'",
        "CREATE MACRO twice(x) AS 2 * x",
        "CREATE MACRO next_number() AS nextval('numbers')",
        "ALTER TABLE s.m ADD COLUMN since DATE DEFAULT DATE '2026-01-01'",
        "CREATE INDEX by_mood ON s.m (how)",
        "COMMENT ON VIEW happy IS 'who is'",
        "CREATE OR REPLACE TABLE names AS SELECT 'fr' AS code",
    ):
        primary.run(sql)
    comment = "SELECT comment FROM duckdb_views() WHERE view_name = 'happy'"
    for other in others(members, primary):
        other.caught_up()
        assert other.run("SELECT twice(id), (SELECT min(code) FROM names) FROM happy") == [(10, "fr")]
        assert other.run("SELECT count(since) FROM s.m") == [(2,)]
        assert other.run(comment) == [("who is",)]
        assert other.replica.gateway.sequences.may_advance("SELECT next_number()"), (
            "else its values are not reserved"
        )
    primary.run("COMMENT ON VIEW happy IS NULL")
    for other in others(members, primary):
        other.caught_up()
        assert other.run(comment) == [(None,)]
    for sql in (
        "DROP VIEW happy",
        "DROP MACRO twice",
        "DROP TABLE s.m",
        "DROP SEQUENCE numbers",
        "DROP TYPE mood",
    ):
        primary.run(sql)
    for other in others(members, primary):
        other.caught_up()
        assert other.run("SELECT table_name FROM duckdb_tables() ORDER BY 1") == [("names",)]
        with pytest.raises(Error, match="happy"):
            other.run("SELECT * FROM happy")


@pytest.mark.slow
def test_cross_shard_keys_are_enforced_after_a_failover(members: Members) -> None:
    primary = members.primary()
    primary.run("CREATE TABLE p (id INTEGER PRIMARY KEY, name VARCHAR UNIQUE)")
    primary.run("CREATE TABLE c (id INTEGER PRIMARY KEY, p INTEGER REFERENCES p ON UPDATE CASCADE)")
    primary.run("INSERT INTO p SELECT i, 'n' || i FROM range(9) AS r(i)")
    primary.run("INSERT INTO c VALUES (1, 1), (2, 2)")
    named = "SELECT id FROM p WHERE name = ?"
    for other in others(members, primary):
        other.caught_up()
        assert other.run("EXPLAIN FROM p WHERE name = 'n1'")[0][0].startswith("Route")
        assert other.run(named, ["late"]) == []
    primary.run("UPDATE p SET id = 20, name = 'late' WHERE id = 1")
    for other in others(members, primary):
        other.caught_up()
        assert other.run(named, ["late"]) == [(20,)]
    members.stop(primary.number)
    following = members.primary()
    for sql in (
        "INSERT INTO p VALUES (30, 'late')",
        "INSERT INTO c VALUES (3, 1)",
        "DELETE FROM p WHERE id = 20",
    ):
        with pytest.raises(IntegrityError):
            following.run(sql)


@pytest.mark.slow
def test_catalog_state_stays_in_effect_after_a_failover(members: Members) -> None:
    primary = members.primary()
    for sql in (
        "CREATE SEQUENCE numbers",
        "CREATE TABLE p (id INTEGER PRIMARY KEY, a INTEGER, v VARCHAR, UNIQUE (id, v)) REFERENCE",
        "CREATE TABLE c (p_id INTEGER CONSTRAINT up REFERENCES p ON DELETE CASCADE) REFERENCE",
        "CREATE TABLE d (p_id INTEGER REFERENCES p) REFERENCE",
        "INSERT INTO p VALUES (1, 1, 'a'), (2, 2, 'b'), (3, 3, 'c')",
        "INSERT INTO c VALUES (1), (2), (3)",
        "INSERT INTO d VALUES (3)",
        "DELETE FROM p WHERE id = 1",
        "ALTER TABLE p DROP COLUMN a",
        "SELECT nextval('numbers')",
        "ALTER SEQUENCE numbers RESTART WITH 100",
    ):
        primary.run(sql)
    constraints = (
        "SELECT constraint_name FROM duckdb_constraints() WHERE constraint_type = 'FOREIGN KEY' ORDER BY 1"
    )
    for other in others(members, primary):
        other.caught_up()
        assert other.run("SELECT p_id, v FROM c JOIN p ON p_id = id ORDER BY 1") == [(2, "b"), (3, "c")]
        assert other.run(constraints) == [("d_p_id_fkey",), ("up",)]
    members.stop(primary.number)
    following = members.primary()
    assert following.run("SELECT nextval('numbers')") == [(100,)]
    for sql in ("INSERT INTO c VALUES (9)", "DELETE FROM p"):
        with pytest.raises(IntegrityError, match="violates foreign key"):
            following.run(sql)
    following.run("DELETE FROM p WHERE id = 2")
    assert following.run("FROM c") == [(3,)]


def test_a_replica_rejects_writes(members: Members) -> None:
    primary = members.primary()
    primary.run(TABLE)
    other = others(members, primary)[0]
    other.caught_up()
    for sql in (
        "INSERT INTO t VALUES (1, 'a')",
        "INSERT INTO t SELECT i, 'a' FROM range(9) AS r (i)",
        "DROP TABLE t",
    ):
        with pytest.raises(NotPrimaryError) as error:
            other.run(sql)
        assert error.value.retryable
        assert error.value.outcome_known
    assert other.run("SELECT count(*) FROM t") == [(0,)]


@pytest.mark.slow
def test_acknowledged_commits_survive_the_loss_of_the_primary(members: Members) -> None:
    primary = members.primary()
    primary.run(TABLE)
    primary.run("CREATE SEQUENCE numbers")
    primary.run("SELECT nextval('numbers')")
    acknowledged = []

    def insert() -> None:
        for number in range(10_000):
            try:
                primary.run("INSERT INTO t VALUES (?, 'a')", [number])
            except Error:
                return
            acknowledged.append(number)

    inserting = threading.Thread(target=insert)
    inserting.start()
    until(lambda: len(acknowledged) > 50)
    members.cut.add(primary.number)
    successor = members.primary()
    successor.run("INSERT INTO t VALUES (20000, 'b')")
    assert successor.run("SELECT nextval('numbers') > 1") == [(True,)]
    members.cut.clear()
    inserting.join()
    there = {number for (number,) in successor.run("SELECT id FROM t WHERE id < 20000")}
    assert there >= set(acknowledged)
    assert len(there) <= len(acknowledged) + 1  # The last one may have been committed without a word.
    primary.caught_up()
    assert {number for (number,) in primary.run("SELECT id FROM t WHERE id < 20000")} == there


@pytest.mark.slow
def test_a_failover_aborts_an_open_transaction_but_not_its_session(members: Members) -> None:
    primary = members.primary()
    primary.run(TABLE)
    sessions = [primary.database.session() for _ in range(3)]
    with sessions[0] as session, sessions[1] as locking, sessions[2] as owner:
        session.execute("BEGIN")
        session.execute("INSERT INTO t VALUES (1, 'lost')")
        locking.execute("BEGIN")
        locking.execute("SELECT pg_advisory_xact_lock(8)")
        owner.execute("SELECT pg_advisory_lock(7)")
        target = others(members, primary)[0]
        primary.replica.journal.driver.transfer_leadership(target.number)
        until(lambda: target.replica.is_primary)
        until(lambda: not primary.replica.is_primary)
        target.run("INSERT INTO t VALUES (1, 'kept')")
        with pytest.raises(Error) as error:
            session.execute("COMMIT")
        assert error.value.sqlstate == "40001"
        primary.caught_up()
        assert session.execute("SELECT v FROM t").fetchall() == [("kept",)]
        # Others may have had the locks since, also if this node is the primary again when they are missed.
        with pytest.raises(Error, match="another node has become the primary"):
            locking.execute("SELECT v FROM t")
        assert owner.context.nodes.at_primary.has_lost_locks
        assert primary.run("SELECT pg_try_advisory_lock(7)") == [(True,)]


@pytest.mark.slow
def test_a_prepared_transaction_keeps_its_locks_across_failovers(members: Members) -> None:
    primary = members.primary()
    primary.run(TABLE)
    primary.run("INSERT INTO t VALUES (1, 'first'), (2, 'first')")
    with primary.database.session() as session:
        for name, sql in (
            ("one", "UPDATE t SET v = 'one' WHERE id = 1"),
            ("two", "INSERT INTO t VALUES (3, 'two')"),
            ("three", "INSERT INTO t VALUES (4, 'three')"),
        ):
            session.execute("BEGIN")
            session.execute(sql)
            session.execute(f"PREPARE TRANSACTION '{name}'")
    members.cut.add(primary.number)
    successor = members.primary()
    members.cut.clear()
    assert len(successor.run("SELECT * FROM duckraft.transactions WHERE state = 'prepared'")) == 3
    with successor.database.session() as session:
        session.execute("SET lock_timeout = '20ms'")
        with pytest.raises(LockTimeoutError):
            session.execute("UPDATE t SET v = 'other' WHERE id = 1")
        session.execute("UPDATE t SET v = 'other' WHERE id = 2")
        session.execute("COMMIT PREPARED 'one'")
        session.execute("UPDATE t SET v = v || '!' WHERE id = 1")
    until(lambda: not primary.replica.is_primary)
    primary.caught_up()
    assert primary.run("SELECT * FROM duckraft.locks") == []
    members.join(4)  # By a copy of the files.
    for number, name in ((primary.number, "two"), (4, "three")):
        members.primary().replica.journal.driver.transfer_leadership(number)
        until(lambda: members.running[number].replica.is_primary)  # noqa: B023
        members.running[number].run(f"COMMIT PREPARED '{name}'")
        with pytest.raises(Error, match="does not exist"):
            members.running[number].run("COMMIT PREPARED 'one'")
    for member in members.running.values():
        member.caught_up()
        assert member.run("SELECT v FROM t ORDER BY id") == [("one!",), ("other",), ("two",), ("three",)]


def test_an_open_transaction_does_not_block_the_next_primary(members: Members) -> None:
    primary = members.primary()
    primary.run(TABLE)
    primary.run("INSERT INTO t VALUES (1, 'first')")
    with primary.database.session() as session:
        session.execute("BEGIN")
        session.execute("UPDATE t SET v = 'lost' WHERE id = 1")
        members.cut.add(primary.number)  # It learns from the next one that it has lost.
        members.primary().run("UPDATE t SET v = 'kept' WHERE id = 1")
        members.cut.clear()
        primary.caught_up()
        assert primary.run("SELECT v FROM t") == [("kept",)]


@pytest.mark.slow
def test_ddl_interrupted_by_a_failover_is_eventually_completed(
    members: Members, monkeypatch: pytest.MonkeyPatch
) -> None:
    primary = members.primary()
    primary.run(TABLE)
    gateway = primary.replica.gateway
    note = gateway.catalogs.note

    def note_and_die(catalog: Catalog) -> None:
        note(catalog)
        members.cut.add(primary.number)
        raise OperationalError("dead", outcome_known=False)

    monkeypatch.setattr(gateway.catalogs, "note", note_and_die)

    def alter() -> None:
        with suppress(Error):
            primary.run("ALTER TABLE t ADD COLUMN new INTEGER DEFAULT 7")

    altering = threading.Thread(target=alter)
    altering.start()
    fails = [OperationalError("not yet", retryable=True)]

    def redo_later(changed: Gateway) -> None:
        if fails:
            raise fails.pop()
        redo(changed)

    monkeypatch.setattr(replica, "redo", redo_later)
    until(lambda: members.cut)
    after = members.primary()
    after.run("INSERT INTO t VALUES (1, 'a', 8)")
    members.cut.clear()
    altering.join()
    for one in members.running.values():
        one.caught_up()
        assert one.run("SELECT new FROM t") == [(8,)]
        instance = one.replica.gateway.instance
        assert instance.execute("SELECT new FROM memory.main.t").fetchall() == [(8,)]


def test_a_node_that_was_away_catches_up(members: Members) -> None:
    primary = members.primary()
    primary.run(TABLE)
    away = others(members, primary)[0]
    members.stop(away.number)
    primary.run("INSERT INTO t SELECT i, 'v' FROM range(2000) AS r (i)")
    back = members.start(away.number)
    assert back.replica.ready.wait(60)
    back.caught_up()
    assert back.run("SELECT count(*) FROM t") == [(2000,)]


@pytest.mark.slow
def test_replication_continues_after_compaction_and_a_node_too_far_behind_reports_it(
    members: Members,
) -> None:
    primary = members.primary()
    primary.run(TABLE)
    away = others(members, primary)[0]
    members.stop(away.number)
    for number in range(60):
        primary.run("INSERT INTO t VALUES (?, 'v')", [number])
    for store in primary.replica.gateway.transactions.stores.values():
        store.checkpoint()
    primary.replica.journal.compact(primary.replica.covered())
    until(lambda: primary.replica.journal.driver.snapshot().index > 60)
    primary.run("INSERT INTO t VALUES (100, 'v')")
    members.stop(primary.number)
    again = members.start(primary.number)
    members.primary()
    assert again.replica.ready.wait(60)
    again.caught_up()
    assert again.run("SELECT count(*) FROM t") == [(61,)]
    if members.primary() is not again:  # The third one has the whole log.
        members.primary().replica.journal.driver.transfer_leadership(again.number)
        until(lambda: again.replica.is_primary)
    back = members.start(away.number)
    (failure,) = until(lambda: back.failures)
    assert isinstance(failure, BaseBackupNeededError)
    members.stop(away.number)
    assert members.join(away.number).run("SELECT count(*) FROM t")


def test_a_replica_that_cannot_apply_a_commit_asks_for_the_files_of_another(members: Members) -> None:
    primary = members.primary()
    primary.run(TABLE)
    other = others(members, primary)[0]
    other.caught_up()
    other.replica.gateway.instance.execute("DROP TABLE duckraft_s0.main.t")
    primary.run("INSERT INTO t SELECT i, 'v' FROM range(100) AS r (i)")
    (failure,) = until(lambda: other.failures)
    assert isinstance(failure, BaseBackupNeededError)


@pytest.mark.slow
def test_a_copy_includes_committed_writes_so_they_need_no_replay(tmp_path: Path) -> None:
    with Members(tmp_path, count=1) as members:
        primary = members.primary()
        primary.run(TABLE)
        primary.run("INSERT INTO t SELECT i, 'v' FROM range(100) AS r (i)")
        fetch(tmp_path / "copy", CLUSTER, 2, send(primary.replica))
        with duckdb.connect(tmp_path / "copy" / "shards" / "0000.duckdb", read_only=True) as file:
            assert file.execute("SELECT count(*) > 0 FROM t").fetchall() == [(True,)]


@pytest.mark.slow
def test_the_log_stays_bounded_for_a_node_that_never_joins(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(replica, "COMPACT_ENTRIES", 1)
    monkeypatch.setattr(replica, "MAX_RETAINED_BYTES", 1)
    monkeypatch.setattr(replica, "_COMPACT_S", 0.01)
    with Members(tmp_path, count=1) as members:
        primary = members.primary()
        primary.replica.must_retain_log = lambda: True
        primary.run(TABLE)
        until(lambda: primary.replica.journal.size_entries == 0)


@pytest.mark.slow
def test_a_small_log_is_checkpointed_after_a_timeout(tmp_path, monkeypatch):
    monkeypatch.setattr(replica, "_COMPACT_S", 0.01)
    with Members(tmp_path, count=1) as members:
        primary = members.primary()
        primary.run(TABLE)
        covered = primary.replica.covered()
        monkeypatch.setattr(replica, "CHECKPOINT_TIMEOUT_S", 0)
        until(lambda: primary.replica.covered() > covered and primary.replica.journal.size_entries == 0)


@pytest.mark.slow
def test_a_node_deposed_while_finishing_a_change_starts_over(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    with Members(tmp_path, count=1) as members:
        primary = members.primary()
        for sql in (TABLE, "CREATE SEQUENCE numbers START 21", "CREATE MACRO twice(x) AS 2 * x"):
            primary.run(sql)
        note = primary.replica.gateway.catalogs.note

        def note_and_die(catalog: Catalog) -> None:
            note(catalog)
            raise OperationalError("dead", outcome_known=False)

        monkeypatch.setattr(primary.replica.gateway.catalogs, "note", note_and_die)
        with pytest.raises(OperationalError, match="dead"):
            primary.run("ALTER TABLE t ADD COLUMN new INTEGER DEFAULT 7")
        fails = [NotPrimaryError("deposed")]

        def redo_later(changed: Gateway) -> None:
            if fails:
                raise fails.pop()
            redo(changed)

        monkeypatch.setattr(replica, "redo", redo_later)
        again = members.crash(1)
        members.primary().run("INSERT INTO t (id) VALUES (1)")
        assert again.run("SELECT new, twice(nextval('numbers')) FROM t") == [(7, 42)]
        assert (fails, again.failures) == ([], [])
