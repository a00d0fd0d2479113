"""The commit of a transaction, on one shard or several, embedded or in a cluster.

Each session appends its own WAL record, waits for the earlier commits of its shards, waits until the record is durable,
and applies it. Records appended during one fsync or quorum wait share the next one. A commit is a task
(`engine/tasks.py`), so one that has only write sets needs no thread.
Promises: a transaction commits on all its shards or on none. Each shard applies commits one at a time, in WAL order.
A paused shard delays only the commits that write to it. A commit that is durable succeeds: if DuckDB fails to apply it,
the supervisor has it replayed before anything is read.
Leaves to others: durability (`commit_log.py`), checkpoints (`store.py`), replay (`recovery.py`).
"""

from __future__ import annotations

import itertools
import threading
from collections.abc import Callable, Iterable, Iterator, Sequence
from contextlib import AbstractContextManager, contextmanager, nullcontext, suppress
from functools import partial
from typing import TYPE_CHECKING

from .. import crashpoints
from ..errors import Error, OperationalError
from ..storage.memory_budget import MemoryBudget
from ..tasks import BLOCKING, Signal, Task
from .gate import CommitGate
from .supervisor import Supervisor

if TYPE_CHECKING:
    from .commit_log import Wal
    from .transaction import Transaction
    from .writer import ShardWriter

Applying = Callable[[Sequence[int]], AbstractContextManager[None]]
"""Told which shards are about to change, for as long as they do."""


class ShardMutex:
    """Its holder has a shard to itself: commits in progress have ended, and new ones wait before they are logged."""

    def __init__(self, admission: threading.Condition) -> None:
        self.is_held = False
        self.admits_write_sets = False
        self.last_commit = Signal(is_set=True)
        """It is set when the shard's most recently logged commit has ended."""
        self._admission = admission

    def __enter__(self) -> None:
        with self._admission:
            self._admission.wait_for(lambda: not self.is_held)
            self.is_held = True
        try:
            self.last_commit.wait()
        except BaseException:
            self.__exit__()
            raise

    @contextmanager
    def admitting_write_sets(self) -> Iterator[None]:
        """For its holder: commits that only add to the shard's memtable go on inside the block, and end with it."""
        with self._admission:
            self.admits_write_sets = True
            self._admission.notify_all()
        try:
            yield
        finally:
            with self._admission:
                self.admits_write_sets = False
            self.last_commit.wait()

    def excludes(self, writer: ShardWriter) -> bool:
        """Whether a commit has to wait before it is logged."""
        return self.is_held and not (self.admits_write_sets and writer.rows)

    def __exit__(self, *_: object) -> None:
        with self._admission:
            self.is_held = False
            self._admission.notify_all()


class CommitPipeline:
    """That of one database. Safe for threads."""

    def __init__(
        self, gate: CommitGate, applying: Applying, supervisor: Supervisor, memory: MemoryBudget
    ) -> None:
        self._gate = gate
        self._supervisor = supervisor
        self._memory = memory
        self._applying = applying
        self._admitting = threading.Lock()
        self._admission = threading.Condition(self._admitting)
        self._sequences = itertools.count(1)

    def new_mutex(self) -> ShardMutex:
        """The mutex for a new shard."""
        return ShardMutex(self._admission)

    def commit(self, wal: Wal | None, transaction: Transaction, writers: Sequence[ShardWriter]) -> Task[None]:
        """Make the writes durable and visible. wal: None in memory. Raises errors.Error."""
        transaction.enter("commit" if len(writers) == 1 else "decide")
        for writer in writers:
            if not writer.rows:
                yield BLOCKING
                writer.store.memtable.flush()  # Before logging, a failure only aborts the transaction.
                writer.verify()
        operations = {} if wal is None else {writer.number: writer.inline() for writer in writers}
        if self._admitting.locked() or (
            wal is not None and wal.would_block(sum(map(len, operations.values())))
        ):
            yield BLOCKING
        mutexes = [writer.store.mutex for writer in writers]
        may_be_logged, waits, ended = False, False, Signal()
        try:
            while True:
                with self._admitting:
                    if may_be_logged := self._admit(transaction, writers, waits):
                        if wal is None:
                            sequence = next(self._sequences)
                        else:
                            sequence = wal.append_commit(transaction.log_id, operations, transaction.modes)
                        earlier = [mutex.last_commit for mutex in mutexes]
                        for mutex in mutexes:
                            mutex.last_commit = ended
                        break
                yield BLOCKING
                waits = True
            crashpoints.reach("decision-appended")
            if wal is not None:
                yield partial(wal.when_durable, sequence)
            interrupt = yield from _wait_for(earlier)
            if self._gate.delays_commits or (wal is not None and not wal.is_durable(sequence)):
                yield BLOCKING
            self._finish(wal, transaction, writers, sequence)
        except BaseException as error:
            if may_be_logged and not isinstance(error, Error):  # No later record may overtake this one.
                self._abandon(wal, writers, OperationalError("a commit was interrupted"))
            raise
        finally:
            ended.set()
        crashpoints.reach("acknowledged")
        if interrupt is not None:
            raise interrupt

    def _admit(self, transaction: Transaction, writers: Sequence[ShardWriter], waits: bool) -> bool:
        """Return whether a commit may be logged now. Raises errors.Error if it never may."""
        while any(writer.store.mutex.excludes(writer) for writer in writers):
            if not waits:
                return False
            self._admission.wait()
        self._supervisor.check(transaction.generation)
        for writer in writers:
            writer.store.check()
        return True

    def _finish(
        self, wal: Wal | None, transaction: Transaction, writers: Sequence[ShardWriter], sequence: int
    ) -> None:
        """Complete a logged commit that is next on all its shards."""
        if wal is not None:
            wal.wait(sequence)
        crashpoints.reach("decision-synced")
        if len(writers) > 1:
            transaction.enter("apply")
        self._apply(writers, sequence)
        if wal is None:
            self._supervisor.check()  # There is nothing to replay.
        else:
            wal.applied(sequence)

    def _apply(self, writers: Sequence[ShardWriter], sequence: int) -> None:
        in_duckdb = [writer for writer in writers if not writer.rows]
        with self._memory.reserve() if in_duckdb else nullcontext():
            for writer in in_duckdb:
                with suppress(Error):  # `apply` retries this, but inside the gate.
                    writer.store.memtable.flush()
            with self._applying([writer.number for writer in writers]), self._gate.committing() as number:
                for writer in writers:
                    writer.apply(sequence)
                    writer.committed = number
                    crashpoints.reach("decision-applied")

    def _abandon(self, wal: Wal | None, writers: Sequence[ShardWriter], error: Error) -> None:
        """Leave a commit that may be logged to recovery."""
        if wal is not None and wal.is_replicated:
            for writer in writers:  # The Raft log waits for this commit, so the node has to start again.
                writer.store.fail(error)
        self._supervisor.report(error)


def _wait_for(commits: Iterable[Signal]) -> Task[KeyboardInterrupt | None]:
    """Wait until these have ended. An interrupt is returned, because a logged commit has to finish."""
    interrupt = None
    for commit in commits:
        while not commit.is_set:
            try:
                yield from commit.ready()
                commit.wait()
            except KeyboardInterrupt as error:
                interrupt = error
    return interrupt
