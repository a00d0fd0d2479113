"""Single statements whose commit DuckDB gets late: what they did is what DuckDB alone would have made of them."""

from __future__ import annotations

import random
import shutil
import threading
import time
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path
from typing import Any

import duckdb
import pytest

from duckraft.engine.database import Database
from duckraft.engine.errors import Error, IntegrityError, OperationalError
from duckraft.engine.session import Session
from duckraft.engine.storage import duck
from duckraft.engine.transactions import group_commit, memtable
from duckraft.engine.transactions.group import run_behind
from duckraft.engine.transactions.memtable import CALM

TABLES = (
    "CREATE TABLE t (id BIGINT PRIMARY KEY, v INTEGER CHECK (v < 1000), s VARCHAR DEFAULT 'none')",
    "CREATE TABLE u (id BIGINT PRIMARY KEY, v INTEGER)",
)
ENOUGH = 4 * CALM
UPDATE = "UPDATE u SET v = v + 1 WHERE id = ?"


@pytest.fixture
def database(tmp_path: Path) -> Iterator[Database]:
    with Database.open(tmp_path / "data", shards=2) as database:
        yield database


@pytest.fixture
def session(database: Database) -> Session:
    session = database.session()
    for definition in TABLES:
        session.execute(f"{definition} SHARD BY HASH (id)")
    session.execute("INSERT INTO u SELECT range, 0 FROM range(100)")
    for _ in range(ENOUGH):
        session.execute(UPDATE, [1])
    assert waiting(database)
    return session


def waiting(database: Database) -> int:
    """How many commits DuckDB does not have."""
    return sum(len(store.memtable._entries) for store in database.gateway.transactions.stores.values())


def test_a_reader_sees_them(database: Database, session: Session) -> None:
    assert database.session().execute("SELECT v FROM u WHERE id = 1").fetchall() == [(ENOUGH,)]
    assert waiting(database) == 0


@pytest.mark.slow
def test_they_are_there_after_a_crash(database: Database, session: Session, tmp_path: Path) -> None:
    with Database.open(copied(tmp_path)) as again:
        assert again.session().execute("SELECT sum(v) FROM u").fetchall() == [(ENOUGH,)]


def copied(folder: Path) -> Path:
    """The files as a crash would leave them."""
    shutil.copytree(folder / "data", folder / "copy")
    return folder / "copy"


@pytest.mark.slow
def test_one_that_fails_costs_the_others_nothing(database: Database, session: Session) -> None:
    for key in range(ENOUGH):
        session.execute("INSERT INTO t (id, v) VALUES (?, ?)", [key, 1])
    assert waiting(database)
    with pytest.raises(IntegrityError):
        session.execute("INSERT INTO t (id, v) VALUES (?, ?)", [1, 1])
    with pytest.raises(IntegrityError):
        session.execute("UPDATE t SET v = ? WHERE id = 2", [1000])
    found = session.execute("SELECT id, v, s FROM t ORDER BY id").fetchall()
    assert found == [(key, 1, "none") for key in range(ENOUGH)]
    assert session.execute("SELECT v FROM u WHERE id = 1").fetchall() == [(ENOUGH,)]


@pytest.mark.slow
def test_a_key_that_was_deleted_can_come_again(session: Session) -> None:
    for value in range(CALM):
        assert session.execute("DELETE FROM u WHERE id = ?", [1]).rowcount == 1
        assert session.execute("INSERT INTO u VALUES (?, ?)", [1, value]).rowcount == 1
    assert session.execute("SELECT v FROM u WHERE id = 1").fetchall() == [(CALM - 1,)]


@pytest.mark.slow
def test_one_that_finds_no_row_leaves_the_next_all_rows(session: Session) -> None:
    for key in range(100, 102):
        session.execute("SELECT count(*) FROM u")
        for _ in range(ENOUGH):
            assert session.execute(UPDATE, [key]).rowcount == 0
        session.execute("INSERT INTO u SELECT ?, 0", [key])  # Not a single statement of a known shape.
    for _ in range(ENOUGH):
        assert session.execute(UPDATE, [101]).rowcount == 1


@pytest.mark.slow
def test_one_that_is_interrupted_while_it_runs_costs_the_others_nothing(
    session: Session, monkeypatch: pytest.MonkeyPatch
) -> None:
    def interrupted(*_: object) -> None:
        raise KeyboardInterrupt

    with monkeypatch.context() as patched:
        patched.setattr(group_commit, "run_behind", interrupted)
        with pytest.raises(KeyboardInterrupt):
            session.execute(UPDATE, [1])
    assert session.execute(UPDATE, [1]).rowcount == 1
    assert session.execute("SELECT v FROM u WHERE id = 1").fetchall() == [(ENOUGH + 1,)]


def test_one_that_is_interrupted_behind_its_log_lets_no_other_change_come(
    database: Database, session: Session, monkeypatch: pytest.MonkeyPatch
) -> None:
    def interrupted(*_: object) -> None:
        raise KeyboardInterrupt

    with monkeypatch.context() as patched:
        patched.setattr(database.gateway.transactions.gate, "committing", interrupted)
        with pytest.raises(KeyboardInterrupt):
            session.execute(UPDATE, [1])
    with pytest.raises(OperationalError, match="a commit was interrupted"):
        session.execute(UPDATE, [1])
    assert session.execute("SELECT v FROM u WHERE id = 1").fetchall() == [(ENOUGH + 1,)]


