"""WAL replay is checked for a few seeds. `python -m tests.faults.replay` searches for longer."""

from __future__ import annotations

from contextlib import closing
from pathlib import Path

import pytest

from duckraft.engine.database import Database

from . import search
from .search import Tally, run_seed


@pytest.mark.slow
@pytest.mark.parametrize("seed", range(4))
def test_wal_replay_reproduces_the_same_rows(seed: int) -> None:
    tally = Tally()
    fault = run_seed(seed, 45, tally)
    assert fault is None, str(fault)
    assert (tally.checks["copies"], tally.checks["restores"]) == (3, 1)
    assert tally.changes > 20


@pytest.mark.slow
def test_killed_nodes_their_replicas_a_subscriber_and_a_restore_have_the_same_rows() -> None:
    tally = Tally()
    fault = run_seed(1, 20, tally, "replicas")
    assert fault is None, str(fault)
    assert all(tally.checks[what] for what in ("SIGKILLs", "catalog scans", "replica checks", "restores"))


def test_a_write_that_bypasses_the_wal_is_detected(tmp_path: Path) -> None:
    path = tmp_path / "original"
    database = Database.open(path, shards=2)
    database.session().execute("CREATE TABLE t (k INTEGER) SHARD BY HASH (k)").close()
    database.session().execute("INSERT INTO t SELECT range FROM range(100)").close()
    assert search.difference(database, path, tmp_path / "copy", Tally()) is None
    database.gateway.instance.execute(
        "DELETE FROM duckraft_s1.main.t WHERE k = (SELECT min(k) FROM duckraft_s1.main.t)"
    )
    found = search.difference(database, path, tmp_path / "copy", Tally())
    assert found is not None
    assert found.startswith("main.t on shard 1:")
    database.close()


@pytest.mark.slow
@pytest.mark.parametrize(
    "alteration",
    [
        "ADD COLUMN r DOUBLE DEFAULT random()",
        "ADD COLUMN IF NOT EXISTS made TIMESTAMPTZ DEFAULT now()",
        "ALTER v TYPE DOUBLE USING random()",
        "ALTER COLUMN v SET DATA TYPE UUID USING uuid()",
    ],
)
def test_wal_replay_preserves_randomly_generated_column_values(tmp_path: Path, alteration: str) -> None:
    path = tmp_path / "original"
    with closing(Database.open(path, shards=2)) as database:
        session = database.session()
        for sql in (
            "CREATE TABLE t (k INTEGER, v VARCHAR, PRIMARY KEY (k)) SHARD BY HASH (k)",
            "CREATE TABLE bare (k INTEGER, v VARCHAR) REFERENCE",
            "INSERT INTO t SELECT range, range % 3 FROM range(50)",
            "INSERT INTO bare SELECT 1, 2 FROM range(5)",
            f"ALTER TABLE t {alteration}",
            f"ALTER TABLE bare {alteration}",
        ):
            session.execute(sql).close()
        assert search.difference(database, path, tmp_path / "copy", Tally()) is None
