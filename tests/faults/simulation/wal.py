"""This simulation runs the real commit path, WAL and recovery of three shards, with power loss at any system call.

Overlapping commits are stopped after logging and released in reverse order, while checkpoints and open loads compete
for the WAL. The process may also be killed, even during recovery, and the disk may be full.

While running and after every crash, the shards must have all acknowledged commits and a prefix of those in progress,
each completely, once, and in WAL order. Anything else raises Violation.

Torn writes of DuckDB's files are not simulated. Those files change only in checkpoints, between the watched calls.
"""

from __future__ import annotations

import itertools
import os
import shutil
import tempfile
import threading
from collections import Counter
from collections.abc import Callable, Mapping, Sequence
from concurrent.futures import Future, ThreadPoolExecutor, wait
from contextlib import ExitStack, closing, nullcontext, suppress
from enum import Enum, auto
from pathlib import Path
from random import Random
from typing import Any
from unittest.mock import patch

from duckraft.engine import crashpoints
from duckraft.engine.adapter import duck
from duckraft.engine.catalog.objects import REFERENCE_SHARD
from duckraft.engine.errors import Error
from duckraft.engine.storage import shard
from duckraft.engine.storage.write_set import RowLayout, WriteSet
from duckraft.engine.tasks import BLOCKING, Signal, complete
from duckraft.engine.transactions import commit
from duckraft.engine.transactions.local_wal import ALL_SHARDS, LocalWal, save_checkpoints
from duckraft.engine.transactions.transaction import Transaction
from duckraft.engine.transactions.transactions import Transactions
from duckraft.engine.transactions.wal_writer import WalWriter
from duckraft.engine.transactions.writer import ShardWriter
from duckraft.engine.wal import log as shard_log
from duckraft.engine.wal.log import EntryKind, SegmentedLog
from tests.engine.crashing_disk import CrashingDisk, KilledError

from .events import Violation

SHARDS = (REFERENCE_SHARD, 0, 1)
STEPS = 30
_HEAD_START_S = 0.02
"""A thread gets this long to overtake one that it should wait for."""
DATABASE = "0123456789abcdef0123456789abcdef"

Row = tuple[int, int]
"""A row is a shard and the number of the transaction that inserted there."""
_KEY = (('"number"', "INTEGER"),)
_LAYOUT = RowLayout(("main", "t"), '"main"."t"', _KEY, _KEY, "false")


def table(number: int) -> str:
    """Return the qualified SQL name of a shard's test table."""
    return shard.qualified(number, "main", "t")


def file_of(files: Path, number: int) -> Path:
    return files / f"{number}.duckdb"


def make_files(files: Path) -> None:
    """Create a directory with the shards' DuckDB files, each with an empty table."""
    files.mkdir()
    with duck.open_instance(threads=1) as instance:
        for number in SHARDS:
            shard.create(instance, number, file_of(files, number), DATABASE)
            duck.execute(instance, f"CREATE TABLE {table(number)} (number INTEGER)")
            duck.execute(instance, f"CHECKPOINT {shard.alias(number)}")


class Bug(Enum):
    """These bugs can be injected, and the simulation must detect each."""

    NO_FSYNC = auto()
    """A commit is acknowledged before it is durable."""
    OUT_OF_ORDER = auto()
    """A commit does not wait for the earlier ones of its shards."""
    CHECKPOINT_OVERTAKES = auto()
    """A checkpoint does not wait for the commits in progress."""
    LOOP_TRUSTS_WAKE_UP = auto()
    """A commit on the event loop mistakes any wake-up for the completion of its fsync."""
    LOOP_IGNORES_EARLIER = auto()
    """A commit on the event loop does not announce its wait for an earlier one, which the same loop must finish."""
    TRUNCATES_OTHER_SHARDS = auto()
    """One shard's checkpoint deletes records that other shards need."""
    TRUNCATES_OPEN_LOADS = auto()
    """The records of an open transaction are not retained."""


_PATCHES: Mapping[Bug, tuple[object, str, object]] = {
    Bug.NO_FSYNC: (LocalWal, "wait", lambda *_: None),
    Bug.OUT_OF_ORDER: (commit, "_wait_for", lambda _: iter(())),
    Bug.LOOP_TRUSTS_WAKE_UP: (LocalWal, "is_durable", lambda *_: True),
    Bug.LOOP_IGNORES_EARLIER: (Signal, "ready", lambda _: iter(())),
    Bug.CHECKPOINT_OVERTAKES: (commit.ShardMutex, "__enter__", lambda _: None),
    Bug.TRUNCATES_OTHER_SHARDS: (LocalWal, "retain", lambda *_: None),
    Bug.TRUNCATES_OPEN_LOADS: (
        LocalWal,
        "append_operations",
        lambda wal, name, number, body: wal._append(EntryKind.OPERATIONS, name, {number: body}),
    ),
}


