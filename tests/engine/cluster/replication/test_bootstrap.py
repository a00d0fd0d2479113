"""A cluster can be bootstrapped from a copy of an embedded database."""

from __future__ import annotations

import errno
import shutil
from pathlib import Path

import pytest

import duckraft
from duckraft.engine.cluster.replication.base_backup import bootstrap_empty
from duckraft.engine.cluster.replication.bootstrap import bootstrap_from
from duckraft.engine.errors import DirectoryInUseError, OperationalError

from .in_process import Members


def contents(path: Path) -> dict[Path, bytes]:
    return {one: one.read_bytes() for one in path.rglob("*") if one.is_file() and one.name != "LOCK"}


@pytest.fixture
def source(tmp_path: Path) -> Path:
    """Provide a crashed database with 100 commits in its files, one only in the WAL, and one prepared transaction."""
    with duckraft.connect(tmp_path / "running", shards=2) as db:
        db.execute(
            "CREATE SEQUENCE ids; CREATE TABLE t (id INTEGER PRIMARY KEY DEFAULT nextval('ids'), n INTEGER)"
            " SHARD BY HASH (id)"
        )
        for _ in range(100):
            db.execute("INSERT INTO t (n) VALUES (0)")
        db.execute("CHECKPOINT; UPDATE t SET n = n + 1; CREATE TABLE later (n INTEGER)")
        db.execute("BEGIN; INSERT INTO later VALUES (7); PREPARE TRANSACTION 'waits'")
        return shutil.copytree(tmp_path / "running", tmp_path / "source")


@pytest.mark.slow
def test_all_nodes_have_the_source_data_and_later_commits(tmp_path: Path, source: Path) -> None:
    before = contents(source)
    with Members(tmp_path / "cluster", 2, source=source) as members:
        primary = members.primary()
        for sql in ("UPDATE t SET n = n + 1", "INSERT INTO t (n) VALUES (5)", "COMMIT PREPARED 'waits'"):
            primary.run(sql)
        for member in (primary, members.crash(2)):
            member.caught_up()
            assert member.run("SELECT count(DISTINCT id), sum(n), (FROM later) FROM t") == [(101, 205, 7)]
    assert contents(source) == before


def test_a_source_that_is_not_a_closed_database_is_rejected_and_leaves_nothing(
    tmp_path: Path, source: Path
) -> None:
    bootstrap_empty(tmp_path / "node", "c", 1, None)
    with pytest.raises(OperationalError, match="belongs to a cluster node"):
        bootstrap_from(tmp_path / "node", tmp_path / "new", "c", 1)
    with pytest.raises(OperationalError, match="there is no database"):
        bootstrap_from(tmp_path / "missing", tmp_path / "new", "c", 1)
    with duckraft.connect(source), pytest.raises(DirectoryInUseError):
        bootstrap_from(source, tmp_path / "new", "c", 1)
    assert list(tmp_path.glob("new*")) == []


@pytest.mark.slow
def test_a_full_disk_is_reported(tmp_path: Path, source: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    copy = shutil.copy

    def without_room(one: str, other: str) -> None:
        if str(one).endswith(".duckdb"):
            raise OSError(errno.ENOSPC, "No space left on device")
        copy(one, other)

    monkeypatch.setattr(shutil, "copy", without_room)
    with pytest.raises(OperationalError) as caught:
        bootstrap_from(source, tmp_path / "new", "c", 1)
    assert (caught.value.sqlstate, list(tmp_path.glob("new*"))) == ("53100", [])
