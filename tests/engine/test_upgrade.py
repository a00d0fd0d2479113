"""Databases of catalog format 2, whose shards used only DuckDB's WAL, are upgraded to the current format."""

from __future__ import annotations

import hashlib
import json
import os
import shutil
import sys
from pathlib import Path

import duckdb
import pytest

from duckraft.engine.catalog.store import FORMAT
from duckraft.engine.database import Database
from duckraft.engine.errors import CatalogFileError
from tests.support import zygote

from .damage import ROOT, create_database, open_error, values, values_in
from .legacy_tables import legacy_tables

pytestmark = pytest.mark.slow

OLD_PROGRAM = """
import duckdb, os, sys

instances = []
for shard, key in (("0000", 1), ("0001", 101)):
    instance = duckdb.connect()
    instances.append(instance)
    instance.execute(f"ATTACH '{sys.argv[1]}/shards/{shard}.duckdb' AS s")
    instance.execute("UPDATE s.t SET v = 8 WHERE k = ?", [key])
    instance.execute("INSERT INTO s.t VALUES (?, 9)", [key + 50])
os._exit(0)
"""
"""Writes as the old version did, and dies with what it wrote in DuckDB's logs."""

ROWS = {1: 8, 2: 0, 51: 9, 101: 8, 102: 0, 151: 9}

DIES = """
import os, signal, sys
from duckraft.engine.catalog.store import CatalogStore
from duckraft.engine.database import Database
from duckraft.engine.adapter import duck
from duckraft.engine.storage import shard
from duckraft.engine.wal.log import SegmentedLog

left = int(sys.argv[2])

def step():
    global left
    if left == 0:
        os.kill(os.getpid(), signal.SIGKILL)
    left -= 1

def stepping(function):
    def run(*arguments, **more):
        step()
        result = function(*arguments, **more)
        step()
        return result
    return run

converting, convert = [False], shard.convert

execute = duck.execute

def counted(connection, sql, *rest):
    return stepping(execute)(connection, sql, *rest) if converting[0] else execute(connection, sql, *rest)

def converted(*arguments):
    converting[0] = True
    convert(*arguments)
    converting[0] = False

duck.execute, shard.convert = counted, converted
SegmentedLog.open = stepping(SegmentedLog.open)
CatalogStore.save = stepping(CatalogStore.save)
Database.open(sys.argv[1], threads=1)
print("opened", flush=True)
os._exit(0)
"""


def rewrite_catalog(path: Path, number: int) -> None:
    """Change the format version in the catalog file."""
    body = json.loads((path / "catalog.json").read_text())["catalog"]
    text = json.dumps([number, body], sort_keys=True, separators=(",", ":"))
    checksum = "sha256:" + hashlib.sha256(text.encode()).hexdigest()
    outer = {"checksum": checksum, "format": number, "catalog": body}
    (path / "catalog.json").write_text(json.dumps(outer) + "\n")


def format_of(path: Path) -> int:
    found: int = json.loads((path / "catalog.json").read_text())["format"]
    return found


@pytest.fixture
def path(tmp_path: Path) -> Path:
    """Create a directory as the old version leaves it after a kill."""

    path = tmp_path / "db"
    with legacy_tables():
        create_database(path)
    shutil.rmtree(path / "logs")
    for file in (path / "shards").iterdir():
        with duckdb.connect() as instance:
            instance.execute(f"ATTACH '{file}' AS s")
            instance.execute("DROP TABLE s.duckraft.applied")
    rewrite_catalog(path, 2)
    zygote.run([sys.executable, "-c", OLD_PROGRAM, path], check=True)
    assert (path / "shards" / "0000.duckdb.wal").stat().st_size > 0
    return path


def test_an_upgrade_keeps_all_rows(path: Path) -> None:
    with Database.open(path, threads=1) as database:
        session = database.session()
        assert values(session) == ROWS
        session.execute("UPDATE t SET v = 10")
        session.execute("ALTER TABLE t ADD COLUMN w INTEGER DEFAULT 4")
    assert format_of(path) == FORMAT
    assert not list((path / "shards").glob("*.wal"))
    assert sorted(log.name for log in (path / "logs").iterdir()) == ["reference", "wal"]
    with Database.open(path, threads=1) as database:
        found = database.session().execute("SELECT k, v, w FROM t").fetchall()
    assert sorted(found) == [(key, 10, 4) for key in sorted(ROWS)]


def die_at(path: Path, step: int) -> bool:
    """Open the database in a process that is killed at an upgrade step. Return False if it finished."""
    done = zygote.run(
        [sys.executable, "-c", DIES, path, str(step)],
        capture_output=True,
        text=True,
        check=False,
        env={**os.environ, "PYTHONPATH": str(ROOT / "tests" / "_importroot")},
    )
    assert done.stderr == ""
    return done.stdout == ""


def test_a_crash_at_any_step_loses_nothing(path: Path) -> None:
    steps = 0
    while True:
        copy = path.with_name(f"copy {steps}")
        shutil.copytree(path, copy)
        died = die_at(copy, steps)
        assert values_in(copy) == ROWS, steps
        assert values_in(copy) == ROWS, steps
        if not died:
            break
        # Not every step of three shards that are dealt with alike is tried.
        steps += 5
    assert steps > 20


def test_repeated_crashes_lose_nothing(path: Path) -> None:
    for step in (9, 15, 21, 2):
        die_at(path, step)
    assert values_in(path) == ROWS


def test_nonempty_logs_are_not_discarded_for_an_old_catalog(path: Path) -> None:
    with Database.open(path, threads=1) as database:
        database.session().execute("UPDATE t SET v = 11 WHERE k = 1")
    rewrite_catalog(path, 2)
    error = open_error(path)
    assert isinstance(error, CatalogFileError)
    assert "older than the WAL" in error.message


@pytest.mark.not_slow
def test_a_file_that_followed_a_log_is_not_taken_for_an_old_one(path: Path) -> None:
    with Database.open(path, threads=1) as database:
        database.session().execute("UPDATE t SET v = 11 WHERE k = 1")
    rewrite_catalog(path, 2)
    shutil.rmtree(path / "logs")
    error = refusal_of_file(path)
    assert "predates the WAL" in error
    assert "0000.duckdb" in error


def refusal_of_file(path: Path) -> str:
    """Return the error message from opening the database. The attempt may create empty logs."""
    with pytest.raises(CatalogFileError) as caught:
        Database.open(path, threads=1)
    assert format_of(path) == 2
    return caught.value.message
