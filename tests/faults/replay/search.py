"""A database receives random writes while other sessions scan its catalog, and must keep its rows through crashes.

An embedded database is copied as a power failure would leave it: with the shard files as of the last checkpoint, and
the WAL. Each table on each shard must then have the same checksum as in the original, which was never closed. In the
other layouts, nodes get SIGKILL. A subscriber, the replicas and a restore must have the same rows too.
"""

from __future__ import annotations

import math
import re
import shutil
import time
import traceback
from collections import Counter
from collections.abc import Iterator, Sequence
from contextlib import ExitStack, closing, contextmanager
from dataclasses import dataclass, field, replace
from pathlib import Path
from random import Random
from tempfile import TemporaryDirectory

from duckraft.engine.admin.measurements.checksums import Checksums, ChecksumSnapshot
from duckraft.engine.database import Database
from duckraft.engine.errors import Error
from duckraft.engine.session import Session
from duckraft.proxy.client import connect_remote
from tests.comparisons.differential.generator.changes import ChangeMaker
from tests.comparisons.differential.generator.schema import BEFORE, make_schema
from tests.comparisons.differential.layouts import LAYOUTS, create_statements
from tests.faults.keys.servers import Servers, running

from .observers import Subscriber, catalog_scans, check_replicas, check_restore, check_same, contents
from .workload import LITERALS, Change, Workload, schema_ddl

CHANGES_BETWEEN_COPIES, CHANGES_BETWEEN_KILLS = 15, 50
TRANSACTION_SHARE = 0.2
THREADS = 2
_BEGIN: tuple[Change, ...] = (("BEGIN", None),)
_VARIABLE_PARTS = re.compile(r"""\d+|"[^"]*"|'[^']*'""")
_Script = tuple[list[str], list[str], Iterator[Change]]
"""A script has DDL, the names of its tables, and an endless stream of statements on them."""


@dataclass(slots=True)
class Tally:
    """This class counts successful statements (`changes`), failures by SQLSTATE, and the checks by kind.

    `reasons` counts the failures by message, which shows whether the workload or the database is to blame.
    """

    changes: int = 0
    failed: Counter[str] = field(default_factory=Counter)
    checks: Counter[str] = field(default_factory=Counter)
    reasons: Counter[str] = field(default_factory=Counter)

    def __str__(self) -> str:
        refused = ", ".join(f"{state} × {count}" for state, count in self.failed.most_common())
        compared = ", ".join(f"{count} {what}" for what, count in sorted(self.checks.items()))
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


class _Embedded:
    """This is a database in this process, whose crashes are copies."""

    on, changes_between_crashes = "", CHANGES_BETWEEN_COPIES

    def __init__(self, folder: Path, shards: int, stack: ExitStack) -> None:
        self._path = folder / "original"
        self._database = stack.enter_context(Database.open(self._path, shards=shards, threads=THREADS))

    @contextmanager
    def connected(self) -> Iterator[list[Database]]:
        yield [self._database]

    def crash(self, _names: Sequence[str], _random: Random, tally: Tally) -> None:
        problem = difference(self._database, self._path, self._path.with_name("copy"), tally)
        assert problem is None, problem


class _Remote:
    """This is a server or a cluster, whose nodes are killed."""

    changes_between_crashes = CHANGES_BETWEEN_KILLS

    def __init__(self, servers: Servers) -> None:
        self._servers, self.on = servers, servers.describe()["on"]

    @contextmanager
    def connected(self) -> Iterator[list[Database]]:
        with ExitStack() as stack:
            yield [stack.enter_context(connect_remote(url)) for url in self._servers.describe()["urls"]]

    def crash(self, names: Sequence[str], random: Random, tally: Tally) -> None:
        with self.connected() as databases:
            before = contents(databases[0], names)
        assert not (bugs := self._servers.bugs()), bugs
        self._servers.kill(random)
        self._servers.restart()
        tally.checks["SIGKILLs"] += 1
        with self.connected() as databases:
            for database in databases:
                check_same(before, contents(database, names), "after SIGKILL")
            if len(databases) > 1:
                check_replicas(databases[0], tally.checks)
        assert not (bugs := self._servers.bugs()), bugs


