"""Connections in one process share a database."""

from __future__ import annotations

import gc
import shutil
import subprocess
import sys
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

import pytest

import duckraft
from duckraft.engine.database import Database
from duckraft.engine.errors import DirectoryInUseError

pytestmark = pytest.mark.slow


def is_open(path: Path) -> bool:
    duckraft.connect(":memory:tidying").close()  # Connecting waits for what gives garbage back.
    try:
        Database.open(path).close()
    except DirectoryInUseError:
        return True
    return False


def test_a_directory_is_one_database_until_its_last_connection_is_closed(tmp_path: Path) -> None:
    first = duckraft.connect(tmp_path / "shop")
    (tmp_path / "link").symlink_to(tmp_path / "shop")
    second = duckraft.connect(database=str(tmp_path / "link"))
    first.execute("CREATE TABLE t AS SELECT 1 AS n")
    first.close()
    first.close()
    assert second.execute("FROM t").fetchall() == [(1,)]
    assert is_open(tmp_path / "shop")
    second.close()
    assert not is_open(tmp_path / "shop")


def test_a_named_in_memory_database_ends_with_its_last_connection() -> None:
    with duckraft.connect(":memory:a") as one, duckraft.connect(":memory:a") as two:
        one.execute("CREATE TABLE t AS SELECT 1")
        assert len(two.table("t")) == 1
        with duckraft.connect(":memory:b") as other, pytest.raises(duckraft.CatalogException):
            other.table("t")
    with duckraft.connect(":memory:a") as again, pytest.raises(duckraft.CatalogException):
        again.table("t")


@pytest.mark.not_slow
def test_options_that_conflict_are_refused(tmp_path: Path) -> None:
    with duckraft.connect(tmp_path, threads=1, shards=2):
        duckraft.connect(tmp_path, config={"threads": "1"}, shards=2).close()
        for options in ({"threads": 2}, {"shards": 3}, {"config": {"max_memory": "1GB"}}):
            with pytest.raises(duckraft.ConnectionException, match="already open in this process with"):
                duckraft.connect(tmp_path, **options)
        with pytest.raises(duckraft.Error, match="no_such_setting"):
            duckraft.connect(tmp_path, config={"no_such_setting": 1})
    assert not is_open(tmp_path)


def test_threads_connect_and_close_at_once(tmp_path: Path) -> None:
    def visit(number: int) -> None:
        with duckraft.connect(tmp_path) as connection:
            connection.execute("INSERT INTO t VALUES (?)", [number])

    with duckraft.connect(tmp_path, shards=1) as connection:
        connection.execute("CREATE TABLE t (n INTEGER)")
    with ThreadPoolExecutor(4) as pool:
        list(pool.map(visit, range(12)))
    assert not is_open(tmp_path)
    with duckraft.connect(tmp_path, read_only=True) as connection:
        assert len(connection.table("t")) == 12


def test_a_garbage_collected_connection_releases_its_transaction_and_database(tmp_path: Path) -> None:
    kept = duckraft.connect(tmp_path, shards=1)
    kept.execute("CREATE TABLE t (k INTEGER PRIMARY KEY)")
    duckraft.connect(tmp_path).execute("BEGIN; INSERT INTO t VALUES (1)")
    gc.collect()
    assert kept.execute("INSERT INTO t VALUES (1)").rowcount == 1
    del kept
    gc.collect()
    assert not is_open(tmp_path)


def test_readers_and_database_handles_outlive_their_connection(tmp_path: Path) -> None:
    reader = duckraft.connect(tmp_path).execute("FROM range(300_000)").fetch_record_batch()
    gc.collect()
    assert is_open(tmp_path)
    assert reader.read_all().num_rows == 300_000
    del reader
    database = duckraft.connect(tmp_path).database
    gc.collect()
    assert is_open(tmp_path)
    database.close()
    with duckraft.connect(tmp_path) as again:
        assert again.execute("SELECT 1").fetchall() == [(1,)]


@pytest.mark.not_slow
def test_a_removed_directory_is_recreated(tmp_path: Path) -> None:
    with duckraft.connect(tmp_path / "db", shards=1) as old:
        shutil.rmtree(tmp_path / "db")
        with duckraft.connect(tmp_path / "db", shards=2) as new:
            assert new.database is not old.database


@pytest.mark.not_slow
def test_read_only_mode_does_not_create_a_database(tmp_path: Path) -> None:
    with pytest.raises(duckraft.IOException, match="read-only: the database does not exist"):
        duckraft.connect(tmp_path / "typo", config={"access_mode": "READ_ONLY"})
    assert list(tmp_path.iterdir()) == []


def test_a_program_may_exit_while_a_collected_connection_is_closing(tmp_path: Path) -> None:
    program = (
        "import duckraft, sys; kept = duckraft.connect(':memory:x'); duckraft.sql('SELECT 1').fetchall();"
        "duckraft.connect(sys.argv[1]).execute('CREATE TABLE t AS SELECT 7')"
    )
    root = Path(duckraft.__file__).parent.parent
    ended = subprocess.run(
        [sys.executable, "-c", program, tmp_path], cwd=root, capture_output=True, timeout=120
    )
    assert (ended.returncode, ended.stderr) == (0, b"")
    with duckraft.connect(tmp_path) as connection:
        assert connection.table("t").fetchall() == [(7,)]
