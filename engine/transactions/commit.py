"""The commit path handles a transaction on one shard or several, embedded or in a cluster.

A commit appends its WAL record, waits for the earlier commits of its shards, waits until the record is durable, and
applies it. Records appended during one fsync or quorum wait share the next one. A commit is a task (`engine/tasks.py`),
so one that has only write sets can run on an event loop (`wal_writer.py`).

A transaction commits on all its shards or on none. Each shard applies commits one at a time, in WAL order. A paused
shard delays only the commits that write to it. A durable commit always succeeds: if DuckDB fails to apply it, the
supervisor ensures that it is replayed before anything is read.

See `storage/commit_log.py` for durability, `storage/store.py` for checkpoints, and `recovery.py` for
replay.
"""

from __future__ import annotations

import itertools
import threading
from collections.abc import Callable, Iterable, Mapping, Sequence
from contextlib import AbstractContextManager, nullcontext, suppress
from functools import partial
from typing import TYPE_CHECKING

from .. import crashpoints
from ..adapter.memory_budget import MemoryBudget
from ..errors import Error, OperationalError
from ..lazy import dataclass
from ..storage.gate import CommitGate
from ..storage.shard_mutex import ShardMutex
from ..storage.supervisor import Supervisor
from ..tasks import BLOCKING, Signal, Task

if TYPE_CHECKING:
    from ..storage.commit_log import Wal
    from ..storage.store import ShardStore
    from ..storage.write_set import WriteSet
    from .transaction import Transaction
    from .writer import ShardWriter

ApplyHook = Callable[[Sequence[int]], AbstractContextManager[None]]
"""This hook takes shard numbers and returns a context manager that is held while a commit changes those shards."""


@dataclass(slots=True)
class _Commit:
    """A `_Commit` is the state of a commit in progress.

    `operations` is keyed by shard. `earlier` signals the ends of the previous commits on these shards. `error` is the
    exception that the commit must raise.
    """

    wal: Wal | None
    transaction: Transaction
    writers: Sequence[ShardWriter]
    operations: Mapping[int, bytes]
    ended: Signal
    may_be_logged: bool = False
    sequence: int = 0
    earlier: Sequence[Signal] = ()
    error: Exception | None = None

    @property
    def is_in_memory(self) -> bool:
        """Return whether all the commit's writes go to memtables, so that it needs no DuckDB commit."""
        return all(writer.rows for writer in self.writers)


