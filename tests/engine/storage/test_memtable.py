"""Logged rows that are not yet in DuckDB are visible to all readers, survive crashes and are never duplicated."""

from __future__ import annotations

import os
import shutil
import signal
import subprocess
import sys
import threading
from collections.abc import Iterator
from pathlib import Path
from typing import Any

import pytest

from duckraft.engine import crashpoints
from duckraft.engine.database import Database
from duckraft.engine.errors import Error, IntegrityError, OperationalError
from duckraft.engine.gateway.connections.write_sets import SessionWriteSets
from duckraft.engine.session import Session
from duckraft.engine.storage import store
from duckraft.engine.storage.row_cache import RowCache
from duckraft.engine.storage.row_reader import RowReader
from duckraft.engine.storage.write_set import TableWrites
from tests.support import zygote
from tests.support.pending_rows import has_pending_rows

TABLE = "CREATE TABLE t (id BIGINT PRIMARY KEY, v INTEGER) SHARD BY HASH (id) SHARDS 2"
INSERT = "INSERT INTO t VALUES (?, ?)"
ENOUGH = 32


@pytest.fixture
def database(tmp_path: Path) -> Iterator[Database]:
    with Database.open(tmp_path / "data", shards=2) as database:
        yield database


@pytest.fixture
def session(database: Database, rows_stay_pending: None) -> Session:
    session = database.session()
    session.execute(TABLE)
    for number in range(ENOUGH):
        session.execute(INSERT, [number, number])
    assert has_pending_rows(database)
    return session


def listed(first: int) -> str:
    """Return a VALUES list of eight rows that spans both shards."""
    return ", ".join(f"({first + at}, 1)" for at in range(8))


@pytest.mark.parametrize(
    ("sql", "rows"),
    [
        ("SELECT count(*), sum(v) FROM t", [(ENOUGH, sum(range(ENOUGH)))]),
        (f"SELECT v FROM t WHERE id = {ENOUGH - 1}", [(ENOUGH - 1,)]),
        (f"SELECT id FROM t WHERE v = {ENOUGH - 1}", [(ENOUGH - 1,)]),
        (f"SELECT id FROM t WHERE id = {ENOUGH - 1} FOR UPDATE", [(ENOUGH - 1,)]),
        (f"UPDATE t SET v = 0 WHERE id = {ENOUGH - 1} RETURNING id", [(ENOUGH - 1,)]),
        (f"DELETE FROM t WHERE v >= {ENOUGH - 2} RETURNING id", [(ENOUGH - 2,), (ENOUGH - 1,)]),
        ("SELECT a.id FROM t a JOIN t b ON a.id = b.v ORDER BY 1 DESC LIMIT 1", [(ENOUGH - 1,)]),
    ],
)
def test_reads_and_writes_see_unflushed_rows(
    database: Database, session: Session, sql: str, rows: list[tuple[int]]
) -> None:
    assert sorted(database.session().execute(sql).fetchall()) == rows


@pytest.mark.parametrize(
    "sql",
    ["FROM duckraft.transactions WHERE session LIKE 'duckraft.%'", "SET statement_timeout = '3s'"],
)
def test_monitoring_statements_do_not_flush(database: Database, session: Session, sql: str) -> None:
    database.session().execute(sql).close()
    assert has_pending_rows(database)


@pytest.mark.parametrize(
    "count",
    [
        "SELECT rows FROM duckraft.tables",
        "SELECT rows FROM duckraft./* all */tables",
        "SELECT count(*) FROM t, duckraft.version",
        "SELECT count(*) FROM query_table(chr(116)), duckraft.version",
    ],
)
def test_queries_that_also_read_system_tables_see_unflushed_rows(
    database: Database, session: Session, count: str
) -> None:
    assert database.session().execute(count).fetchall() == [(ENOUGH,)]


