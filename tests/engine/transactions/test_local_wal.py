"""An embedded database retains WAL records only while they are needed."""

from __future__ import annotations

import shutil
from collections.abc import Iterator
from pathlib import Path

import pytest

from duckraft.engine.database import Database
from duckraft.engine.storage import store
from duckraft.engine.transactions import writer
from tests.engine.damage import create_database, values, values_in, wal_of


@pytest.fixture
def database(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Iterator[Database]:
    monkeypatch.setattr(store, "CHECKPOINT_ENTRIES", 10)
    monkeypatch.setattr(writer, "LARGE_BYTES", 100)
    create_database(tmp_path / "db")
    with Database.open(tmp_path / "db", threads=1) as database:
        wal_of(database)._segment_bytes = 1
        yield database


def after_crash(folder: Path) -> dict[int, int]:
    return values_in(shutil.copytree(folder / "db", folder / "crashed"))


def test_a_commit_is_retained_until_all_its_shards_are_checkpointed(
    database: Database, tmp_path: Path
) -> None:
    stores = database.gateway.transactions.stores
    database.session().execute("UPDATE t SET v = v + 1")
    assert stores[0].checkpoint()
    assert set(after_crash(tmp_path).values()) == {1}
    assert stores[1].checkpoint()
    assert not list(wal_of(database))


def test_an_idle_shard_does_not_retain_the_wal(database: Database, tmp_path: Path) -> None:
    session = database.session()
    session.execute("UPDATE t SET v = 1 WHERE k = 101")
    for _ in range(25):
        session.execute("UPDATE t SET v = v + 1 WHERE k = 1")
    assert len(list(wal_of(database))) < 10
    assert after_crash(tmp_path) == {1: 25, 2: 0, 101: 1, 102: 0}


@pytest.mark.parametrize("end", ["COMMIT", "ROLLBACK"])
def test_a_load_is_retained_until_it_has_ended(database: Database, tmp_path: Path, end: str) -> None:
    session, other = database.session(), database.session()
    session.execute("SET fast_path = off")
    session.execute("BEGIN")
    session.execute("INSERT INTO t SELECT range, 1 FROM range(200, 300)")
    other.execute("CHECKPOINT")
    assert list(wal_of(database))
    session.execute(end)
    assert database.gateway.transactions.stores[0].checkpoint()
    assert bool(list(wal_of(database))) == (end == "COMMIT")
    assert after_crash(tmp_path) == values(session)
