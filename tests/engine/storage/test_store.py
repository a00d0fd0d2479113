"""Point writes commit while DuckDB writes a checkpoint, and are neither lost by it nor hidden from readers."""

from __future__ import annotations

import shutil
import threading
from concurrent.futures import ThreadPoolExecutor
from contextlib import contextmanager

import pytest

from duckraft.engine.adapter import duck
from duckraft.engine.database import Database
from tests.support.waiting import until


@pytest.fixture
def database(tmp_path):
    with Database.open(tmp_path / "data", shards=1) as opened, opened.session() as session:
        session.execute("CREATE TABLE t (id INT PRIMARY KEY, v INT) SHARD BY HASH (id)")
        session.execute("INSERT INTO t SELECT range, 0 FROM range(10)")
        for key in range(3):  # DuckDB runs the first statements of each shape.
            session.execute(f"UPDATE t SET v = 0 WHERE id = {key}")
            session.execute(f"SELECT v FROM t WHERE id = {key}").fetchall()
        yield opened


@contextmanager
def checkpointing(database, monkeypatch):
    """Keep a checkpoint of the shard in progress during the block."""
    execute, begun, may_end = duck.execute, threading.Event(), threading.Event()

    def slowly(connection, sql, *arguments):
        result = execute(connection, sql, *arguments)
        if sql.startswith("CHECKPOINT"):
            begun.set()
            assert may_end.wait(60)
        return result

    monkeypatch.setattr(duck, "execute", slowly)
    with ThreadPoolExecutor(1) as pool:
        done = pool.submit(database.gateway.transactions.stores[0].checkpoint)
        try:
            until(begun.is_set)
            yield
        finally:
            may_end.set()
        assert done.result()


def rows(database, sql):
    with database.session() as session:
        return session.execute(sql).fetchall()


def test_a_commit_during_a_checkpoint_stays_in_the_wal(database, monkeypatch, tmp_path):
    wal = database.gateway.transactions.local_wal
    with checkpointing(database, monkeypatch):
        rows(database, "UPDATE t SET v = 5 WHERE id = 3")
        assert rows(database, "SELECT v FROM t WHERE id = 3") == [(5,)]
    assert wal.shards_retaining(wal.log.last_sequence) == [0]
    with Database.open(shutil.copytree(tmp_path / "data", tmp_path / "crashed")) as recovered:
        assert rows(recovered, "SELECT sum(v) FROM t") == [(5,)]


def test_a_snapshot_that_waits_for_the_checkpoint_holds_up_no_commit_or_query(database, monkeypatch):
    with ThreadPoolExecutor(1) as pool, database.session() as reader:
        with checkpointing(database, monkeypatch):
            assert rows(database, "SELECT sum(v) FROM t") == [(0,)]
            rows(database, "UPDATE t SET v = 1 WHERE id = 1")
            reader.execute("BEGIN ISOLATION LEVEL REPEATABLE READ").close()
            scan = pool.submit(lambda: reader.execute("SELECT sum(v) FROM t").fetchall())
            for _ in range(50):
                rows(database, "UPDATE t SET v = 1 WHERE id = 1")
            assert rows(database, "SELECT sum(v) FROM t") == [(1,)]
            assert not scan.done()
        assert scan.result() == [(1,)]


def test_other_writes_wait_for_the_checkpoint(database, monkeypatch):
    with ThreadPoolExecutor(1) as pool:
        with checkpointing(database, monkeypatch):
            update = pool.submit(rows, database, "UPDATE t SET v = 1 WHERE v = 0")
            until(lambda: bool(database.gateway.transactions.active))
            assert not update.done()
        update.result()
    assert rows(database, "SELECT sum(v) FROM t") == [(10,)]