class Node:
    """A `Node` opens and recovers the shards. `logs` and `files` are the directories of the WAL and the shard files."""

    def __init__(self, logs: Path, files: Path, segment_bytes: int) -> None:
        self.transactions = Transactions(lambda _: nullcontext())
        self.wal = self.transactions.local_wal = LocalWal(logs, DATABASE, os.fdatasync)
        self.wal.log._segment_bytes = segment_bytes
        self.instance = duck.open_instance(threads=1)
        try:
            for number in SHARDS:
                shard.attach(self.instance, number, file_of(files, number), DATABASE)
                self.transactions.add_shard(number, self.instance)
            self.transactions.recover(self.instance)
        except BaseException:
            self.close()
            raise

    def rows(self) -> list[Row]:
        """Return all committed rows, ordered by shard and then by commit."""
        self.transactions.flush_memtables()
        queries = [f"SELECT {number}, number FROM {table(number)} ORDER BY rowid" for number in SHARDS]
        return [row for query in queries for row in duck.rows(self.instance, query)]

    def begin(self, rows: Sequence[Row], *, is_load: bool) -> Transaction:
        """Insert rows in a new transaction and return it. `is_load` writes them to the WAL ahead of the commit."""
        transaction = self.transactions.begin("test")
        for home, number in rows:
            connection = self.instance.cursor()
            writer = ShardWriter(self.transactions.stores[home], connection, transaction.id, rebuilds=False)
            transaction.writers[home] = writer
            writer.begin()
            writer.execute(f"INSERT INTO {table(home)} VALUES ({number})")
            if is_load:
                writer.log_all()
        return transaction

    def begin_in_memory(self, rows: Sequence[Row]) -> Transaction:
        """Insert rows into the write sets of a new transaction."""
        transaction = self.transactions.begin("test")
        for home, number in rows:
            writer = ShardWriter(
                self.transactions.stores[home], self.instance, transaction.id, rebuilds=False
            )
            transaction.writers[home], writer.rows = writer, WriteSet()
            writer.rows.put(_LAYOUT, (number,), (number,), None)
            writer.record_rows(writer.rows)
        return transaction

    def close(self) -> None:
        """Close the WAL and the shards without a checkpoint. After a simulated kill, this only releases resources."""
        with suppress(KilledError):
            self.wal.log.close()
        for store in self.transactions.stores.values():
            store.close()
        self.instance.close()


