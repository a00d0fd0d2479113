"""Key maps survive a restart. One that is damaged or outdated is rebuilt, so that no duplicate key gets in."""

from __future__ import annotations

import os
import shutil
import signal
import sys
from datetime import UTC, datetime

import duckdb
import pytest

import duckraft
from duckraft.engine import crashpoints
from duckraft.engine.adapter import duck
from duckraft.engine.database import Database
from duckraft.engine.storage import key_map, store
from duckraft.engine.storage.compaction import service
from duckraft.engine.storage.saved_maps import MANIFEST_NAME
from tests.engine.gateway.support import error_of, rows
from tests.support import zygote

_ROWS, _SHARDS = 6000, 2
_TABLE = "CREATE TABLE t (id INT PRIMARY KEY, v INT) SHARD BY HASH (id)"
_LOAD = "INSERT INTO t SELECT i, 0 FROM range({}, {}) r(i)"
_CHILD = """
import sys
from duckraft.engine.database import Database
from duckraft.engine.storage import key_map
key_map.SMALL_ROWS, key_map.KEPT_ROWS = 1, 100
session = Database.open(sys.argv[1]).session()
for sql in sys.argv[2:]:
    session.execute(sql)
"""


@pytest.fixture(autouse=True)
def built(monkeypatch):
    """Save the maps of small tables, and return the tables whose maps are built from their first row."""
    monkeypatch.setattr(key_map, "SMALL_ROWS", 1)
    monkeypatch.setattr(key_map, "KEPT_ROWS", 100)
    monkeypatch.setattr(service, "PERIOD_S", 3600)
    tables, hashed_rows = [], key_map.hashed_rows

    def recorded(connection, table, key, start, end=None):
        tables.extend([table] if start == 0 and end is None else [])
        return hashed_rows(connection, table, key, start, end)

    monkeypatch.setattr(key_map, "hashed_rows", recorded)
    return tables


@pytest.fixture
def saved(tmp_path, built):
    """Return a closed database whose maps are saved."""
    with Database.open(tmp_path / "saved", shards=_SHARDS) as database:
        run(database, _TABLE, _LOAD.format(0, _ROWS))
        check_keys(database)
    assert len(list((tmp_path / "saved").glob(f"key_maps/*/{MANIFEST_NAME}"))) == _SHARDS
    built.clear()
    return tmp_path / "saved"


def run(database, *statements):
    with database.session() as session:
        for sql in statements:
            session.execute(sql)


