"""A bulk load rolls back on failure, uses bounded memory, and leaks no threads."""

from __future__ import annotations

import threading
from pathlib import Path

import pyarrow as pa
import pytest

from duckraft.engine.adapter import arrow_views
from duckraft.engine.database import Database
from duckraft.engine.dml import load
from duckraft.engine.errors import InternalError
from duckraft.engine.gateway.participants import logged_inserts
from duckraft.engine.session import Session
from tests.engine.gateway.support import contents, error_of, rows

pytestmark = pytest.mark.slow


def loaders() -> list[str]:
    return [thread.name for thread in threading.enumerate() if thread.name.startswith("duckraft-load")]


@pytest.fixture(autouse=True)
def small_batches(monkeypatch: pytest.MonkeyPatch) -> None:
    """DuckDB gives Arrow no fewer than a vector of 2048 rows."""
    monkeypatch.setattr(load, "BATCH_ROWS", 2048)


@pytest.mark.parametrize("bad", [0, 30_000, 99_999])
def test_a_writer_that_fails_stops_the_others(database: Database, session: Session, bad: int) -> None:
    session.execute("CREATE TABLE t (k INT, v INT CHECK (v >= 0)) SHARD BY HASH (k)")
    session.execute("INSERT INTO t SELECT range, 1 FROM range(100)")
    before = contents(database)
    error = error_of(session, f"INSERT INTO t SELECT range, if(range = {bad}, -1, 1) FROM range(100000)")
    assert error.sqlstate == "23514"
    assert contents(database) == before
    assert loaders() == []


def test_a_reader_that_fails_stops_the_writers(database: Database, session: Session) -> None:
    session.execute("CREATE TABLE t (k INT) SHARD BY HASH (k)")
    error = error_of(
        session, "INSERT INTO t SELECT if(range = 90000, 'x', range::VARCHAR)::INT FROM range(100000)"
    )
    assert error.sqlstate == "22P02"
    assert rows(session, "SELECT count(*) FROM t") == [(0,)]
    assert loaders() == []


def test_an_unroutable_row_rolls_back_the_whole_load(session: Session) -> None:
    session.execute("CREATE TABLE t (k INT) SHARD BY RANGE (k) (VALUES LESS THAN (1000), (90000))")
    error = error_of(session, "INSERT INTO t SELECT range FROM range(100000)")
    assert error.sqlstate == "23514"
    assert rows(session, "SELECT count(*) FROM t") == [(0,)]
    assert loaders() == []


