"""The WAL as transactions see it: a local file (`local_wal.py`) or a Raft log (`replication/shard_log.py`)."""

from __future__ import annotations

from collections.abc import Callable, Collection, Mapping
from typing import Protocol

from ..storage.log import Entry, EntryKind
from ..tasks import Task, Wake


class CommitLog(Protocol):
    """One shard's part of the WAL. Records of other shards come between its own."""

    @property
    def last_sequence(self) -> int:
        """The sequence of the shard's last record."""

    @property
    def size_bytes(self) -> int:
        """The size of the shard's operations since its last checkpoint."""

    def append(self, kind: EntryKind, transaction: str, body: bytes) -> int:
        """Add OPERATIONS or an ABORT, not yet durable; its sequence. Raises errors.Error, and then adds nothing."""

    def read(self, sequence: int) -> Entry:
        """OPERATIONS of a transaction that has not ended."""

    def prepare_checkpoint(self) -> None:
        """Raise OperationalError unless all that the shard has applied is durable, and the disk has space for it.

        The checkpoint will contain the shard's commits so far, and none that follow.
        """

    def checkpointed(self, applied: int) -> None:
        """The shard's file has all that was prepared, up to this commit. The caller holds the shard's mutex."""


class Wal(Protocol):
    """One log for all shards. is_replicated: whether it is a `ClusterLog`."""

    is_replicated: bool

    def shard_log(self, number: int) -> CommitLog:
        """The log as a shard sees it."""

    def append_commit(
        self, transaction: str, operations: Mapping[int, bytes], modes: Collection[str], /
    ) -> int:
        """Add a commit record; its sequence, for `wait`. Raises errors.Error, and then adds nothing.

        operations: by shard. modes: the replication modes of the tables written.
        """

    def log_and_wake(self, append: Callable[[], int], size_bytes: int, wake: Wake, /) -> None:
        """Have a commit appended and made durable without blocking the caller, and then call back.

        append: returns the sequence, or 0. The callback also comes if that was not called, or anything has failed.
        """

    def is_durable(self, sequence: int) -> bool:
        """Return whether `wait` would succeed at once."""

    def wait(self, sequence: int) -> None:
        """Return when a commit is durable.

        Raises errors.Error. With `outcome_known=False` it may be replayed later, and every later `wait` for a commit
        in progress raises too.
        """

    def applied(self, sequence: int) -> None:
        """A commit is visible on all its shards."""


class ClusterLog(Wal, Protocol):
    """A WAL that other nodes replicate."""

    def acknowledge(self, sequence: int, modes: Collection[str]) -> Task[None]:
        """Return when as many nodes have what is committed up to a sequence as these modes ask for."""