@pytest.mark.slow
def test_a_row_inserted_during_a_key_lookup_is_not_missed(
    database: Database, session: Session, monkeypatch: pytest.MonkeyPatch
) -> None:
    for number in range(500, 508):  # Writes in DuckDB clear the row cache.
        session.execute("INSERT INTO t SELECT ?, 1 RETURNING id", [number])
    read = RowReader.read
    other = database.session()
    beside = threading.Thread(target=other.execute, args=(f"INSERT INTO t VALUES {listed(1000)}",))

    def slowly(*arguments):
        found = read(*arguments)
        if beside.ident is None:
            beside.start()
            beside.join(0.2)  # It may have to wait for this.
        return found

    monkeypatch.setattr(RowReader, "read", slowly)
    session.execute("BEGIN")
    session.execute(f"INSERT INTO t VALUES {listed(900)}")
    session.execute("ROLLBACK")
    beside.join()
    for number in range(1000, 1008):
        with pytest.raises(IntegrityError):
            session.execute(f"INSERT INTO t VALUES ({number}, 1), ({number + 1000}, 1)")


def test_a_plan_with_pruned_shards_sees_later_inserts(database: Database, session: Session) -> None:
    other = database.session()
    asked = "SELECT count(*) FROM t WHERE v = 800"
    assert other.execute(asked).fetchall() == [(0,)]
    for number in range(1000, 1000 + ENOUGH):
        session.execute(INSERT, [number, 800])
    assert has_pending_rows(database)
    assert other.execute(asked).fetchall() == [(ENOUGH,)]


def test_a_transaction_sees_what_was_committed_between_its_statements(
    database: Database, session: Session
) -> None:
    other = database.session()
    other.execute("BEGIN")
    other.execute("INSERT INTO t VALUES (-1, 0), (-2, 0)")
    for number in range(1000, 1000 + ENOUGH):
        session.execute(INSERT, [number, 7])
    assert other.execute("SELECT count(*) FROM t WHERE v = 7").fetchall() == [(ENOUGH + 1,)]
    other.execute("COMMIT")


@pytest.mark.slow
def test_a_duplicate_key_is_detected_for_every_form_of_insert(database: Database, session: Session) -> None:
    other = "INSERT INTO t (v, id) VALUES (?, ?)"
    for number in range(1000, 1000 + 2 * ENOUGH):
        session.execute(INSERT if number % 2 else other, [number] * 2)
    assert has_pending_rows(database)
    for text in (INSERT, other):
        for number in (1000, 1001, 1000 + 2 * ENOUGH - 2, 1000 + 2 * ENOUGH - 1):
            with pytest.raises(IntegrityError):
                session.execute(text, [number] * 2)
    assert session.execute("SELECT count(*) FROM t").fetchall() == [(3 * ENOUGH,)]


@pytest.mark.slow
def test_keys_below_the_maximum_can_be_inserted_only_once(database: Database, session: Session) -> None:
    session.execute("INSERT INTO t SELECT i, 0 FROM range(1000, 3000, 2) r(i)")
    for number in range(3001, 1001, -2):
        session.execute(INSERT, [number, 1])
    for number in (1003, 2001, 2998, 2999, 3001):
        with pytest.raises(IntegrityError):
            session.execute(f"INSERT INTO t VALUES ({number}, 1), ({number + 5000}, 1), ({number + 5001}, 1)")
    assert session.execute("SELECT count(*) FROM t WHERE id >= 1000").fetchall() == [(2000,)]


def test_a_duplicate_key_is_detected_despite_concurrent_writes_to_the_shard(
    database: Database, session: Session, monkeypatch: pytest.MonkeyPatch
) -> None:
    other, write = database.session(), SessionWriteSets.finish

    def interleaved(*arguments: Any) -> None:
        write(*arguments)
        monkeypatch.undo()
        other.execute(
            "UPDATE t SET v = 0 WHERE id IN (0, 1, 2, 3, 4, 5, 6, 7)"
        )  # All that was known of keys is forgotten,
        other.execute(f"INSERT INTO t VALUES {listed(2000)}")  # and read again.

    monkeypatch.setattr(SessionWriteSets, "finish", interleaved)
    session.execute(f"INSERT INTO t VALUES {listed(1000)}")
    with pytest.raises(IntegrityError):
        other.execute(f"INSERT INTO t VALUES {listed(1000)}")
    assert session.execute("SELECT count(*) FROM t").fetchall() == [(ENOUGH + 16,)]


