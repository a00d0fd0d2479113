"""The Raft log as a node's WAL: what `transactions/commit_log.py` asks for.

Leaves to others: the log itself (`journal.py`), when it is compacted (`replica.py`).
"""

from __future__ import annotations

from collections.abc import Callable, Collection, Mapping
from pathlib import Path

from ..storage.directory import check_checkpoint_space
from ..storage.log import Entry, EntryKind
from ..tasks import BLOCKING, Task, Wake
from .journal import Journal
from .records import Kind, Record

_KINDS = {EntryKind.OPERATIONS: Kind.OPERATIONS, EntryKind.ABORT: Kind.ABORT}
_REWRITTEN_BYTES = 16 << 20
"""A checkpoint also writes anew what a table's last rows are stored with."""


class ClusterLog:
    """All shards of a node. directory: that of the database."""

    is_replicated = True

    def __init__(self, journal: Journal, directory: Path) -> None:
        self.journal = journal
        self.shards: dict[int, ShardPart] = {}
        self._directory = directory

    def shard_log(self, number: int) -> ShardPart:
        """The log as a shard sees it."""
        return self.shards.setdefault(number, ShardPart(self.journal, number, self._directory))

    def append_commit(self, transaction: str, operations: Mapping[int, bytes], modes: Collection[str]) -> int:
        """As `Wal.append_commit`."""
        index = self.journal.append(Record(Kind.COMMIT, transaction, operations))
        if self.journal.acknowledging.is_asynchronous(modes):
            self.journal.need_not_wait(index)
        for number, encoded in operations.items():
            self.shards[number].note(index, len(encoded))
        return index

    def log_and_wake(self, append: Callable[[], int], size_bytes: int, wake: Wake) -> None:
        """As `Wal.log_and_wake`. An append only adds to memory: Raft's own thread writes the log."""
        if not self.journal.would_block(size_bytes) and (sequence := append()):
            self.journal.when_decided(sequence, wake)
        else:
            wake()

    def is_durable(self, sequence: int) -> bool:
        """As `Wal.is_durable`."""
        return self.journal.may_apply(sequence)

    def wait(self, sequence: int) -> None:
        """As `Wal.wait`."""
        self.journal.wait(sequence)

    def applied(self, sequence: int) -> None:
        """What a sequence says can be seen on all its shards."""
        self.journal.applied(sequence)

    def acknowledge(self, sequence: int, modes: Collection[str]) -> Task[None]:
        """Return when as many nodes have what is committed up to a sequence as these modes ask for."""
        if not self.journal.is_acknowledged(sequence, modes):
            yield BLOCKING
            self.journal.acknowledge(sequence, modes)


class ShardPart:
    """The entries of one shard in the cluster's log.

    last_sequence: of its last entry. size_bytes: what its entries take since the last checkpoint. covered: up to where
    the shard does not need the cluster's log.
    """

    def __init__(self, journal: Journal, number: int, directory: Path) -> None:
        self.last_sequence = 0
        self.size_bytes = 0
        self.covered = 0
        self._checkpointing = (0, 0)
        """`covered` and `size_bytes` when the latest checkpoint began."""
        self._journal = journal
        self._number = number
        self._directory = directory

    def opened_at(self, applied: int) -> None:
        """The shard's file has its entries up to this one; the log may have earlier ones of what is committed later."""
        self.last_sequence = applied
        self.covered = self._journal.needed_from() - 1

    def note(self, index: int, size_bytes: int) -> None:
        """An entry of the shard is in the log."""
        self.last_sequence = max(self.last_sequence, index)
        self.size_bytes += size_bytes

    def append(self, kind: EntryKind, transaction: str, body: bytes) -> int:
        """Add OPERATIONS or an ABORT. Raises NotPrimaryError."""
        index = self._journal.append(Record(_KINDS[kind], transaction, {self._number: body}))
        self.note(index, len(body))
        return index

    def read(self, sequence: int) -> Entry:
        """OPERATIONS of a transaction that has not ended."""
        record = self._journal.read(sequence)
        return Entry(sequence, 0, EntryKind.OPERATIONS, "", (record.operations or {})[self._number])

    def prepare_checkpoint(self) -> None:
        """As `CommitLog.prepare_checkpoint`."""
        self._journal.wait_for_early(self.last_sequence)
        check_checkpoint_space(self._directory, self.size_bytes + _REWRITTEN_BYTES)
        self._checkpointing = self._journal.needed_from() - 1, self.size_bytes

    def checkpointed(self, applied: int) -> None:  # noqa: ARG002  (the journal knows it for all shards)
        """A checkpoint was written: the shard's file has all that was applied when it was prepared."""
        self.covered, size_bytes = self._checkpointing
        self.size_bytes -= size_bytes
