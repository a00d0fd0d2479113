"""A prepared transaction is executed once, and every reader of the WAL reproduces it."""

from __future__ import annotations

from collections.abc import Iterator
from contextlib import closing
from pathlib import Path
from typing import Any
from unittest.mock import patch

import pytest

from duckraft.engine.adapter import duck
from duckraft.engine.backup.point_in_time import Target
from duckraft.engine.database import Database
from duckraft.engine.errors import Error, LockTimeoutError, OperationalError
from duckraft.engine.storage import operations, store
from duckraft.engine.storage.keyed_writes import KeyedWrites
from duckraft.engine.transactions import prepared, writer
from duckraft.engine.wal.log import EntryKind, SegmentedLog
from tests.engine.backup.archive_support import archiver_of, open_archived, restored, rows
from tests.engine.backup.standby.pair import Pair, run
from tests.engine.cdc.stream import consumer
from tests.engine.cluster.replication.in_process import Members, others
from tests.support.waiting import until

pytestmark = pytest.mark.slow

ROWS = 4000
TABLE = "CREATE TABLE t (id BIGINT PRIMARY KEY, v INTEGER, s VARCHAR) SHARD BY HASH (id)"
LOAD = (
    "BEGIN",
    f"INSERT INTO t SELECT range, 1, md5(range::VARCHAR) FROM range({ROWS})",
    "UPDATE t SET v = v + 1",
)
PREPARE, COMMIT = "PREPARE TRANSACTION 'p'", "COMMIT PREPARED 'p'"
TOTALS = "SELECT count(*), sum(v) FROM t"
EMPTY, LOADED = [(0, None)], [(ROWS, 2 * ROWS)]
POINTS = (
    "BEGIN",
    *(f"INSERT INTO t VALUES ({key}, 1, 'x')" for key in range(6)),
    "UPDATE t SET v = 5 WHERE id = 1",
)
WARM_UP = (*POINTS, PREPARE, "ROLLBACK PREPARED 'p'")
"""After it, these statements take write sets."""
WRITTEN = [(6, 10)]


