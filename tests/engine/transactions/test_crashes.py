"""After a real SIGKILL at any crash point, commits are durable and atomic, and the database is usable."""

from __future__ import annotations

import os
import shutil
import signal
import sys
from collections.abc import Iterator
from dataclasses import dataclass, field
from pathlib import Path

import pytest

from duckraft.engine import crashpoints
from duckraft.engine.database import Database
from duckraft.engine.errors import LockTimeoutError
from duckraft.engine.wal.log import EntryKind
from tests.engine.backup.standby import pair
from tests.engine.damage import wal_of
from tests.engine.ddl.transactional.migration import DEADLY
from tests.engine.transactions import crash_child
from tests.engine.transactions.crash_child import PARTS, SHARDS, TABLES, write_rows
from tests.faults.cluster.mirror import CRASH_POINTS
from tests.faults.cluster.operations import DDL_STEPS
from tests.support import zygote

NTH = {"decision-applied": 5, "checkpoint-begun": 6, "log-truncated": 6}
"""Which time a crash point is deadly, where it is not the third."""

IN_INGESTION = ("source-applied", "source-committed", "request-committed")
"""`cdc/kafka/test_loader.py` and `proxy/api/test_loads.py` inject failures at these."""

IN_KEY_MAPS = ("key-runs-written", "key-manifest-written")
"""Used by `storage/test_saved_maps.py`."""

IN_TRANSACTIONS = [
    name
    for name in crashpoints.NAMES
    if name not in (*IN_INGESTION, *IN_KEY_MAPS)
    and not name.startswith(("recovery", "definitions", "standby", "migration", "ddl", "subscription"))
]

IN_MIGRATION = ("migration-copied", "migration-deleting")
"""Used by `test_wal_migration.py`."""

CRASHES = [
    *[(f"{name}:{NTH.get(name, 3)}", "recovery-replayed:3") for name in IN_TRANSACTIONS],
    ("decision-synced", "recovery-replayed", "checkpoint-written:2", "log-truncated:3"),
]
"""Crash points in the order in which they kill: the first the work, the others each opening of the database."""


@dataclass(slots=True)
class ChildOutput:
    """This class holds what a child printed before it was killed."""

    committed: set[int] = field(default_factory=set)
    undone: set[int] = field(default_factory=set)
    prepared: set[int] = field(default_factory=set)


@dataclass(frozen=True, slots=True)
class Contents:
    """This class describes a database's contents. `transactions` lists those whose rows are present."""

    transactions: frozenset[int]
    digest: object


@pytest.fixture(scope="module")
def original(tmp_path_factory: pytest.TempPathFactory) -> Path:
    """Create and close a database with the child's tables."""
    path = tmp_path_factory.mktemp("crashes") / "original"
    with Database.open(path, shards=SHARDS, threads=1) as database:
        session = database.session()
        for sql in TABLES:
            session.execute(sql)
    return path


@pytest.fixture
def directory(original: Path, tmp_path: Path) -> Iterator[Path]:
    """Return a copy of the original database."""
    path = tmp_path / "database"
    shutil.copytree(original, path)
    yield path
    shutil.rmtree(path)


def run(directory: Path, armed: str, count: int = 0, *modes: str) -> tuple[int, ChildOutput]:
    """Run a child, and return its exit code and output."""
    environment = {**os.environ, crashpoints.VARIABLE: armed, "PYTHONPATH": os.pathsep.join(sys.path)}
    ended = zygote.run(
        [sys.executable, crash_child.__file__, str(directory), str(count), *modes],
        env=environment,
        capture_output=True,
        text=True,
        check=False,
    )
    assert ended.stderr == ""
    told = ChildOutput()
    for line in ended.stdout.splitlines():
        word, _, number = line.partition(" ")
        if word != "end":
            getattr(told, word).add(int(number))
    return ended.returncode, told


