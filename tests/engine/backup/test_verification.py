"""VERIFY BACKUP passes a healthy archive, and detects corruption and differences."""

from __future__ import annotations

import threading
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

import pytest

from duckraft.engine.adapter import duck
from duckraft.engine.gateway.shards.names import shard_table
from tests.engine.backup.command_support import Archived, archived_in, error_of


@pytest.fixture
def db(tmp_path: Path) -> Iterator[Archived]:
    with archived_in(tmp_path) as made:
        made.run(
            "CREATE TABLE t (k INTEGER PRIMARY KEY, v INTEGER)",
            "INSERT INTO t SELECT range, 0 FROM range(100)",
        )
        yield made


@pytest.mark.slow
def test_rows_are_compared_at_one_commit_under_concurrent_writes(db: Archived) -> None:
    ends = threading.Event()

    def write(sql: str, first: int) -> int:
        with db.database.session() as session:
            done = 0
            while not ends.wait(0.001):
                session.execute(sql, [first + done])
                done += 1
            return done

    with ThreadPoolExecutor() as pool:
        writers = [
            pool.submit(write, "INSERT INTO t VALUES (?, 0)", 100),
            pool.submit(write, "UPDATE t SET v = ? WHERE k < 10", 0),
        ]
        try:
            found = [db.database.backups.verify() for _ in range(2)]
        finally:
            ends.set()
    assert all(writer.result() for writer in writers)
    assert [(one.result, one.tables) for one in found] == [("same", 1)] * 2
    assert 100 <= found[0].rows < found[1].rows


@pytest.mark.slow
def test_uncommitted_ddl_is_not_a_difference(db: Archived) -> None:
    with db.database.session() as other:
        for sql in ("BEGIN", "CREATE TABLE u AS SELECT 1 AS k", "ALTER TABLE t DROP COLUMN v"):
            other.execute(sql)
        assert db.database.backups.verify().result == "same"


def test_a_row_missing_from_the_wal_is_a_difference(db: Archived) -> None:
    table = db.database.catalog.table("main", "t")
    with db.database.gateway.flushed_connection() as connection:
        duck.execute(connection, f"UPDATE {shard_table(table, 1)} SET v = 1")
    error = error_of(db.session, "VERIFY BACKUP")
    assert error.sqlstate == "XX001"
    assert error.detail.startswith("main.t on shard 1: ")
    assert error.detail.endswith(" rows with different values")


@pytest.mark.slow
@pytest.mark.parametrize("folder", ["blocks", "log"])
def test_a_damaged_or_missing_object_is_named(db: Archived, folder: str) -> None:
    if folder == "blocks":
        db.run("BACKUP")
    db.run("DELETE FROM t WHERE k < 50", "VERIFY BACKUP", "DELETE FROM t", "SHOW COMMITS")
    files = [path for path in db.location.glob(f"*/{folder}/*/*") if not path.name.startswith(".")]
    file = max(files, key=lambda path: path.stat().st_size)
    content = bytearray(file.read_bytes())
    content[len(content) // 2] ^= 1
    file.write_bytes(content)
    error = error_of(db.session, "VERIFY BACKUP")
    assert (error.sqlstate, file.name in error.message) == ("XX001", True)
    file.unlink()
    assert error_of(db.session, "VERIFY BACKUP").sqlstate == ("58P01" if folder == "blocks" else "XX001")
    assert error_of(db.session, "VERIFY BACKUP '../x'").sqlstate == "42704"


@pytest.mark.slow
def test_a_generated_column_that_fails_for_a_row_is_no_difference(tmp_path: Path) -> None:
    with archived_in(tmp_path) as db:
        db.run("CREATE TABLE t (s VARCHAR, n AS (CAST(s AS INTEGER)))", "INSERT INTO t VALUES ('1')")
        db.run("UPDATE t SET s = 'secret'")
        assert db.database.backups.verify().result == "same"