def test_rows_survive_a_crash_once(database: Database, session: Session, tmp_path: Path) -> None:
    shutil.copytree(tmp_path / "data", tmp_path / "copy")  # What a crash would leave.
    with Database.open(tmp_path / "copy") as found:
        assert found.session().execute("SELECT count(*) FROM t").fetchall() == [(ENOUGH,)]
    assert session.execute("SELECT count(*) FROM t").fetchall() == [(ENOUGH,)]
    shutil.copytree(tmp_path / "data", tmp_path / "later")
    with Database.open(tmp_path / "later") as found:
        assert found.session().execute("SELECT count(*) FROM t").fetchall() == [(ENOUGH,)]


@pytest.mark.slow
def test_acknowledged_rows_survive_a_kill(tmp_path: Path) -> None:
    child = f"""
from duckraft.engine.database import Database
session = Database.open({str(tmp_path / "data")!r}, shards=2).session()
session.execute({TABLE!r})
for number in range(100_000):
    session.execute({INSERT!r}, [number, number])
    print(number, flush=True)
"""
    with zygote.Popen([sys.executable, "-c", child], stdout=subprocess.PIPE, text=True) as process:
        assert process.stdout is not None
        told = [int(process.stdout.readline()) for _ in range(500)]
        process.send_signal(signal.SIGKILL)
        told += [int(line) for line in process.stdout.read().split("\n")[:-1]]
    with Database.open(tmp_path / "data") as database:
        ((count, last),) = database.session().execute("SELECT count(*), max(id) FROM t").fetchall()
    assert last + 1 == count
    assert told[-1] <= last <= told[-1] + 1


@pytest.mark.slow
@pytest.mark.parametrize(
    "armed",
    [
        "decision-appended:5",
        "decision-synced:5",
        "decision-applied:5",
        "acknowledged:5",
    ],
)
def test_a_multi_row_insert_is_atomic_across_a_kill(tmp_path: Path, armed: str) -> None:
    child = f"""
from duckraft.engine.database import Database
session = Database.open({str(tmp_path / "data")!r}).session()
for number in range(1, 100):
    session.execute("INSERT INTO t VALUES " + ", ".join(f"({{number * 10 + at}}, {{number}})" for at in range(10)))
    print(number, flush=True)
"""
    with Database.open(tmp_path / "data", shards=3) as database:
        database.session().execute(TABLE.replace("SHARDS 2", "SHARDS 3"))
        database.session().execute("INSERT INTO t SELECT i, 0 FROM range(10) r(i)")
    environment = {**os.environ, crashpoints.VARIABLE: armed, "PYTHONPATH": os.pathsep.join(sys.path)}
    ended = zygote.run(
        [sys.executable, "-c", child], env=environment, capture_output=True, text=True, check=False
    )
    assert (ended.returncode, ended.stderr) == (-signal.SIGKILL, "")
    told = len(ended.stdout.splitlines())
    for _ in range(2):
        with Database.open(tmp_path / "data") as database:
            found = database.session().execute("SELECT v, count(*) FROM t GROUP BY v ORDER BY v").fetchall()
        assert found in ([(number, 10) for number in range(told + more + 1)] for more in (0, 1))


