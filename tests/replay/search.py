"""A database on disk receives random writes, and is copied as a power failure would leave it.

A copy has the shard files as of the last checkpoint, and the WAL, which it replays when opened. Each table on each
shard must then have the same checksum as in the original, which was never closed.
"""

from __future__ import annotations

import shutil
from collections import Counter
from collections.abc import Iterator, Sequence
from contextlib import closing
from dataclasses import dataclass, field, replace
from pathlib import Path
from random import Random
from tempfile import TemporaryDirectory

from duckraft.engine.admin.measurements.checksums import Checksums, ChecksumSnapshot
from duckraft.engine.database import Database
from duckraft.engine.errors import Error, InternalError
from duckraft.engine.session import Session
from tests.differential.generator.changes import ChangeMaker
from tests.differential.generator.schema import BEFORE, make_schema
from tests.differential.layouts import LAYOUTS, create_statements

from .workload import Change, Workload, schema_ddl

CHANGES_BETWEEN_COPIES = 15
TRANSACTION_SHARE = 0.2
THREADS = 2
_BEGIN: tuple[Change, ...] = (("BEGIN", None),)


@dataclass(slots=True)
class Tally:
    """This class counts successful statements (`changes`), failures by SQLSTATE, and compared copies and tables."""

    changes: int = 0
    failed: Counter[str] = field(default_factory=Counter)
    copies: int = 0
    tables: int = 0

    def add(self, other: Tally) -> None:
        """Add the counts of another round to these."""
        self.changes += other.changes
        self.failed += other.failed
        self.copies += other.copies
        self.tables += other.tables

    def __str__(self) -> str:
        refused = ", ".join(f"{state} × {count}" for state, count in self.failed.most_common())
        compared = f"{self.copies} copies, {self.tables} tables compared"
        return f"{self.changes} statements, refused: {refused or 'none'}; {compared}"


@dataclass(frozen=True, slots=True)
class Fault:
    """This class describes a copy that differs from its original, or a statement with an internal error.

    `created` has the DDL of the tables, and `since` the statements that ran since the last copy.
    """

    seed: int
    problem: str
    created: tuple[str, ...]
    since: tuple[Change, ...]

    def __str__(self) -> str:
        lines = [
            f"seed {self.seed}: {self.problem}",
            *(f"  {sql};" for sql in self.created),
            "  -- since the last copy:",
        ]
        lines += [f"  {sql};" + (f"  -- {given!r}" if given is not None else "") for sql, given in self.since]
        return "\n".join(lines)


def run_seed(seed: int, changes: int, tally: Tally) -> Fault | None:
    """Run one seed's random writes, checking WAL replay at intervals, and return the first fault or None.

    Even seeds use tables of every data type, and odd seeds those of the differential tests.
    """
    random = Random(seed)
    shards = random.choice((1, 2, 3, 3))
    created, stream = (
        _all_types_workload(random, shards) if seed % 2 == 0 else _differential_workload(random, shards)
    )
    with TemporaryDirectory(prefix="duckraft-replay-") as folder:
        path = Path(folder) / "original"
        with closing(Database.open(path, shards=shards, threads=THREADS)) as database:
            session = database.session()
            for sql in created:
                session.execute(sql).close()
            since: list[Change] = []
            for number in range(changes):
                change = next(stream)
                together = [change]
                if random.random() < TRANSACTION_SHARE:
                    together = [*_BEGIN, *(next(stream) for _ in range(random.randrange(3))), change]
                    together.append((random.choice(("COMMIT", "COMMIT", "ROLLBACK")), None))
                since += together
                problem = _run(session, together, tally)
                if problem is None and number % CHANGES_BETWEEN_COPIES == CHANGES_BETWEEN_COPIES - 1:
                    problem = difference(database, path, Path(folder) / "copy", tally)
                    since = since if problem else []
                if problem is not None:
                    return Fault(seed, problem, tuple(created), tuple(since))
    return None


def _all_types_workload(random: Random, shards: int) -> tuple[list[str], Iterator[Change]]:
    """Return DDL for tables with random column types, and an endless stream of statements on them."""
    workload = Workload(random, shards)
    return schema_ddl(workload.tables), iter(workload.change, None)


def _differential_workload(random: Random, shards: int) -> tuple[list[str], Iterator[Change]]:
    """Return DDL and an endless stream of writes from the differential tests, with or without primary keys."""
    schema = make_schema(random)
    keyed = random.random() < 0.5
    layout = random.choice(LAYOUTS)
    tables = schema.tables
    if keyed:
        layout = random.choice(("hash", "consistent", "range", "directory", "reference"))
        cuts = ("2", "5", "8", "9", "11", "15", "20")
        tables = tuple(
            replace(
                table,
                columns=table.columns.replace("id INTEGER", "id INTEGER PRIMARY KEY", 1),
                key="id",
                cuts=cuts,
                has_ranges=True,
            )
            for table in tables
        )
    created = [BEFORE, *create_statements(tables, layout, shards), *schema.definitions]
    maker = ChangeMaker(schema, random, keyed=keyed)

    def changes() -> Iterator[Change]:
        for sql in schema.inserts:
            yield sql, None
        while True:
            yield maker.change(), None

    return created, changes()


def _run(session: Session, changes: Sequence[Change], tally: Tally) -> str | None:
    """Run and count statements until one fails. Return the message of an internal error, or else None."""
    try:
        for sql, parameters in changes:
            session.execute(sql, parameters).close()
            tally.changes += 1
    except InternalError as error:
        return f"{error.sqlstate} {error}"
    except Error as error:
        tally.failed[error.sqlstate] += 1
        if len(changes) > 1:
            session.execute("ROLLBACK").close()
    return None


def difference(database: Database, path: Path, copy: Path, tally: Tally) -> str | None:
    """Copy the open database, recover the copy, and describe its first difference, or return None."""
    shutil.rmtree(copy, ignore_errors=True)
    shutil.copytree(path, copy)
    try:
        with closing(Database.open(copy, threads=THREADS)) as opened:
            expected, got = _checksums(database), _checksums(opened)
    except Error as error:
        return f"the copy cannot be opened: {error}"
    tally.copies += 1
    tally.tables += len(expected)
    for key in expected:
        if got.get(key) != expected[key]:
            place = f"{key.schema}.{key.table} on shard {key.shard}"
            return f"{place}: {got.get(key)} in the copy, {expected[key]} in the original"
    return None


def _checksums(database: Database) -> Checksums:
    """Return the checksums of all tables on all shards."""
    with closing(ChecksumSnapshot(database.gateway)) as snapshot:
        return snapshot.checksums()