class CommitPipeline:
    """The `CommitPipeline` orders, logs and applies the commits of one database. It is thread-safe."""

    def __init__(
        self, gate: CommitGate, applying: ApplyHook, supervisor: Supervisor, memory: MemoryBudget
    ) -> None:
        self._gate = gate
        self._supervisor = supervisor
        self._memory = memory
        self._applying = applying
        self._admission = threading.Condition(threading.Lock())
        self._latest = Signal(is_set=True)
        """This signal is set when the most recently logged commit has ended."""
        self._sequences = itertools.count(1)

    def new_mutex(self) -> ShardMutex:
        """Create the mutex for a new shard."""
        return ShardMutex(self._admission)

    def commit(self, wal: Wal | None, transaction: Transaction, writers: Sequence[ShardWriter]) -> Task[None]:
        """Make the writes durable and visible. `wal` is None for an in-memory database. Raises errors.Error."""
        transaction.enter("commit" if len(writers) == 1 else "decide")
        for writer in writers:
            if not writer.rows:
                yield BLOCKING
                writer.store.memtable.flush()  # Before logging, a failure only aborts the transaction.
                writer.verify()
        operations = {} if wal is None else {writer.number: writer.encode_pending() for writer in writers}
        commit = _Commit(wal, transaction, writers, operations, Signal())
        try:
            interrupt = yield from self._run(commit)
        except Error:
            raise
        except BaseException:
            with self._admission:  # Keep the WAL writer from logging the commit later.
                commit.error = error = OperationalError("a commit was interrupted")
            if commit.may_be_logged:  # No later record may overtake this one.
                self._abandon(wal, writers, error)
            raise
        finally:
            commit.ended.set()
        crashpoints.reach("acknowledged")
        if interrupt is not None:
            raise interrupt

    def keep_replayed(self, writes: Mapping[ShardStore, tuple[WriteSet, int]]) -> None:
        """Add what another node has committed to the memtables of some shards, each with its last WAL sequence.

        Like a local commit of write sets, this goes on during a checkpoint. Raises errors.Error without an effect.
        """
        ended = Signal()
        with self._admission:
            self._admission.wait_for(lambda: not any(one.mutex.excludes(is_write_set=True) for one in writes))
            for store in writes:
                store.check()
            earlier = [store.mutex.last_commit for store in writes]
            for store in writes:
                store.mutex.last_commit = ended
        try:
            for commit in earlier:
                commit.wait()
            with self._applying([store.number for store in writes]), self._gate.committing():
                for store, (rows, sequence) in writes.items():
                    store.keep(rows, sequence)
        finally:
            ended.set()

    def _run(self, commit: _Commit) -> Task[KeyboardInterrupt | None]:
        """Log a commit, wait for its shards' earlier commits, and apply it. Return any deferred interrupt."""
        wal, interrupt = commit.wal, None
        if wal is None:
            self._log(commit)
        else:
            log_and_wake = partial(
                wal.log_and_wake, partial(self._log, commit), sum(map(len, commit.operations.values()))
            )
            yield log_and_wake
        if not commit.sequence:
            yield BLOCKING
            is_contended = not self._latest.is_set and commit.is_in_memory
            if is_contended and wal is not None and not wal.is_replicated:
                # This thread then sleeps once, instead of for the log, the earlier commits and the fsync in turn.
                log_and_wake(partial(self._finish_for_thread, commit, woken := Signal()))
                interrupt = yield from _wait_for([woken])
            if not commit.sequence:
                self._log(commit, waits=True)
        if commit.error is not None:
            raise commit.error
        crashpoints.reach("decision-appended")
        if not commit.ended.is_set:
            interrupt = (yield from _wait_for(commit.earlier)) or interrupt
            if not self._try_finish(commit):
                yield BLOCKING
                self._finish(commit)
        return interrupt

    def _try_finish(self, commit: _Commit) -> bool:
        """Apply a durable, memtable-only commit and return True, or return False if finishing might block."""
        return (
            commit.is_in_memory
            and (commit.wal is None or commit.wal.is_durable(commit.sequence))
            and self._gate.try_commit(partial(self._finish, commit))
        )

    def _finish_for_thread(self, commit: _Commit, woken: Signal) -> None:
        """Finish a commit on the WAL writer's thread if that cannot block, and wake the committing thread."""
        try:
            if (
                commit.sequence
                and all(signal.is_set for signal in commit.earlier)
                and self._try_finish(commit)
            ):
                commit.ended.set()
        except Exception as error:
            commit.error = error
        finally:
            woken.set()

    def _log(self, commit: _Commit, *, waits: bool = False) -> int:
        """Append a commit's record and return its sequence, or 0 if it has failed or would have to wait for a shard.

        The WAL writer may call this at the same time as the commit's own thread, or later. Only one of them appends.
        """
        transaction, writers, wal = commit.transaction, commit.writers, commit.wal
        with self._admission:
            while not (commit.may_be_logged or commit.error or commit.ended.is_set):
                if any(writer.store.mutex.excludes(is_write_set=bool(writer.rows)) for writer in writers):
                    if not waits:
                        break
                    self._admission.wait()
                    continue
                try:
                    self._admit(transaction, writers)
                    commit.may_be_logged, self._latest = True, commit.ended
                    if wal is None:
                        sequence = next(self._sequences)
                    else:
                        sequence = wal.append_commit(transaction.log_id, commit.operations, transaction.modes)
                except Exception as error:
                    commit.error = error
                    break
                commit.earlier = [writer.store.mutex.last_commit for writer in writers]
                for writer in writers:
                    writer.store.mutex.last_commit = commit.ended
                commit.sequence = sequence  # Last, since its task reads this without the lock.
        return commit.sequence

    def _admit(self, transaction: Transaction, writers: Sequence[ShardWriter]) -> None:
        """Raise if the commit must not be logged: DuckDB is down or has restarted, or a shard has failed."""
        self._supervisor.check(transaction.generation)
        for writer in writers:
            writer.store.check()

    def _finish(self, commit: _Commit, number: int | None = None) -> None:
        """Wait until a logged commit is durable, and then apply it. It must be next on all its shards.

        `number` is the commit's number if the caller is already inside the commit gate.
        """
        wal, transaction, writers, sequence = commit.wal, commit.transaction, commit.writers, commit.sequence
        if wal is not None:
            wal.wait(sequence)
        crashpoints.reach("decision-synced")
        if len(writers) > 1:
            transaction.enter("apply")
        self._apply(writers, sequence, self._gate.committing() if number is None else nullcontext(number))
        if wal is None:
            self._supervisor.check()  # There is nothing to replay.
        else:
            wal.applied(sequence)

    def _apply(
        self, writers: Sequence[ShardWriter], sequence: int, gate: AbstractContextManager[int]
    ) -> None:
        """Apply a durable commit to each shard's memtable or DuckDB, while no reader can take a snapshot."""
        in_duckdb = [writer for writer in writers if not writer.rows]
        with self._memory.reserve() if in_duckdb else nullcontext():
            for writer in in_duckdb:
                with suppress(Error):  # `apply` retries this, but inside the gate.
                    writer.store.memtable.flush()
            with self._applying([writer.number for writer in writers]), gate as number:
                for writer in writers:
                    writer.apply(sequence)
                    writer.committed = number
                    crashpoints.reach("decision-applied")

    def _abandon(self, wal: Wal | None, writers: Sequence[ShardWriter], error: Error) -> None:
        """Force a recovery from the WAL after an interrupted commit that may have been logged.

        This restarts the DuckDB instance. In a cluster, it also marks the commit's shards as failed.
        """
        if wal is not None and wal.is_replicated:
            for writer in writers:  # The Raft log waits for this commit, so the node has to start again.
                writer.store.fail(error)
        self._supervisor.report(error)


def _wait_for(commits: Iterable[Signal]) -> Task[KeyboardInterrupt | None]:
    """Wait for commits to end. Return an interrupt instead of raising it, since a logged commit must finish."""
    interrupt = None
    for commit in commits:
        while not commit.is_set:
            try:
                yield from commit.ready()
                commit.wait()
            except KeyboardInterrupt as error:
                interrupt = error
    return interrupt