def check_keys(database):
    """Check that a sample of the stored keys is refused, which puts the maps in use, and then verify those."""
    with database.session() as session:
        keys = [key for (key,) in rows(session, "SELECT id FROM t ORDER BY id")]
        for key in keys[:: len(keys) // 12]:
            assert error_of(session, f"INSERT INTO t VALUES ({key}, 9)").sqlstate == "23505"
        assert {row[4] for row in rows(session, "CHECK TABLE t")} == {"ok"}


def reopen_and_check(path):
    with Database.open(path) as database:
        check_keys(database)


def crashed(path, *statements):
    """Run statements, and return a copy of the files as a crash would leave them."""
    with Database.open(path) as database:
        run(database, *statements)
        return shutil.copytree(path, path.with_name("crashed"))


def first_run(path):
    return max(path.glob("key_maps/0000/*.run"), key=lambda file: file.stat().st_size)


def flip_a_bit(file):
    data = bytearray(file.read_bytes())
    data[len(data) // 2] ^= 1
    file.write_bytes(data)


def swap_shards(path):
    first, second, spare = (path / "key_maps" / name for name in ("0000", "0001", "spare"))
    for source, target in ((first, spare), (second, first), (spare, second)):
        source.rename(target)


def test_restarts_use_the_saved_maps_also_if_nothing_has_changed_in_between(saved, built):
    with Database.open(saved):
        pass
    reopen_and_check(saved)
    with Database.open(saved) as database:
        run(database, _LOAD.format(_ROWS, _ROWS + 500))
    reopen_and_check(saved)
    assert built == []


@pytest.mark.slow_except(1)
@pytest.mark.parametrize(
    ("statements", "is_rebuilt"),
    [
        (["UPDATE t SET id = -id - 1 WHERE id % 7 = 0", "DELETE FROM t WHERE id % 5 = 0"], False),
        (["DELETE FROM t WHERE id % 2 = 0", "VACUUM t", _LOAD.format(-900, 0)], False),
        (["DELETE FROM t", "CHECKPOINT", _LOAD.format(-_ROWS, 0)], None),
        (["DROP TABLE t", _TABLE, _LOAD.format(-_ROWS, 0)], True),
        (["ALTER TABLE t RENAME TO u", _TABLE, _LOAD.format(-_ROWS, 0)], True),
    ],
    ids=["changed keys", "moved rows", "reused rowids", "dropped", "renamed"],
)
def test_maps_follow_what_a_crash_interrupts(saved, built, statements, is_rebuilt):
    copy = crashed(saved, *statements)
    built.clear()
    reopen_and_check(copy)
    assert is_rebuilt in (None, bool(built))
    reopen_and_check(saved)


@pytest.mark.slow_except(1)
@pytest.mark.parametrize(
    ("damage", "rebuilt"),
    [
        pytest.param(lambda path: flip_a_bit(first_run(path)), 1, id="flipped bit"),
        pytest.param(lambda path: os.truncate(first_run(path), 800), 1, id="truncated run"),
        pytest.param(lambda path: first_run(path).unlink(), 1, id="missing run"),
        pytest.param(lambda path: flip_a_bit(path / "key_maps/0000" / MANIFEST_NAME), 1, id="manifest"),
        pytest.param(lambda path: os.truncate(path / "key_maps/0000" / MANIFEST_NAME, 0), 1, id="empty"),
        pytest.param(swap_shards, _SHARDS, id="swapped"),
        pytest.param(lambda path: shutil.rmtree(path / "key_maps"), _SHARDS, id="deleted"),
    ],
)
def test_a_damaged_map_is_rebuilt_and_saved_again(saved, built, damage, rebuilt):
    damage(saved)
    reopen_and_check(saved)
    assert len(built) == rebuilt
    reopen_and_check(saved)
    assert len(built) == rebuilt


def test_the_maps_of_an_earlier_checkpoint_are_ignored(saved, built, tmp_path):
    earlier = shutil.copytree(saved / "key_maps", tmp_path / "earlier")
    with Database.open(saved) as database:
        run(database, "DELETE FROM t", "CHECKPOINT", _LOAD.format(-_ROWS, 0))
    shutil.rmtree(saved / "key_maps", ignore_errors=True)
    earlier.rename(saved / "key_maps")
    built.clear()
    reopen_and_check(saved)
    assert len(built) == _SHARDS


@pytest.mark.slow
def test_maps_are_ignored_after_a_checkpoint_of_a_release_that_does_not_know_them(saved, built):
    with duckdb.connect(saved / "shards/0000.duckdb", read_only=True) as shard:
        assert shard.execute("SELECT count(*) FROM duckraft.applied WHERE sequence < 0").fetchall() == [(1,)]
    with pytest.MonkeyPatch.context() as patch:
        patch.setattr(store.ShardStore, "keep_key_maps", lambda *_: None)
        with Database.open(saved) as database:
            run(database, "DELETE FROM t", "CHECKPOINT", _LOAD.format(-_ROWS, 0))
    built.clear()
    reopen_and_check(saved)
    assert len(built) == _SHARDS


@pytest.mark.slow
def test_maps_are_ignored_by_another_version_of_duckdb(saved, built, monkeypatch):
    monkeypatch.setattr(duck, "VERSION", "99.0.0")
    reopen_and_check(saved)
    assert len(built) == _SHARDS


@pytest.mark.slow
@pytest.mark.parametrize("point", ["key-runs-written", "key-manifest-written"])
@pytest.mark.parametrize("nth", [1, 2])
def test_a_kill_while_maps_are_saved_lets_no_duplicate_in(saved, point, nth):
    work = ["UPDATE t SET id = -id - 1 WHERE id % 3 = 0", _LOAD.format(_ROWS, 2 * _ROWS), "CHECKPOINT"]
    environment = {crashpoints.VARIABLE: f"{point}:{nth}", "PYTHONPATH": os.pathsep.join(sys.path)}
    ended = zygote.run([sys.executable, "-c", _CHILD, str(saved), *work], env=os.environ | environment)
    assert ended.returncode == -signal.SIGKILL
    with Database.open(saved) as database:
        check_keys(database)
        assert rows(database.session(), "SELECT count(*), count(DISTINCT id) FROM t") == [(2 * _ROWS,) * 2]


@pytest.mark.slow
def test_a_restore_lets_no_duplicate_in_even_beside_the_maps_of_its_source(saved, tmp_path):
    archive, restored = tmp_path / "archive", tmp_path / "restored"
    with Database.open(saved) as database:
        run(database, f"SET GLOBAL archive = '{archive}'", "BACKUP")
        run(
            database, "UPDATE t SET id = -id - 1 WHERE id % 3 = 0", "VACUUM t", _LOAD.format(_ROWS, 2 * _ROWS)
        )
        before = datetime.now(UTC)
        run(database, "DROP TABLE t", f"RESTORE TABLE t AS OF '{before}'")
        check_keys(database)
    duckraft.restore(archive, restored, to=before)
    mixed = shutil.copytree(restored, tmp_path / "mixed", ignore=shutil.ignore_patterns("key_maps"))
    shutil.copytree(saved / "key_maps", mixed / "key_maps")
    for path in (saved, restored, mixed):
        with Database.open(path) as database:
            check_keys(database)
            assert rows(database.session(), "SELECT count(*), count(DISTINCT id) FROM t") == [
                (2 * _ROWS,) * 2
            ]


def test_a_bulk_load_ends_with_a_checkpoint_and_saved_maps(tmp_path, built, monkeypatch):
    monkeypatch.setattr(store, "LOAD_BYTES", 1000)
    monkeypatch.setattr("duckraft.engine.transactions.writer.LARGE_BYTES", 1000)
    with Database.open(tmp_path / "loaded", shards=_SHARDS) as database:
        run(database, _TABLE)
    copy = crashed(tmp_path / "loaded", _LOAD.format(0, 200_000))
    built.clear()
    with Database.open(copy) as database:
        assert error_of(database.session(), "INSERT INTO t VALUES (7, 0)").sqlstate == "23505"
        assert {one.key_maps.commits for one in database.gateway.transactions.stores.values()} == {0}
    assert built == []


@pytest.mark.parametrize(("deleted_below", "is_vacuumed"), [(70_000, False), (130_000, True)])
def test_closing_moves_no_rows_under_a_saved_map(tmp_path, built, deleted_below, is_vacuumed):
    with Database.open(tmp_path, shards=1) as database:
        run(database, _TABLE, _LOAD.format(0, 160_000), "INSERT INTO t VALUES (5, 0) ON CONFLICT DO NOTHING")
        run(database, f"DELETE FROM t WHERE id % 2 = 0 AND id < {deleted_below}")
        before = rows(database.session(), "SELECT sum(rowid) FROM t")
    built.clear()
    with Database.open(tmp_path) as database, database.session() as session:
        assert error_of(session, "INSERT INTO t VALUES (40001, 0)").sqlstate == "23505"
        assert bool(built) == is_vacuumed
        assert (rows(session, "SELECT sum(rowid) FROM t") != before) == is_vacuumed


@pytest.mark.slow
def test_a_database_with_saved_maps_that_is_only_opened_briefly_collects_few_row_groups(saved):
    for key in range(20):
        with Database.open(saved) as database:
            run(database, _LOAD.format(-20 * (key + 1), -20 * key))
    with duckdb.connect(saved / "shards/0000.duckdb", read_only=True) as shard:
        assert shard.execute("SELECT max(row_group_id) FROM pragma_storage_info('t')").fetchone()[0] < 16
    reopen_and_check(saved)


def test_the_background_builds_a_missing_map(saved, built):
    shutil.rmtree(saved / "key_maps")
    with Database.open(saved) as database:
        assert database.gateway.compactor._visit(0)
        assert len(built) == 1


def test_the_maps_of_a_dropped_table_are_deleted(saved):
    with Database.open(saved) as database:
        run(database, "DROP TABLE t")
    assert list(saved.glob("key_maps/*/*")) == []
