"""Defines the interface of the WAL, which is the same for a local file and for a Raft log."""

from __future__ import annotations

from collections.abc import Callable, Collection, Mapping
from typing import Protocol

from ..tasks import Task, Wake
from ..wal.log import Entry, EntryKind


class CommitLog(Protocol):
    """A `CommitLog` is one shard's view of the WAL, in which its records are interleaved with other shards'."""

    @property
    def last_sequence(self) -> int:
        """Return the sequence number of the shard's last record."""

    @property
    def size_bytes(self) -> int:
        """Return the size of the shard's operations since its last checkpoint."""

    def append(self, kind: EntryKind, transaction: str, body: bytes) -> int:
        """Append an OPERATIONS or ABORT record, not yet durably, and return its sequence number.

        Raises errors.Error, in which case nothing is appended.
        """

    def read(self, sequence: int, transaction: str) -> Entry:
        """Read back an OPERATIONS record of a transaction that is still open or prepared. Raises errors.Error."""

    def prepare_checkpoint(self) -> None:
        """Raise OperationalError unless all that the shard has applied is durable, and the disk has space for it.

        The checkpoint will contain the shard's commits so far, and none that follow.
        """

    def checkpointed(self, applied: int) -> None:
        """Record that the prepared checkpoint is complete up to commit `applied`.

        The caller holds the shard's mutex.
        """


class Wal(Protocol):
    """A `Wal` is the log that all shards share. `is_replicated` is true for a `ClusterLog`."""

    is_replicated: bool

    def shard_log(self, number: int) -> CommitLog:
        """Return a shard's view of the WAL."""

    def append_commit(
        self, transaction: str, operations: Mapping[int, bytes], modes: Collection[str], /
    ) -> int:
        """Append a commit record, and return its sequence number for `wait`.

        `operations` is keyed by shard, and `modes` are the replication modes of the tables written. Raises
        errors.Error, in which case nothing is appended.
        """

    def log_and_wake(self, append: Callable[[], int], size_bytes: int, wake: Wake, /) -> None:
        """Append a commit and make it durable without blocking the caller, and then call `wake`.

        `append` returns the sequence number, or 0. `wake` is called even if `append` was not, or if anything failed.
        """

    def is_durable(self, sequence: int) -> bool:
        """Return whether the commit with this sequence number is already durable, without blocking."""

    def wait(self, sequence: int) -> None:
        """Return when a commit is durable.

        Raises errors.Error. With `outcome_known=False` it may be replayed later, and every later `wait` for a commit
        in progress raises too.
        """

    def applied(self, sequence: int) -> None:
        """Record that a commit is visible on all its shards."""


class ClusterLog(Wal, Protocol):
    """A `ClusterLog` is a WAL that other nodes replicate."""

    def acknowledge(self, sequence: int, modes: Collection[str]) -> Task[None]:
        """Wait until the commits up to `sequence` have reached as many nodes as the replication `modes` require."""