def run_seed(
    seed: int, changes: int, tally: Tally, layout: str = "embedded", ends_at_s: float = math.inf
) -> Fault | None:
    """Run one seed's random writes, checking WAL replay at intervals, and return the first fault or None.

    Tables have a few or all data types. In an embedded database, odd seeds use those of the differential tests. No
    writes follow the first crash after the monotonic time `ends_at_s`.
    """
    random = Random(seed)
    shards = random.choice((1, 2, 3, 3))
    since: list[Change] = []
    with TemporaryDirectory(prefix="duckraft-replay-") as folder, ExitStack() as stack:
        deployment = (
            _Embedded(Path(folder), shards, stack)
            if layout == "embedded"
            else _Remote(stack.enter_context(running(Path(folder), layout)))
        )
        created, names, stream = (
            _differential_workload(random, shards)
            if seed % 2 and layout == "embedded"
            else _all_types_workload(random, shards, deployment.on)
        )
        subscriber = Subscriber(random.choice(names))
        try:
            with deployment.connected() as (database, *_), database.session() as session:
                for sql in (*created, f"SET GLOBAL archive = '{folder}/archive'"):
                    session.execute(sql).close()
                subscriber.check(database, tally.checks)
            for done in range(0, changes, step := deployment.changes_between_crashes):
                units = [_unit(stream, random) for _ in range(min(step, changes - done))]
                since = [change for unit in units for change in unit]
                with deployment.connected() as databases:
                    with (
                        catalog_scans(databases, tally.checks.update),
                        random.choice(databases).session() as session,
                    ):
                        for unit in units:
                            _run(session, unit, tally)
                    subscriber.check(random.choice(databases), tally.checks)
                deployment.crash(names, random, tally)
                if time.monotonic() > ends_at_s:
                    break
            with deployment.connected() as databases:
                check_restore(databases[0], random.choice(names), tally.checks)
        except (AssertionError, Error) as error:
            return Fault(seed, "".join(traceback.format_exception(error)), tuple(created), tuple(since))
    return None


def _unit(stream: Iterator[Change], random: Random) -> list[Change]:
    """Return the next statement, or a transaction of the next few."""
    if random.random() >= TRANSACTION_SHARE:
        return [next(stream)]
    end = random.choice(("COMMIT", "COMMIT", "ROLLBACK"))
    return [*_BEGIN, *(next(stream) for _ in range(random.randint(1, 3))), (end, None)]


def _all_types_workload(random: Random, shards: int, on: str) -> _Script:
    """Return a script for tables with random column types. `on` is an ON GROUPS clause or empty."""
    workload = Workload(
        random, max(shards, 2) if on else shards, random.choice((4, len(LITERALS), 4, 8, 8, 12))
    )
    tables = [replace(table, clause=table.clause + on) for table in workload.tables]
    return schema_ddl(tables), [table.name for table in tables], iter(workload.change, None)


def _differential_workload(random: Random, shards: int) -> _Script:
    """Return a script from the differential tests, with or without primary keys."""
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

    return created, [table.name for table in tables], changes()


def _run(session: Session, changes: Sequence[Change], tally: Tally) -> None:
    """Run and count statements until one fails. Raise an error that no statement should get."""
    try:
        for sql, parameters in changes:
            session.execute(sql, parameters).close()
            tally.changes += 1
    except Error as error:
        if error.sqlstate.startswith("XX") or error.sqlstate == "42P01":
            error.add_note(sql)
            raise
        tally.failed[error.sqlstate] += 1
        tally.reasons[f"{error.sqlstate} {_VARIABLE_PARTS.sub('…', str(error).splitlines()[0])}"] += 1
        if len(changes) > 1:
            session.execute("ROLLBACK").close()


def difference(database: Database, path: Path, copy: Path, tally: Tally) -> str | None:
    """Copy the open database, recover the copy, and describe its first difference, or return None."""
    shutil.rmtree(copy, ignore_errors=True)
    shutil.copytree(path, copy)
    try:
        with closing(Database.open(copy, threads=THREADS)) as opened:
            expected, got = _checksums(database), _checksums(opened)
    except Error as error:
        return f"the copy cannot be opened: {error}"
    tally.checks["copies"] += 1
    tally.checks["tables compared"] += len(expected)
    for key in expected:
        if got.get(key) != expected[key]:
            place = f"{key.schema}.{key.table} on shard {key.shard}"
            return f"{place}: {got.get(key)} in the copy, {expected[key]} in the original"
    return None


def _checksums(database: Database) -> Checksums:
    """Return the checksums of all tables on all shards."""
    with closing(ChecksumSnapshot(database.gateway)) as snapshot:
        return snapshot.checksums()