def test_queues_are_bounded(session: Session, monkeypatch: pytest.MonkeyPatch) -> None:
    session.execute("CREATE TABLE t (k INT) SHARD BY HASH (k)")
    deepest = 0
    put = load._Lane.put

    def watched(lane: load._Lane, piece: pa.RecordBatch) -> None:
        nonlocal deepest
        put(lane, piece)
        deepest = max(deepest, lane._queue.qsize())

    monkeypatch.setattr(load._Lane, "put", watched)
    session.execute("INSERT INTO t SELECT range FROM range(300000)")
    assert 0 < deepest <= load.QUEUED_BATCHES
    assert rows(session, "SELECT count(*), sum(k) FROM t") == [(300000, 300000 * 299999 // 2)]


def test_an_unforeseen_fault_in_a_writer_is_raised_and_undone(
    session: Session, monkeypatch: pytest.MonkeyPatch
) -> None:
    session.execute("CREATE TABLE t (k INT) SHARD BY HASH (k)")

    def broken(*_: object) -> None:
        raise RuntimeError("out of luck")

    with monkeypatch.context() as patch:
        patch.setattr(load, "_queued_batches", broken)
        with pytest.raises(InternalError, match="out of luck"):
            session.execute("INSERT INTO t SELECT range FROM range(50000)")
    assert rows(session, "SELECT count(*) FROM t") == [(0,)]


def test_cancelling_a_load_undoes_it(session: Session) -> None:
    session.execute("CREATE TABLE t (k BIGINT) SHARD BY HASH (k)")
    started = threading.Event()
    put = load._Lane.put

    def announce(lane: load._Lane, piece: pa.RecordBatch) -> None:
        started.set()
        put(lane, piece)

    def cancel() -> None:
        assert started.wait(30)
        session.cancel()

    canceller = threading.Thread(target=cancel)
    with pytest.MonkeyPatch.context() as patch:
        patch.setattr(load._Lane, "put", announce)
        canceller.start()
        error = error_of(session, "INSERT INTO t SELECT range FROM range(10000000000)")
    canceller.join()
    assert error.sqlstate == "57014"
    assert rows(session, "SELECT count(*) FROM t") == [(0,)]
    assert loaders() == []


@pytest.mark.parametrize("kind", ["INTEGER", "VARCHAR", "DECIMAL(9,2)", "DOUBLE", "DATE", "TIMESTAMP"])
def test_macros_of_the_user_do_not_decide_where_rows_go(session: Session, kind: str) -> None:
    for macro in ("xor(a, b)", "md5_number(a)", "trunc(a)", "isnan(a)", "least(a, b)", "epoch_us(a)"):
        session.execute(f"CREATE MACRO {macro} AS 1")
    session.execute(f"CREATE TABLE placed (k {kind}) SHARD BY HASH (k) SHARDS 4")
    days = "DATE '2026-01-01' + i::INTEGER" if kind in ("DATE", "TIMESTAMP") else "i / 4"
    session.execute(f"INSERT INTO placed SELECT {days} FROM range(20) r(i)")
    for (value,) in session.execute("SELECT DISTINCT k FROM placed").fetchall():
        found = session.execute("SELECT count(*) FROM placed WHERE k = ?", [value]).fetchall()
        assert found != [(0,)], value


def test_wide_rows_come_in_smaller_batches(session: Session, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(load, "BATCH_ROWS", 100_000)
    monkeypatch.setattr(load, "READ_ROWS", 2048)
    monkeypatch.setattr(load, "BATCH_BYTES", 5_000_000)
    session.execute("CREATE TABLE t (k INT, v VARCHAR) REFERENCE")
    counts: list[int] = []
    put = load._Lane.put

    def counted(lane: load._Lane, piece: pa.RecordBatch) -> None:
        counts.append(piece.num_rows)
        put(lane, piece)

    monkeypatch.setattr(load._Lane, "put", counted)
    session.execute("INSERT INTO t SELECT range, repeat('x', 1000) FROM range(10000)")
    assert counts == [4096, 4096, 1808]


def test_the_first_row_of_a_key_wins_among_wide_rows(
    session: Session, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(load, "BATCH_ROWS", 100_000)
    monkeypatch.setattr(load, "READ_ROWS", 2048)
    monkeypatch.setattr(load, "BATCH_BYTES", 1000)
    session.execute("CREATE TABLE t (k INT PRIMARY KEY, v INT) SHARD BY HASH (k)")
    session.execute("INSERT OR IGNORE INTO t SELECT range % 2048, range FROM range(60000)")
    assert rows(session, "SELECT count(*), max(v) FROM t") == [(2048, 2047)]


def test_batches_that_are_joined_keep_every_value(session: Session, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(load, "BATCH_ROWS", 6144)
    monkeypatch.setattr(load, "READ_ROWS", 2048)
    query = (
        "SELECT i AS k, nullif(repeat('ü', i % 20), '') AS text, encode(text) AS bytes, i % 3 = 0 AS flag,"
        " CAST(if(i < 3000, 'a', 'b') AS ENUM('b', 'a')) AS kind, md5(i::VARCHAR)::UUID AS id, i::HUGEINT << 70 AS huge"
        " FROM range(10000) t(i)"
    )
    session.execute(f"CREATE TABLE t SHARD BY HASH (k) AS {query}")
    assert rows(session, "FROM t ORDER BY k") == rows(session, query)


@pytest.mark.not_slow
def test_data_beyond_the_arrow_view_buffer_limit_is_rejected(
    session: Session, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(arrow_views, "MAX_VIEW_BUFFER_BYTES", 100_000)
    session.execute("CREATE TABLE t (k INT, v BLOB) SHARD BY HASH (k)")
    error = error_of(session, "INSERT INTO t SELECT range, encode(repeat('x', 100)) FROM range(3000)")
    assert (error.sqlstate, '"v"' in error.message) == ("54000", True)
    assert rows(session, "SELECT count(*) FROM t") == [(0,)]


def test_rows_buffered_for_the_wal_use_a_share_of_the_memory_limit(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    sizes: list[int] = []
    arrow_rows = logged_inserts.arrow_rows

    def noting(batches: list[pa.RecordBatch]) -> object:
        sizes.append(sum(batch.nbytes for batch in batches))
        return arrow_rows(batches)

    monkeypatch.setattr(logged_inserts, "arrow_rows", noting)
    with Database.open(tmp_path, shards=8, threads=1, memory_limit="64MB") as database:
        session = database.session()
        session.execute(
            "CREATE TABLE t SHARD BY HASH (k) AS SELECT range AS k, repeat('x', 100) FROM range(200000)"
        )
        assert rows(session, "SELECT count(*) FROM t") == [(200_000,)]
    assert max(sizes) <= 64_000_000 / 4 / 8 < sum(sizes) / 8