class Simulation:
    """A `Simulation` is one seeded run."""

    def __init__(self, seed: int, bug: Bug | None = None, trace: Callable[[str], None] | None = None) -> None:
        self.counts: Counter[str] = Counter()
        self._rng = Random(seed)
        self._bug = bug
        self._trace = trace or (lambda _: None)
        self._segment_bytes = self._rng.choice((1, 300, 1000))
        self._numbers = itertools.count()
        self._committed: list[Row] = []
        self._in_progress: list[list[Row]] = []
        self._open: list[tuple[Transaction, list[Row]]] = []
        self._stopped = threading.local()
        self._is_killed = False

    def run(self) -> None:
        """Run the random steps and a final restart, checking the rows after each. Raises Violation."""
        with ExitStack() as stack:
            folder = Path(stack.enter_context(tempfile.TemporaryDirectory()))
            self._logs, self._files = folder / "wal", folder / "files"
            make_files(self._files)
            stack.enter_context(patch.object(shard_log, "_PREALLOCATED_BYTES", 100))
            stack.enter_context(patch.object(crashpoints, "reach", self._on_crash_point))
            if self._bug is not None:
                stack.enter_context(patch.object(*_PATCHES[self._bug]))
            self._disk = CrashingDisk(self._logs, self._rng, self._check_crash, share=0)
            stack.enter_context(self._disk.watched())
            SegmentedLog.open(self._logs, database_id=DATABASE, shard=ALL_SHARDS, sync=os.fdatasync).close()
            save_checkpoints(self._logs, {})
            self._disk._share, self._disk.is_killed = 0.02, self._kill
            try:
                self._recover()
                for _ in range(STEPS):
                    self._step()
                self._restart()
            except Error as error:
                raise Violation(f"{error.sqlstate}: {error.message}") from error
            finally:
                self._disk._share = 0
                with suppress(KilledError):
                    self._node.wal.log.close()
                self._node.instance.close()

    def _count(self, event: str) -> None:
        self.counts[event] += 1
        self._trace(event)

    def _step(self) -> None:
        steps = (
            self._commit,
            self._commit_on_loop,
            self._begin,
            self._roll_back,
            self._checkpoint,
            self._restart,
        )
        try:
            self._rng.choices(steps, (4, 2, 3, 1, 4, 2))[0]()
            self._check(self._node)
        except KilledError, Error:
            if not self._is_killed:
                raise
        if self._is_killed:
            self._count("kill")
            self._restart()

    def _kill(self) -> bool:
        self._is_killed = self._is_killed or self._rng.random() < 0.01
        return self._is_killed

    def _check_crash(self, copy: Path) -> None:
        self._count("crash")
        files = copy.with_name("files after a crash")
        shutil.copytree(self._files, files)
        try:
            with closing(Node(copy, files, self._segment_bytes)) as node:
                self._check(node)
        finally:
            shutil.rmtree(files)

    def _check(self, node: Node) -> None:
        found, allowed = node.rows(), itertools.accumulate(self._in_progress, initial=self._committed)
        if all(found != sorted(rows, key=lambda row: row[0]) for rows in allowed):
            raise Violation(f"found {found}; committed {self._committed}, in progress {self._in_progress}")

    def _restart(self) -> None:
        self._count("restart")
        self._node.close()
        self._recover()

    def _recover(self) -> None:
        while True:
            self._is_killed = False
            with suppress(KilledError):
                self._node = Node(self._logs, self._files, self._segment_bytes)
                self._check(self._node)
                self._committed, self._in_progress, self._open = self._node.rows(), [], []
                return

    def _begin(self) -> None:
        number = next(self._numbers)
        rows = [(home, number) for home in self._rng.sample(SHARDS, self._rng.randint(1, len(SHARDS)))]
        self._open.append((self._node.begin(rows, is_load=self._rng.random() < 0.5), rows))

    def _roll_back(self) -> None:
        if self._open:
            self._count("rollback")
            self._node.transactions.roll_back(self._open.pop()[0])

    def _checkpoint(self) -> None:
        for number in self._rng.sample(SHARDS, self._rng.randint(1, len(SHARDS))):
            if self._node.transactions.stores[number].checkpoint():
                self._count("checkpoint")

    def _commit(self) -> None:
        """Commit some of the open transactions concurrently."""
        self._begin()
        self._rng.shuffle(self._open)
        count = self._rng.randint(1, len(self._open))
        with ThreadPoolExecutor(count + 1) as pool, ExitStack() as releases:
            futures = [one for _ in range(count) if (one := self._log_commit(pool, releases))]
            if futures and self._rng.random() < 0.4:
                store = self._node.transactions.stores[self._in_progress[-1][0][0]]
                futures.append(pool.submit(store.checkpoint))
                wait(futures[-1:], 5 * _HEAD_START_S)
        for future in futures:
            future.result()
        self._committed += itertools.chain(*self._in_progress)
        self._in_progress = []

    def _commit_on_loop(self) -> None:
        """Interleave the steps of commits with the WAL writer's fsyncs. Any of them may be woken too early."""
        rng, node, tasks, appends = self._rng, self._node, [], []
        with ExitStack() as unfinished:
            for number in itertools.islice(self._numbers, rng.randint(1, 4)):
                rows = [(home, number) for home in rng.sample(SHARDS, rng.randint(1, len(SHARDS)))]
                self._in_progress.append(rows)
                tasks.append(
                    unfinished.enter_context(
                        closing(node.transactions.commit_task(node.begin_in_memory(rows)))
                    )
                )
                with patch.object(WalWriter, "request", lambda _, append, __: appends.append(append)):
                    self._step_on_loop(tasks[-1])(None)
            suspended = tasks[:]
            for append in appends[: rng.randint(len(tasks) // 2, len(tasks))]:
                append()
            while suspended:
                if rng.random() < 0.5:
                    node.wal.log.sync(node.wal.log.last_sequence)
                if self._step_on_loop(task := rng.choice(suspended)) is BLOCKING:
                    suspended.remove(task)
            for task in tasks:
                self._count("commit on the loop" if task.gi_frame is None else "commit moved to a thread")
                complete(task)
                self._committed += self._in_progress.pop(0)
            for append in appends:  # The WAL writer runs late for commits that moved to a thread.
                append()

    def _step_on_loop(self, task):
        """Advance a commit task by one step, and return what it waits for next, or BLOCKING if it has ended.

        Raises Violation if the step would block the event loop.
        """

        def check(is_over):
            if not is_over:
                raise Violation("a commit blocks the event loop, or goes on before its wait is over")

        with (
            patch.object(Signal, "wait", lambda signal: check(signal.is_set)),
            patch.object(SegmentedLog, "sync", lambda log, sequence: check(sequence <= log.durable_sequence)),
        ):
            return next(task, BLOCKING)

    def _log_commit(self, pool: ThreadPoolExecutor, releases: ExitStack) -> Future[Any] | None:
        """Start a commit that stops after its WAL append. Return its future, or None if the disk was full."""
        transaction, rows = self._open.pop()
        stopped, released = threading.Event(), threading.Event()

        def run() -> None:
            self._stopped.events = stopped, released
            self._node.transactions.commit(transaction)

        is_full = self._rng.random() < 0.1
        self._disk.is_full = lambda: is_full
        self._in_progress.append(rows)
        future = pool.submit(run)
        future.add_done_callback(lambda _: stopped.set())
        releases.callback(wait, [future], _HEAD_START_S)
        releases.callback(released.set)
        stopped.wait()
        self._disk.is_full = lambda: False
        if not future.done():
            self._count("commit" if len(self._in_progress) == 1 else "concurrent commit")
            return future
        error = future.exception()
        if not (isinstance(error, Error) and error.sqlstate == "53100" and error.outcome_known):
            future.result()
        self._count("full disk")
        self._in_progress.pop()
        return None

    def _on_crash_point(self, name: str) -> None:
        if name == "decision-appended" and hasattr(self._stopped, "events"):
            stopped, released = self._stopped.events
            stopped.set()
            released.wait()
