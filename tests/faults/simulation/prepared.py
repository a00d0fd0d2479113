"""This simulation tests the recovery of prepared transactions, with the real engine and files, in one thread.

Transactions are prepared, committed and rolled back among ordinary commits and checkpoints, while logging by reference
is switched on and off as in an upgrade. A crash copies the directory at a random crash point, and the run continues
with that copy.

Breaking one of these invariants after any step raises Violation:
- The tables have exactly the committed writes, each once.
- Exactly the unfinished prepared transactions exist and hold their locks, and finished ones leave no rows.
- A step that crashed has taken effect completely or not at all.

`wal.py` covers torn writes, and `tests/engine/transactions/test_prepared.py` covers failovers.
"""

from __future__ import annotations

import random
import shutil
import tempfile
from collections import Counter
from collections.abc import Callable, Iterable, Iterator, Mapping
from contextlib import ExitStack
from dataclasses import dataclass
from enum import Enum, auto
from itertools import chain
from pathlib import Path
from typing import Any
from unittest.mock import patch

from duckraft.engine import crashpoints
from duckraft.engine.database import Database
from duckraft.engine.errors import Error, LockTimeoutError
from duckraft.engine.gateway.connections.snapshots import SessionSnapshots
from duckraft.engine.storage.operations import Operation, of_commit
from duckraft.engine.storage.pinned_parts import PinnedParts
from duckraft.engine.transactions import prepared, recovery, writer
from duckraft.engine.transactions.prepared import Head, ending_rows

from .events import Violation

TABLES = {"a": "", "b": "PRIMARY KEY"}
"""Each table has at most one prepared transaction, which is named after it."""
STEPS = 16

Rows = list[tuple[int, int]]


class Bug(Enum):
    """These bugs can be injected, and the simulation must detect each."""

    REPLAY_EXECUTES_PREPARED = auto()
    """Recovery executes the records that PREPARE TRANSACTION refers to."""
    REPLAY_FORGETS_RECORDS = auto()
    """Recovery drops those records, as it does for a transaction that never committed."""
    SESSION_COMMITS_STAGED = auto()
    """A REPEATABLE READ session commits the staged writes when it ends its snapshots."""
    ROWS_LEFT_BEHIND = auto()
    """The stored operations are deleted only from the shard that has the head."""
    CHECKPOINT_DROPS_PINNED = auto()
    """A checkpoint releases the WAL records of a prepared transaction without storing its operations."""
    PINNED_AFTER_THE_END = auto()
    """The operations of a transaction stay pinned when it has ended."""
    WRITE_SETS_OF_HOME_ONLY = auto()
    """A transaction that has only write sets commits those of the shard with its head."""


def _executing(earlier: Iterable[bytes], last: bytes) -> Iterator[Operation]:
    return chain(of_commit(earlier, b""), of_commit((), last))


def _forgetting(earlier: Iterable[bytes], last: bytes) -> Iterator[Operation]:
    return of_commit(() if b"STORE PREPARED" in last else earlier, last)


def _ending_at_home(head, write_sets):
    return {head.home: ending_rows(head, write_sets)[head.home]}


_PATCHES: Mapping[Bug, tuple[object, str, object]] = {
    Bug.REPLAY_EXECUTES_PREPARED: (recovery, "of_commit", _executing),
    Bug.REPLAY_FORGETS_RECORDS: (recovery, "of_commit", _forgetting),
    Bug.SESSION_COMMITS_STAGED: (SessionSnapshots, "disown", lambda *_: None),
    Bug.ROWS_LEFT_BEHIND: (Head, "stored_on", property(lambda head: (head.home,))),
    Bug.CHECKPOINT_DROPS_PINNED: (PinnedParts, "store", lambda self: self._pinned.clear()),
    Bug.PINNED_AFTER_THE_END: (PinnedParts, "remove", lambda *_: None),
    Bug.WRITE_SETS_OF_HOME_ONLY: (prepared, "ending_rows", _ending_at_home),
}