@pytest.fixture(autouse=True)
def _low_threshold(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(writer, "LARGE_BYTES", 4096)


@pytest.fixture
def database(tmp_path: Path) -> Iterator[Database]:
    with Database.open(tmp_path / "data", shards=2, threads=1) as database:
        run(database, TABLE)
        yield database


@pytest.fixture
def members(tmp_path: Path) -> Iterator[Members]:
    with Members(tmp_path) as members:
        for member in members.running.values():
            member.database.gateway.transactions.prepared.may_log_by_reference = lambda: True
        members.primary().run(TABLE)
        yield members


def wal_bytes(database: Database) -> int:
    return sum(one.log.size_bytes for one in database.gateway.transactions.stores.values())


def is_by_reference(database: Database) -> bool:
    (head,) = database.gateway.transactions.prepared.stored(database.gateway.instance)
    return bool(head.references)


def check_all_have(members: Members, expected: list[Any]) -> None:
    for member in members.running.values():
        until(member.replica.ready.is_set)
        member.caught_up()
        assert (member.run(TOTALS), member.failures) == (expected, [])


def forbid_execution(monkeypatch):
    """Fail the test if a logged user operation runs again."""
    apply = KeyedWrites.apply

    def only_the_head(self, operation, *rest):
        assert '"prepared"' in operation.sql, "executed again"
        apply(self, operation, *rest)

    monkeypatch.setattr(KeyedWrites, "apply", only_the_head)


@pytest.mark.not_slow
def test_a_load_is_executed_and_logged_once(database: Database, monkeypatch: pytest.MonkeyPatch) -> None:
    forbid_execution(monkeypatch)
    with database.session() as session:
        for sql in ("SET fast_path = off", *LOAD):
            session.execute(sql)
        loaded = wal_bytes(database)
        session.execute(PREPARE)
    assert run(database, TOTALS) == EMPTY
    assert run(database, COMMIT, TOTALS) == LOADED
    assert loaded < wal_bytes(database) < 1.03 * loaded


def stored_parts(database: Database) -> int:
    shards = " UNION ALL ".join(f"FROM duckraft_s{number}.duckraft.prepared" for number in (0, 1))
    with database.gateway.flushed_connection() as connection:
        return connection.execute(f"SELECT count(*) FROM ({shards}) WHERE part > 0").fetchall()[0][0]


def test_a_load_is_copied_out_of_the_wal_only_by_a_checkpoint(database: Database) -> None:
    run(database, *LOAD, PREPARE)
    assert stored_parts(database) == 0
    run(database, "CHECKPOINT")
    assert stored_parts(database) > 0
    assert (run(database, COMMIT, "CHECKPOINT", TOTALS), stored_parts(database)) == (LOADED, 0)


def test_a_prepared_transaction_stays_in_the_wal_if_the_last_checkpoint_fails(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    def full(*_: Any) -> None:
        raise OperationalError("no space is left", sqlstate="53100")

    with monkeypatch.context() as patched, Database.open(tmp_path / "data", shards=2, threads=1) as database:
        run(database, TABLE, *LOAD, PREPARE)
        patched.setattr(operations.StoredParts, "inserts", full)
    with Database.open(tmp_path / "data") as database:
        assert run(database, COMMIT, TOTALS) == LOADED


def test_no_checkpoint_runs_while_a_prepared_transaction_ends(
    database: Database, monkeypatch: pytest.MonkeyPatch
) -> None:
    erase, written = prepared.erase, []

    def after_checkpoints(*arguments: Any) -> None:
        written.extend(database.gateway.transactions.stores[number].checkpoint() for number in (0, 1))
        erase(*arguments)

    monkeypatch.setattr(prepared, "erase", after_checkpoints)
    assert run(database, *LOAD, PREPARE, "ROLLBACK PREPARED 'p'", TOTALS) == EMPTY
    assert (written, stored_parts(database)) == ([False, False], 0)


def test_a_due_checkpoint_runs_after_the_commit(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(store, "CHECKPOINT_BYTES", 20_000)
    forbid_execution(monkeypatch)
    with Database.open(tmp_path / "data", shards=2, threads=1) as database:
        assert run(database, TABLE, "SET fast_path = off", *LOAD, PREPARE, COMMIT, TOTALS) == LOADED
        assert wal_bytes(database) < 20_000


def test_both_phases_can_be_retried_after_a_full_disk(
    database: Database, monkeypatch: pytest.MonkeyPatch
) -> None:
    append = SegmentedLog.append

    def refusing(log: SegmentedLog, wanted: EntryKind, *rest: Any) -> int:
        if wanted is EntryKind.COMMIT:
            raise OperationalError("no space is left", sqlstate="53100")
        return append(log, wanted, *rest)

    for statements in ((*LOAD, PREPARE), (COMMIT,)):
        with monkeypatch.context() as full:
            full.setattr(SegmentedLog, "append", refusing)
            with pytest.raises(OperationalError, match="no space"):
                run(database, *statements)
        assert run(database, TOTALS) == EMPTY
        run(database, *statements)
    assert run(database, TOTALS) == LOADED


def test_ddl_ends_with_the_load_that_follows_it(database: Database) -> None:
    work = ("BEGIN", "DROP TABLE t", TABLE.replace(" s ", " renamed "), *LOAD[1:], PREPARE)
    assert run(database, *work, "ROLLBACK PREPARED 'p'", "SELECT count(s) FROM t") == [(0,)]
    assert run(database, *work, COMMIT, "SELECT count(renamed) FROM t") == [(ROWS,)]


def test_a_watch_sees_the_writes_at_the_commit(database: Database) -> None:
    run(database, *LOAD, PREPARE)
    watch = database.gateway.transactions.watches.begin({("main", "t"): 0})
    run(database, COMMIT)
    assert watch.take() == {0: None}


def test_a_prepared_transaction_survives_a_failover_a_crash_and_a_file_copy(members: Members) -> None:
    primary = members.primary()
    run(primary.database, *LOAD, PREPARE)
    assert is_by_reference(primary.database)
    members.cut.add(primary.number)
    successor = members.primary()
    members.cut.clear()
    with pytest.raises(LockTimeoutError):
        run(successor.database, "SET lock_timeout = '1ms'", "DELETE FROM t")
    members.crash(next(one.number for one in others(members, primary) if one is not successor))
    members.join(4)
    check_all_have(members, EMPTY)
    members.primary().run(COMMIT)
    check_all_have(members, LOADED)


def test_a_primary_that_crashes_replays_what_it_had_staged(members: Members) -> None:
    primary = members.primary()
    run(primary.database, *LOAD, PREPARE, COMMIT)
    members.crash(primary.number)
    members.primary()
    check_all_have(members, LOADED)


def test_preparing_fails_if_the_primary_was_deposed_and_elected_again_meanwhile(
    members: Members, monkeypatch: pytest.MonkeyPatch
) -> None:
    """A new term drops the records of open transactions, so nothing may refer to them any more."""
    primary, write = members.primary(), prepared.write_by_reference

    def and_then_two_elections(*arguments: Any) -> prepared.Head:
        head = write(*arguments)
        for member in (others(members, primary)[0], primary):
            members.primary().replica.journal.driver.transfer_leadership(member.number)
            # It does not open its log before this transaction has ended.
            until(lambda member=member: member.replica.journal.driver.status().leads)
            until(lambda: not primary.replica.is_primary)
        until(lambda: not any(other.replica.is_primary for other in others(members, primary)))
        return head

    with monkeypatch.context() as patched:
        patched.setattr(prepared, "write_by_reference", and_then_two_elections)
        with pytest.raises(Error, match="another node has become the primary"):
            run(primary.database, *LOAD, PREPARE)
    run(members.primary().database, *LOAD, PREPARE, COMMIT)
    check_all_have(members, LOADED)


def test_a_node_that_does_not_know_its_peers_logs_no_directive(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(operations.StoredParts, "directive", lambda *_: pytest.fail("logged a directive"))
    with Members(tmp_path, 2) as members:
        run(members.primary().database, TABLE, *LOAD, PREPARE, COMMIT)
        check_all_have(members, LOADED)


@pytest.mark.parametrize("between", ["SELECT 1", "BACKUP"])
def test_a_transaction_is_restored_as_prepared_or_committed(tmp_path: Path, between: str) -> None:
    with open_archived(tmp_path, TABLE) as database:
        run(database, *LOAD, PREPARE, between)
        assert is_by_reference(database)
        prepared_us = archiver_of(database).flush().until_us
        assert run(database, "SHOW COMMITS OF t") == []
        assert [row[3] for row in run(database, COMMIT, "SHOW COMMITS OF t")] == ["INSERT t, UPDATE t"]
    with restored(tmp_path, Target(prepared_us)) as session:
        assert rows(session, TOTALS) == EMPTY
        session.execute(COMMIT)
        assert rows(session, TOTALS) == LOADED
    with restored(tmp_path) as session:
        assert rows(session, TOTALS) == LOADED


def test_a_standby_can_commit_a_prepared_transaction_after_promotion(tmp_path: Path) -> None:
    with closing(Pair(tmp_path)) as pair:
        pair.follow(TABLE)
        pair.change(*LOAD, PREPARE, COMMIT)
        assert run(pair.standby, TOTALS) == LOADED
        pair.change("DELETE FROM t", *LOAD, PREPARE)
        assert is_by_reference(pair.standby)
        assert run(pair.standby, "PROMOTE", TOTALS) == EMPTY
        assert run(pair.standby, COMMIT, TOTALS) == LOADED


def test_a_change_stream_shows_a_prepared_transaction_at_its_commit(tmp_path: Path) -> None:
    with consumer.archived(tmp_path, TABLE) as connection:
        before = consumer.current_position(connection)
        consumer.run(connection, *LOAD, PREPARE, "ROLLBACK PREPARED 'p'", *LOAD, PREPARE)
        between = consumer.current_position(connection)
        consumer.run(connection, COMMIT)
        for position in (before, between):
            (changes,) = consumer.changes_since(connection, position, "t")
            assert sorted((kind, *row[:2]) for kind, row in changes) == [
                ("insert", k, 2) for k in range(ROWS)
            ]


@pytest.mark.not_slow
def test_point_writes_are_prepared_and_committed_without_duckdb(database: Database) -> None:
    session = database.session()
    for sql in (*WARM_UP, *POINTS):
        session.execute(sql)
    with patch.object(duck, "execute", side_effect=AssertionError):
        session.execute(PREPARE)
        session.execute(COMMIT)
    assert run(database, TOTALS) == WRITTEN
    assert not database.gateway.transactions.prepared.stored(database.gateway.instance)


def test_point_writes_can_be_committed_again_after_a_full_disk(database: Database) -> None:
    run(database, *WARM_UP, *POINTS, PREPARE)
    full = OperationalError("no space is left", sqlstate="53100")
    with (
        patch.object(SegmentedLog, "append", side_effect=full),
        pytest.raises(OperationalError, match="no space"),
    ):
        run(database, COMMIT)
    assert run(database, TOTALS) == EMPTY
    assert run(database, COMMIT, TOTALS) == WRITTEN


@pytest.mark.parametrize("returns", [False, True])
def test_point_writes_stay_prepared_across_elections(members: Members, returns: bool) -> None:
    primary = members.primary()
    run(primary.database, *WARM_UP, *POINTS, PREPARE)
    for member in (others(members, primary)[0], *([primary] if returns else ())):
        members.primary().replica.journal.driver.transfer_leadership(member.number)
        until(lambda member=member: member.replica.is_primary and members.primary() is member)
    with pytest.raises(LockTimeoutError):
        run(members.primary().database, "SET lock_timeout = '1ms'", "DELETE FROM t")
    members.primary().run(COMMIT)
    check_all_have(members, WRITTEN)


def test_point_writes_reach_a_restore_and_a_change_stream(tmp_path: Path) -> None:
    with consumer.archived(tmp_path, TABLE) as connection:
        before = consumer.current_position(connection)
        consumer.run(connection, *WARM_UP, *POINTS, PREPARE, COMMIT)
        (changes,) = consumer.changes_since(connection, before, "t")
        assert sorted((kind, *row[:2]) for kind, row in changes) == [
            ("insert", key, 5 if key == 1 else 1) for key in range(6)
        ]
    with restored(tmp_path) as session:
        assert rows(session, TOTALS) == WRITTEN
        assert not session.database.gateway.transactions.prepared.names
