"""A multi-shard read sees a commit on all shards or on none."""

from __future__ import annotations

from itertools import combinations
from pathlib import Path

import pytest

from duckraft.engine.adapter import duck
from duckraft.engine.adapter.settings import Settings
from duckraft.engine.database import Database
from duckraft.engine.errors import QueryCanceledError
from duckraft.engine.gateway.connections import snapshots
from duckraft.engine.session import Session
from duckraft.engine.transactions.writer import ShardWriter
from duckraft.engine.types import Row
from tests.engine.executor.support import BackgroundSession
from tests.engine.gateway.support import keys_of_three_shards, rows

pytestmark = pytest.mark.slow


@pytest.fixture(autouse=True)
def table(session: Session) -> None:
    """Create t with the keys 1 to 8 on three shards, at least one on each."""
    session.execute("CREATE TABLE t (k INT PRIMARY KEY, v INT) SHARD BY HASH (k)")
    session.execute("INSERT INTO t SELECT range, 0 FROM range(1, 9)")


def test_an_export_shows_a_commit_on_all_shards_or_on_none(
    database: Database, session: Session, tmp_path: Path
) -> None:
    """Transfers go on between two shards while the database is exported again and again."""
    one, other, _ = keys_of_three_shards(database)
    transfer = (f"UPDATE t SET v = CASE k WHEN {one} THEN v - 1 ELSE v + 1 END WHERE k IN ({one}, {other})",)
    sums: list[Row] = []
    with BackgroundSession(database, *transfer * 30) as busy:
        while not busy.is_done or not sums:
            directory = tmp_path / str(len(sums))
            session.execute(f"EXPORT DATABASE '{directory}' (FORMAT parquet)")
            sums += rows(session, f"SELECT sum(v) FROM '{directory}/t.parquet'")
        busy.rows()
    assert set(sums) == {(0,)}


def test_a_temporary_table_is_filled_from_a_consistent_snapshot(database: Database, session: Session) -> None:
    one, other, _ = keys_of_three_shards(database)
    transfer = (f"UPDATE t SET v = CASE k WHEN {one} THEN v - 1 ELSE v + 1 END WHERE k IN ({one}, {other})",)
    session.execute("CREATE TEMP TABLE sums (v INT)")
    with BackgroundSession(database, *transfer * 100) as busy:
        while not busy.is_done:
            session.execute("INSERT INTO sums SELECT sum(v) FROM t")
            session.execute("UPDATE sums SET v = (SELECT sum(v) FROM t) WHERE v = 0")
        busy.rows()
    assert rows(session, "SELECT DISTINCT v FROM sums") == [(0,)]


@pytest.mark.not_slow
def test_a_snapshot_that_is_stopped_as_it_is_taken_leaves_no_transaction_open(
    session: Session, monkeypatch: pytest.MonkeyPatch
) -> None:
    """In a cluster the statement may run again at once, elsewhere, on the same connection."""

    def look(*_: object) -> None:
        raise QueryCanceledError("stopped")

    monkeypatch.setattr(snapshots, "start_snapshot", look)
    connections = session.context.connections
    with pytest.raises(QueryCanceledError), connections.snapshots.consistent_snapshot():
        pass
    duck.execute(connections.gateway, "BEGIN")


def test_writes_are_replayed_only_on_shards_that_a_statement_reads(
    database: Database, session: Session, monkeypatch: pytest.MonkeyPatch
) -> None:
    rebuilt: list[int] = []
    rebuild = ShardWriter.rebuild

    def note(writer: ShardWriter, own: Settings) -> None:
        rebuilt.append(writer.number)
        rebuild(writer, own)

    monkeypatch.setattr(ShardWriter, "rebuild", note)
    table = database.catalog.table("main", "t")
    assert table is not None
    homes = {key: table.placements[table.strategy.shard_of((key,))] for key in range(1, 9)}
    one, beside = next(pair for pair in combinations(homes, 2) if homes[pair[0]] == homes[pair[1]])
    other = next(key for key in homes if homes[key] != homes[one])
    add = "UPDATE t SET v = v + 1 WHERE k = ?"
    session.execute("SET fast_path = off")  # A write set has no snapshot, and is never rebuilt.
    session.execute("CREATE TABLE log (k INT) SHARD BY EVENLY")
    with database.session() as second:
        for key in (one, other, beside):  # From now on these are of known shapes.
            second.execute(add, [key])
        second.execute("INSERT INTO log VALUES (?)", [one])
        session.execute("BEGIN")
        session.execute(add, [one])
        second.execute(add, [beside])
        session.execute(add, [other])
        for _ in homes:
            session.execute("INSERT INTO log VALUES (?)", [one])
        assert rebuilt == []
        assert session.execute("SELECT v FROM t WHERE k = ?", [beside]).fetchall() == [(2,)]
        assert rebuilt == [homes[one]]
        session.execute("COMMIT")
    assert rows(session, f"SELECT k, v FROM t WHERE k IN ({one}, {other}, {beside}) ORDER BY k") == sorted(
        [(one, 2), (other, 2), (beside, 2)]
    )


def test_writes_are_replayed_with_their_original_settings(session: Session, database: Database) -> None:
    session.execute("CREATE TABLE moments (k INT PRIMARY KEY, moment VARCHAR) SHARD BY HASH (k) SHARDS 1")
    session.execute("BEGIN")
    session.execute("SET TimeZone = 'Asia/Tokyo'")
    session.execute("INSERT INTO moments VALUES (1, (TIMESTAMPTZ '2026-01-01 00:00:00+00')::VARCHAR)")
    session.execute("SET TimeZone = 'UTC'")
    with database.session() as second:
        second.execute("INSERT INTO moments VALUES (2, '')")
    assert rows(session, "SELECT moment FROM moments ORDER BY k") == [("2026-01-01 09:00:00+09",), ("",)]
    session.execute("COMMIT")
    assert rows(session, "SELECT moment FROM moments ORDER BY k") == [("2026-01-01 09:00:00+09",), ("",)]