def look(directory: Path) -> Contents:
    """Open the database, and check that no transaction is partially applied."""
    with Database.open(directory, threads=1) as database:
        session = database.session()
        parts = session.execute("SELECT tx, count(*), count(DISTINCT k) FROM part GROUP BY tx").fetchall()
        assert all((rows, keys) == (PARTS, PARTS) for _, rows, keys in parts)
        counters = session.execute("SELECT DISTINCT n FROM counter").fetchall()
        assert [tuple(row) for row in counters] == [(len(parts),)]
        digest = session.execute("SELECT sum(hash(k, tx, filler)) FROM part").fetchall()
    return Contents(frozenset(number for number, *_ in parts), digest)


@pytest.mark.slow_except(1)
@pytest.mark.parametrize("kills", CRASHES, ids=" ".join)
def test_commits_are_durable_and_atomic_across_kills(kills: tuple[str, ...], directory: Path) -> None:
    deadly, *again = kills
    status, told = run(directory, deadly, count=20)
    assert status == -signal.SIGKILL
    for armed in again:
        status, _ = run(directory, armed)
        assert status == -signal.SIGKILL
    found = look(directory)
    last = max(told.committed | told.undone, default=0) + 1
    # The last one, of which nothing was said, may be there or not.
    assert told.committed <= found.transactions <= told.committed | {last}
    assert look(directory) == found
    with Database.open(directory, threads=1) as database:
        session = database.session()
        session.execute("BEGIN")
        write_rows(session, last + 1)
        session.execute("COMMIT")
    assert look(directory).transactions == found.transactions | {last + 1}


@pytest.mark.slow
@pytest.mark.parametrize(
    "armed",
    [
        *[f"{name}:{count}" for name in ("decision-appended", "decision-synced") for count in range(3, 7)],
        *[f"decision-applied:{count}" for count in range(3, 10)],
        *("checkpoint-written:3", "log-truncated:7"),
    ],
)
def test_a_prepared_transaction_outlives_a_kill_with_its_locks_until_it_is_ended(
    armed: str, directory: Path
) -> None:
    status, told = run(directory, armed, 20, "prepare")
    assert status == -signal.SIGKILL
    found = look(directory)
    ended = told.committed | told.undone
    last = max(ended, default=0) + 1
    assert told.committed <= found.transactions <= told.committed | {last}
    with Database.open(directory, threads=1) as database:
        session = database.session()
        listed = "SELECT statement FROM duckraft.transactions WHERE state = 'prepared'"
        prepared = session.execute(listed).fetchall()
        assert prepared in ([], [(f"PREPARE TRANSACTION '{last}'",)])
        if not prepared:
            # It was about to be ended, or was not prepared yet.
            assert (last in found.transactions) == (last in told.prepared and last % 3 != 0)
            return
        assert last not in found.transactions
        session.execute("SET lock_timeout = '10ms'")
        with pytest.raises(LockTimeoutError):
            session.execute("UPDATE counter SET n = 0 WHERE k = 1")
        session.execute(f"COMMIT PREPARED '{last}'")
    assert look(directory).transactions == found.transactions | {last}


def test_every_crash_point_is_covered_by_a_test() -> None:
    deadly = {armed.partition(":")[0] for kills in CRASHES for armed in kills}
    assert deadly | {
        *DEADLY,
        *pair.CRASH_POINTS,
        *IN_MIGRATION,
        *IN_INGESTION,
        *IN_KEY_MAPS,
        *DDL_STEPS,
        *CRASH_POINTS,
    } == set(crashpoints.NAMES)


@pytest.mark.slow
def test_the_work_of_the_child_writes_entries_of_all_kinds(directory: Path) -> None:
    run(directory, "abort-appended", count=20)
    with Database.open(directory, threads=1) as database:
        kinds = {entry.kind for entry in wal_of(database)}
    assert kinds == {EntryKind.OPERATIONS, EntryKind.COMMIT, EntryKind.ABORT}