def test_a_reader_does_not_wait_for_a_slow_one(
    database: Database, session: Session, monkeypatch: pytest.MonkeyPatch
) -> None:
    begun = threading.Event()

    def slow(connection: duck.Connection, *_: object) -> None:
        begun.set()
        with pytest.raises(Error, match=r"(?i)interrupt"):
            duck.rows(connection, "SELECT sum(range) FROM range(10000000000)")

    monkeypatch.setattr(group_commit, "run_behind", slow)
    with ThreadPoolExecutor(1) as others:
        writing = others.submit(database.session().execute, UPDATE, [1])
        assert begun.wait(60)
        found = session.execute("SELECT v FROM u WHERE id = 1").fetchall()
        assert writing.result().rowcount == 1
    assert found in ([(ENOUGH,)], [(ENOUGH + 1,)])
    assert session.execute("SELECT v FROM u WHERE id = 1").fetchall() == [(ENOUGH + 1,)]


def test_a_reader_who_comes_while_one_runs_has_the_next_committed_at_once(
    database: Database, session: Session, monkeypatch: pytest.MonkeyPatch
) -> None:
    memtables = [store.memtable for store in database.gateway.transactions.stores.values()]
    with ThreadPoolExecutor(1) as others, monkeypatch.context() as patched:

        def read_meanwhile(connection: duck.Connection, *arguments: Any) -> object:
            others.submit(database.session().execute, "SELECT v FROM u WHERE id = 1")
            while not any(memtable._awaited for memtable in memtables):
                time.sleep(0.001)
            return run_behind(connection, *arguments)

        patched.setattr(group_commit, "run_behind", read_meanwhile)
        session.execute(UPDATE, [1])
    session.execute(UPDATE, [1])
    assert waiting(database) == 0


def test_nobody_sees_one_that_a_snapshot_still_keeps_waiting(database: Database, session: Session) -> None:
    """Or he could commit what follows from it on another shard, where the snapshot would show that alone."""
    memtables = [store.memtable for store in database.gateway.transactions.stores.values()]
    writer, reader = database.session(), database.session()
    known = waiting(database)
    with ThreadPoolExecutor(2) as others:
        with database.gateway.transactions.gate.snapshot(()):
            writing = others.submit(writer.execute, UPDATE, [1])
            while waiting(database) == known:
                time.sleep(0.001)
            reading = others.submit(reader.execute, "SELECT v FROM u WHERE id = 1")
            while not (reading.done() or any(memtable._awaited for memtable in memtables)):
                time.sleep(0.001)
            assert not reading.done()
            assert not writing.done()
        assert reading.result().fetchall() == [(ENOUGH + 1,)]


def test_slow_ones_do_not_wait_to_be_run_again(
    database: Database, session: Session, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(memtable, "_FLUSH_S", 0)
    session.execute(UPDATE, [1])
    assert waiting(database) == 0


def random_statement(draw: random.Random) -> tuple[str, list[Any]]:
    """One that names one row by its key."""
    key, value = draw.randrange(300), draw.randrange(1010)
    return draw.choice(
        [
            ("INSERT INTO t VALUES (?, ?, 'new')", [key, value]),
            ("INSERT INTO t (id, v) VALUES (?, ?)", [key, value]),
            ("INSERT INTO t (id, v) VALUES (?, ?) ON CONFLICT DO UPDATE SET v = EXCLUDED.v", [key, value]),
            ("INSERT INTO u VALUES (?, ?)", [key, value]),
            ("INSERT OR IGNORE INTO u VALUES (?, ?)", [key, value]),
            ("UPDATE t SET v = v + ?, s = s || '.' WHERE id = ?", [value // 8, key]),
            ("UPDATE u SET v = ? WHERE id = ? RETURNING v, id", [value, key]),
            ("DELETE FROM t WHERE id = ?", [key]),
            ("DELETE FROM u WHERE id = ? RETURNING *", [key]),
        ]
    )


@pytest.mark.slow
@pytest.mark.parametrize("seed", range(4))
def test_any_of_them_do_as_in_duckdb(seed: int, tmp_path: Path) -> None:
    draw = random.Random(seed)
    plain = duckdb.connect()
    database = Database.open(tmp_path / "data", shards=2)
    sessions = [database.session() for _ in range(2)]
    for definition in TABLES:
        plain.execute(definition)
        sessions[0].execute(f"{definition} SHARD BY HASH (id)")
    for _ in range(400):
        sql, parameters = random_statement(draw)
        try:
            expected: object = sorted(plain.execute(sql, parameters).fetchall())
        except duckdb.Error:
            expected = None
        try:
            result = draw.choice(sessions).execute(sql, parameters)
            found: object = sorted(result.fetchall()) if result.columns else [(result.rowcount,)]
        except Error:
            found = None
        assert found == expected, (sql, parameters)
        if draw.random() < 0.02:
            assert_same(plain, sessions[0])
        if draw.random() < 0.01:
            database.close()
            database = Database.open(tmp_path / "data")
            sessions = [database.session() for _ in range(2)]
    assert_same(plain, sessions[0])
    database.close()


def assert_same(plain: duckdb.DuckDBPyConnection, session: Session) -> None:
    for table in ("t", "u"):
        query = f"SELECT * FROM {table} ORDER BY id"
        assert session.execute(query).fetchall() == plain.execute(query).fetchall()
