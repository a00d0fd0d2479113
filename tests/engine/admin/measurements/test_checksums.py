"""Checksums cover a consistent snapshot of the whole database."""

from __future__ import annotations

import time
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

import pytest

from duckraft.engine.admin.measurements.checksums import ChecksumSnapshot, TablePart, decode, encode
from duckraft.engine.database import Database
from duckraft.engine.errors import QueryCanceledError
from duckraft.engine.session import Session
from tests.support.waiting import until


@pytest.fixture
def filled(session: Session) -> Session:
    session.execute("CREATE TABLE orders (id BIGINT PRIMARY KEY, total DOUBLE) SHARD BY HASH (id) SHARDS 3")
    session.execute("CREATE TABLE countries (code VARCHAR) REFERENCE")
    session.execute("INSERT INTO orders SELECT i, i / 7 FROM range(100) AS r(i)")
    session.execute("INSERT INTO countries VALUES ('de'), (NULL)")
    return session


def test_every_shard_of_every_table_has_a_checksum(database: Database, filled: Session) -> None:
    with ChecksumSnapshot(database.gateway) as moment:
        found = moment.checksums()
    assert sorted(found) == [
        TablePart("main", "countries", -1),
        *(TablePart("main", "orders", number) for number in range(3)),
    ]
    assert found[TablePart("main", "countries", -1)].rows == 2
    assert sum(found[TablePart("main", "orders", number)].rows for number in range(3)) == 100
    assert decode(encode(found)) == found


@pytest.mark.slow
def test_checksums_ignore_later_commits(database: Database, filled: Session) -> None:
    with ChecksumSnapshot(database.gateway) as before, ChecksumSnapshot(database.gateway) as same:
        filled.execute("UPDATE orders SET total = 0 WHERE id = 42")
        filled.execute("DROP TABLE countries")
        with ChecksumSnapshot(database.gateway) as after:
            assert before.checksums() == same.checksums() != after.checksums()


@pytest.mark.slow
def test_checksums_do_not_depend_on_how_rows_were_written(
    tmp_path: Path, database: Database, filled: Session
) -> None:
    with Database.open(tmp_path / "copy") as copy, copy.session() as session:
        session.execute("CREATE TABLE countries (code VARCHAR) REFERENCE")
        session.execute(
            "CREATE TABLE orders (id BIGINT PRIMARY KEY, total DOUBLE) SHARD BY HASH (id) SHARDS 3"
        )
        session.execute("INSERT INTO countries VALUES (NULL), ('de')")
        for begin in (50, 0):
            session.execute(f"INSERT INTO orders SELECT i, i / 7 FROM range({begin}, {begin + 50}) AS r(i)")
        session.execute("CHECKPOINT")
        with ChecksumSnapshot(database.gateway) as here, ChecksumSnapshot(copy.gateway) as there:
            assert here.checksums() == there.checksums()


def test_a_database_without_tables_has_no_checksums(database: Database) -> None:
    with ChecksumSnapshot(database.gateway) as moment:
        assert moment.checksums() == {}


@pytest.mark.slow
def test_uncommitted_writes_are_ignored(database: Database, filled: Session) -> None:
    with ChecksumSnapshot(database.gateway) as moment:
        committed = moment.checksums()
    filled.execute("BEGIN")
    filled.execute("DELETE FROM orders")
    with ChecksumSnapshot(database.gateway) as moment:
        assert moment.checksums() == committed


@pytest.mark.slow
def test_a_checksum_run_can_be_cancelled_before_and_during_its_work(
    database: Database, session: Session
) -> None:
    session.execute("CREATE TABLE t (v VARCHAR) SHARD BY EVENLY")
    session.execute("INSERT INTO t SELECT repeat('x', 1000) FROM range(300_000)")
    with ChecksumSnapshot(database.gateway) as moment:
        moment.cancel()
        with pytest.raises(QueryCanceledError):
            moment.checksums()

    def is_cancelled() -> bool:
        """Return whether the cancellation arrived before the run ended, as it does except on a very busy machine."""
        with ChecksumSnapshot(database.gateway) as moment, ThreadPoolExecutor(1) as pool:
            working = pool.submit(moment.checksums)
            while not working.running():
                time.sleep(0.001)
            moment.cancel()
            return isinstance(working.exception(), QueryCanceledError)

    until(is_cancelled)