@pytest.mark.slow
def test_logs_stay_bounded_with_multi_shard_commits(
    database: Database, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(store, "CHECKPOINT_BYTES", 10_000)
    session = database.session()
    session.execute(TABLE)
    for start in range(0, 10_000, 100):
        session.execute(f"INSERT INTO t VALUES {', '.join(f'({start + at}, 0)' for at in range(100))}")
    sizes = [one.log.size_bytes for one in database.gateway.transactions.stores.values() if one.log]
    assert max(sizes) < 20_000
    assert session.execute("SELECT count(*) FROM t").fetchall() == [(10_000,)]


@pytest.mark.slow
def test_logs_stay_bounded_with_single_shard_inserts(
    database: Database, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(store, "CHECKPOINT_BYTES", 10_000)
    session = database.session()
    session.execute("CREATE TABLE t (k INTEGER, v INTEGER) SHARD BY HASH (k) SHARDS 2")
    for _ in range(100):
        session.execute(f"INSERT INTO t VALUES {', '.join(['(1, 0)'] * 100)}")
    sizes = [one.log.size_bytes for one in database.gateway.transactions.stores.values() if one.log]
    assert max(sizes) < 20_000


@pytest.mark.slow
def test_multi_row_inserts_become_visible_atomically(database: Database) -> None:
    database.session().execute(TABLE)
    database.session().execute("INSERT INTO t VALUES (0, 0), (1, 0), (2, 0), (3, 0)")
    is_over = threading.Event()

    def write(start: int) -> None:
        session = database.session()
        for number in range(start, start + 400, 4):
            session.execute(f"INSERT INTO t VALUES {', '.join(f'({number + at}, 1)' for at in range(4))}")

    def change() -> None:
        session = database.session()
        while not is_over.is_set():
            session.execute("BEGIN")
            session.execute("UPDATE t SET v = v + 1 WHERE id IN (0, 1, 2, 3)")
            session.execute("COMMIT")

    writers = [threading.Thread(target=write, args=(1000 * place,)) for place in range(1, 4)]
    changer = threading.Thread(target=change)
    for thread in (*writers, changer):
        thread.start()
    reader = database.session()
    while any(writer.is_alive() for writer in writers):
        ((count, kinds),) = reader.execute(
            "SELECT count(*), count(DISTINCT v) FILTER (id < 4) FROM t"
        ).fetchall()
        assert (count % 4, kinds) == (0, 1)
    is_over.set()
    changer.join()
    assert reader.execute("SELECT count(*) FROM t").fetchall() == [(1204,)]


def test_a_flush_that_fails_loses_nothing(
    database: Database, session: Session, monkeypatch: pytest.MonkeyPatch
) -> None:
    def no_room(*_: object) -> None:
        raise OperationalError("no room", sqlstate="53200")

    with monkeypatch.context() as patched:
        patched.setattr(TableWrites, "batched", no_room)
        with pytest.raises(Error, match=r"could not make committed rows visible on .*: no room") as raised:
            session.execute("SELECT count(rowid) FROM t")
        assert raised.value.sqlstate == "53200"
        with pytest.raises(Error, match="no room"):
            session.execute("DELETE FROM t WHERE v = 1")
        assert session.execute("SELECT count(*) FROM t").fetchall() == [(ENOUGH,)]
    assert session.execute("SELECT count(rowid) FROM t").fetchall() == [(ENOUGH,)]


def test_a_flush_interrupted_after_its_commit_duplicates_no_rows(
    database: Database, session: Session, monkeypatch: pytest.MonkeyPatch
) -> None:
    def interrupted(*_: object) -> None:
        raise KeyboardInterrupt

    with monkeypatch.context() as patched:
        patched.setattr(RowCache, "_follow", interrupted)
        with pytest.raises(KeyboardInterrupt):
            database.gateway.transactions.flush_memtables()
    for counted in ("*", "rowid"):
        assert session.execute(f"SELECT count({counted}) FROM t").fetchall() == [(ENOUGH,)]


@pytest.mark.slow
def test_readers_see_all_acknowledged_rows_of_concurrent_writers(database: Database) -> None:
    database.session().execute(TABLE)
    acknowledged = [0] * 6
    rounds = 150

    def write(place: int) -> None:
        session = database.session()
        for number in range(rounds):
            session.execute(INSERT, [number * len(acknowledged) + place, place])
            acknowledged[place] += 1

    writers = [threading.Thread(target=write, args=(place,)) for place in range(len(acknowledged))]
    for writer in writers:
        writer.start()
    reader = database.session()
    while any(writer.is_alive() for writer in writers):
        before = list(acknowledged)
        found = dict(reader.execute("SELECT v, count(*) FROM t GROUP BY v").fetchall())
        assert all(found.get(place, 0) >= count for place, count in enumerate(before))
        for writer in writers:
            writer.join(0.01)
    assert reader.execute("SELECT count(*), count(DISTINCT id) FROM t").fetchall() == [(6 * rounds,) * 2]
