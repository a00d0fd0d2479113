"""Shards can be created while statements run."""

from __future__ import annotations

from collections.abc import Iterator
from pathlib import Path

import pytest

from duckraft.engine.adapter import duck
from duckraft.engine.database import Database
from duckraft.engine.errors import OperationalError


@pytest.fixture(params=["files", "memory"])
def database(request: pytest.FixtureRequest, tmp_path: Path) -> Iterator[Database]:
    with Database.open(tmp_path / "db" if request.param == "files" else None, threads=1) as opened:
        with opened.session() as session:
            session.execute("CREATE TABLE t SHARDS 2 AS FROM range(10)")
        yield opened


def ensure(database: Database, *numbers: int) -> None:
    with database.gateway.write_lock:
        database.gateway.shard_files.ensure(numbers)


@pytest.mark.slow
def test_transactions_may_begin_at_each_step_and_stay_open(database: Database, monkeypatch) -> None:
    execute, readers = duck.execute, []

    def execute_and_read(connection, sql, *rest, **more):
        done = execute(connection, sql, *rest, **more)
        if "duckraft_s5" in sql and sql.startswith(("ATTACH", "CREATE")):
            readers.append(database.session())
            readers[-1].execute("BEGIN ISOLATION LEVEL REPEATABLE READ")
            assert readers[-1].execute("SELECT table_name FROM duckdb_tables()").fetchall() == [("t",)]
        return done

    monkeypatch.setattr(duck, "execute", execute_and_read)
    ensure(database, 4, 5)
    assert readers
    assert sorted(database.gateway.transactions.stores) == [-1, 0, 1, 4, 5]
    for count, reader in enumerate(readers, 1):
        reader.execute(f"INSERT INTO t VALUES ({count})")
        assert reader.execute("SELECT count(*) FROM t").fetchall() == [(11,)]
        reader.execute("COMMIT")
        reader.close()


def test_no_transaction_sees_a_rolled_back_shard(database: Database, monkeypatch) -> None:
    stores, found = database.gateway.transactions.stores, []

    def refuse(_catalog: object) -> None:
        found.extend(stores)
        raise OperationalError("the disk is full")

    with monkeypatch.context() as patch:
        patch.setattr(database.gateway.catalogs, "publish", refuse)
        with pytest.raises(OperationalError, match="full"):
            ensure(database, 2)
    assert found == list(stores) == [-1, 0, 1]
    ensure(database, 2)
    assert 2 in stores
