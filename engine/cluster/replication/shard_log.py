"""The shard log adapts the Raft log to the WAL interface of `storage/commit_log.py`.

`journal.py` manages the log, and `replica.py` decides when to compact it.
"""

from __future__ import annotations

from collections.abc import Callable, Collection, Mapping
from pathlib import Path

from ...disk.directory import check_checkpoint_space
from ...tasks import BLOCKING, Task, Wake
from ...wal.log import Entry, EntryKind
from .journal import Journal
from .records import Kind, Record

_KINDS = {EntryKind.OPERATIONS: Kind.OPERATIONS, EntryKind.ABORT: Kind.ABORT}
_REWRITTEN_BYTES = 16 << 20
"""A checkpoint needs this much extra space to rewrite the storage of a table's last rows."""


class ClusterLog:
    """This is the WAL for all shards of a node, whose database is in `directory`."""

    is_replicated = True

    def __init__(self, journal: Journal, directory: Path) -> None:
        self.journal = journal
        self.shards: dict[int, ShardLogView] = {}
        self._directory = directory

    def shard_log(self, number: int) -> ShardLogView:
        """Return one shard's view of the log."""
        return self.shards.setdefault(number, ShardLogView(self.journal, number, self._directory))

    def append_commit(self, transaction: str, operations: Mapping[int, bytes], modes: Collection[str]) -> int:
        """Append a COMMIT record to the Raft log, and return its index without waiting for a quorum."""
        index = self.journal.append(Record(Kind.COMMIT, transaction, operations))
        if self.journal.ack_policy.is_asynchronous(modes):
            self.journal.mark_asynchronous(index)
        for number, encoded in operations.items():
            self.shards[number].note(index, len(encoded))
        return index

    def log_and_wake(self, append: Callable[[], int], size_bytes: int, wake: Wake) -> None:
        """Call `append`, and then `wake` once Raft has decided the commit. If it might block, only call `wake`.

        An append only adds to memory, since Raft's own thread writes the log.
        """
        if not self.journal.would_block(size_bytes) and (sequence := append()):
            self.journal.when_decided(sequence, wake)
        else:
            wake()

    def is_durable(self, sequence: int) -> bool:
        """Return whether Raft has committed a record, and it may be applied without waiting."""
        return self.journal.may_apply(sequence)

    def wait(self, sequence: int) -> None:
        """Wait until a commit may be applied: a quorum has it on disk, or only this node if it is asynchronous."""
        self.journal.wait(sequence)

    def applied(self, sequence: int) -> None:
        """Record that a commit is visible on all its shards."""
        self.journal.applied(sequence)

    def acknowledge(self, sequence: int, modes: Collection[str]) -> Task[None]:
        """Wait until as many nodes have the log up to `sequence` as these modes require."""
        if not self.journal.is_acknowledged(sequence, modes):
            yield BLOCKING
            self.journal.acknowledge(sequence, modes)


class ShardLogView:
    """This class tracks one shard's entries in the Raft log.

    `last_sequence` is the index of its last entry, and `size_bytes` the size of its entries since the last checkpoint.
    The shard no longer needs the log up to `covered`.
    """

    def __init__(self, journal: Journal, number: int, directory: Path) -> None:
        self.last_sequence = 0
        self.size_bytes = 0
        self.covered = 0
        self._checkpointing = (0, 0)
        """This holds the values for `covered` and `size_bytes` from the start of the latest checkpoint."""
        self._journal = journal
        self._number = number
        self._directory = directory

    def opened_at(self, applied: int) -> None:
        """Initialize a shard's Raft log positions at startup, given the last index that its file contains.

        Later commits may still need log entries before that index.
        """
        self.last_sequence = applied
        self.covered = self._journal.oldest_needed_index() - 1

    def note(self, index: int, size_bytes: int) -> None:
        """Advance the shard's last log index, and add the entry's size to the bytes since its checkpoint."""
        self.last_sequence = max(self.last_sequence, index)
        self.size_bytes += size_bytes

    def append(self, kind: EntryKind, transaction: str, body: bytes) -> int:
        """Append an OPERATIONS or ABORT record to the Raft log, and return its index. Raises NotPrimaryError."""
        index = self._journal.append(Record(_KINDS[kind], transaction, {self._number: body}))
        self.note(index, len(body))
        return index

    def read(self, sequence: int, transaction: str) -> Entry:
        """Read back from the Raft log the writes to this shard that an open transaction logged at `sequence`."""
        record = self._journal.read(sequence, transaction)
        return Entry(sequence, 0, EntryKind.OPERATIONS, transaction, (record.operations or {})[self._number])

    def prepare_checkpoint(self) -> None:
        """Before a checkpoint, wait until asynchronous commits reach a quorum, and check the free disk space.

        Also record the log position that the checkpoint will cover. Raises OperationalError.
        """
        self._journal.wait_for_async_commits(self.last_sequence)
        check_checkpoint_space(self._directory, self.size_bytes + _REWRITTEN_BYTES)
        self._checkpointing = self._journal.oldest_needed_index() - 1, self.size_bytes

    def checkpointed(self, applied: int) -> None:  # noqa: ARG002  (the journal knows it for all shards)
        """Record that the shard file now has everything that was applied when the checkpoint was prepared."""
        self.covered, size_bytes = self._checkpointing
        self.size_bytes -= size_bytes