@dataclass(frozen=True)
class Model:
    """A `Model` holds each table's expected committed rows, and its rows if its prepared transaction commits."""

    committed: dict[str, Rows]
    prepared: dict[str, Rows]


class Simulation:
    """A `Simulation` is one run, which its seed determines."""

    def __init__(self, seed: int, bug: Bug | None = None, trace: Callable[[str], None] | None = None) -> None:
        self.counts: Counter[str] = Counter()
        self._rng = random.Random(seed)
        self._bug = bug
        self._trace = trace or (lambda _: None)
        self._model = Model({table: [] for table in TABLES}, {})
        self._next_key = 0
        self._crash_in = 0
        """The directory is copied after this many more crash points."""

    def run(self) -> None:
        """Run the random steps, and then finish the remaining prepared transactions. Raises Violation."""
        with ExitStack() as stack:
            folder = Path(stack.enter_context(tempfile.TemporaryDirectory()))
            self._path, self._copy = folder / "data", folder / "crashed"
            stack.enter_context(patch.object(writer, "LARGE_BYTES", 1500))
            stack.enter_context(patch.object(crashpoints, "reach", self._on_crash_point))
            if self._bug is not None:
                stack.enter_context(patch.object(*_PATCHES[self._bug]))
            self._open()
            stack.callback(self._close)
            for table, key in TABLES.items():
                self._execute(f"CREATE TABLE {table} (k BIGINT {key}, v BIGINT) SHARD BY HASH (k)")
            try:
                for _ in range(STEPS):
                    self._step()
                for table in self._model.prepared:
                    self._finish(*self._ending(table))
            except Error as error:
                raise Violation(f"{error.sqlstate}: {error.message}") from error

    def _open(self) -> None:
        self._database = Database.open(self._path, shards=2, threads=1)
        self._session = self._database.session()
        self._session.execute("SET lock_timeout = '1ms'")

    def _close(self) -> None:
        self._database.close()

    def _execute(self, sql: str) -> None:
        self._trace(sql)
        self._session.execute(sql)

    def _step(self) -> None:
        model, table = self._model, self._rng.choice(list(TABLES))
        is_upgraded = self._rng.random() < 0.8
        self._database.gateway.transactions.prepared.may_log_by_reference = lambda: is_upgraded
        if self._rng.random() < 0.15:  # This mimics the checkpoint of another shard.
            self._database.gateway.transactions.staged.discard()
        if self._rng.random() < 0.15:
            self._finish("CHECKPOINT", model)
        elif table in model.prepared:
            self._finish(*self._ending(table))
        elif self._rng.random() < 0.2:
            self._finish("COMMIT", Model(model.committed | {table: self._write(table)}, model.prepared))
        else:
            after = Model(model.committed, model.prepared | {table: self._write(table)})
            self._finish(f"PREPARE TRANSACTION '{table}'", after)

    def _ending(self, table: str) -> tuple[str, Model]:
        """Return a random COMMIT PREPARED or ROLLBACK PREPARED for a table, and the expected state after it."""
        prepared = dict(self._model.prepared)
        rows = prepared.pop(table)
        if self._rng.random() < 0.25:
            return f"ROLLBACK PREPARED '{table}'", Model(self._model.committed, prepared)
        return f"COMMIT PREPARED '{table}'", Model(self._model.committed | {table: rows}, prepared)

    def _write(self, table: str) -> Rows:
        """Begin a transaction, run writes that do not commute, and return the rows that it should then see."""
        rng, rows = self._rng, self._model.committed[table]
        level = rng.choice(("READ COMMITTED", "REPEATABLE READ", "SERIALIZABLE"))
        if level != "REPEATABLE READ" and rng.random() < 0.5:
            return self._write_by_key(table, level)
        self._execute(f"BEGIN ISOLATION LEVEL {level}")
        for _ in range(rng.randint(1, 2)):
            if rng.random() < 0.2:
                for sql in ("SAVEPOINT s", f"DELETE FROM {table}", "ROLLBACK TO s"):
                    self._execute(sql)
            first, remainder = self._next_key, rng.randrange(3)
            self._next_key += rng.choice((1, 300, 300))
            self._execute(f"INSERT INTO {table} SELECT range, 0 FROM range({first}, {self._next_key})")
            self._execute(f"UPDATE {table} SET v = v + k")
            self._execute(f"DELETE FROM {table} WHERE v % 3 = {remainder}")
            rows = rows + [(k, 0) for k in range(first, self._next_key)]
            rows = [(k, v + k) for k, v in rows if (v + k) % 3 != remainder]
        return rows

    def _write_by_key(self, table: str, level: str) -> Rows:
        """Begin a transaction, run point writes, and return the rows that it should then see.

        Each statement shape uses a write set only after DuckDB has run it once.
        """
        insert, update, delete = (
            f"INSERT INTO {table} VALUES ({{}}, 1)",
            f"UPDATE {table} SET v = v + v WHERE k = {{}}",
            f"DELETE FROM {table} WHERE k = {{}}",
        )
        for sql in ("BEGIN", insert, update, delete, "ROLLBACK", f"BEGIN ISOLATION LEVEL {level}"):
            self._execute(sql.format(self._next_key))
        rows = dict(self._model.committed[table])
        for _ in range(3):
            key, self._next_key = self._next_key, self._next_key + 1
            self._execute(insert.format(key))
            rows[key] = 1
        if TABLES[table]:
            doubled, deleted = self._rng.sample(list(rows), 2)
            self._execute(update.format(doubled))
            self._execute(delete.format(deleted))
            rows[doubled] *= 2
            del rows[deleted]
        self.counts["with write sets"] += bool(self._session.transaction.write_sets)
        return list(rows.items())

    def _finish(self, sql: str, after: Model) -> None:
        """Run the statement that makes a step durable, sometimes crash during or after it, and check the state."""
        self.counts[sql.partition(" '")[0].lower()] += 1
        crashes = self._rng.random() < 0.3
        self._crash_in = self._rng.randint(1, 8) if crashes else 0
        self._execute(sql)
        self._crash_in = 0
        allowed = [after]
        if crashes:
            if self._copy.exists():
                allowed.append(self._model)
            else:
                self._crash("after a step")
            self._close()
            shutil.rmtree(self._path)
            self._copy.rename(self._path)
            self._open()
        self._check(allowed)

    def _on_crash_point(self, name: str) -> None:
        self._crash_in -= 1
        if self._crash_in == 0:
            self._trace(f"reached {name}")
            self._crash("during a step")

    def _crash(self, when: str) -> None:
        self._trace(f"crash {when}")
        self.counts[f"crash {when}"] += 1
        shutil.copytree(self._path, self._copy)

    def _check(self, allowed: list[Model]) -> None:
        rows = {table: self._session.execute(f"FROM {table} ORDER BY k").fetchall() for table in TABLES}
        names = sorted(self._database.gateway.transactions.prepared.names)
        matching = [one for one in allowed if (one.committed, sorted(one.prepared)) == (rows, names)]
        if not matching:
            sizes = {table: len(found) for table, found in rows.items()}
            raise Violation(f"wrong contents: row counts are {sizes}, prepared are {names}")
        self._model = matching[0]
        if len(self._stored_transactions()) != len(names):
            raise Violation("a finished transaction has left rows behind")
        for table in names:
            try:
                self._session.execute(f"DELETE FROM {table}")
            except LockTimeoutError:
                continue
            raise Violation(f"prepared transaction {table} has lost its locks")

    def _stored_transactions(self) -> set[Any]:
        with self._database.gateway.flushed_connection() as connection:
            listed = "SELECT database_name FROM system.main.duckdb_tables() WHERE table_name = 'prepared'"
            return {
                row
                for (shard,) in connection.execute(listed).fetchall()
                for row in connection.execute(
                    f"SELECT DISTINCT transaction FROM {shard}.duckraft.prepared"
                ).fetchall()
            }
