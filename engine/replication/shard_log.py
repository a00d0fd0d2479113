"""The cluster's log in the place of the shards' own: what `transactions/commit_log.py` asks for.

Leaves to others: the log itself (`journal.py`), when it is compacted (`replica.py`).
"""

from __future__ import annotations

import os
from collections.abc import Collection, Mapping, Sequence
from pathlib import Path

from ..errors import OperationalError
from ..storage.directory import file_error
from ..storage.log import Entry, EntryKind
from ..storage.log_segment import Buffer
from .journal import Journal
from .records import Kind, Record

_KINDS = {EntryKind.COMMIT: Kind.COMMIT, EntryKind.OPERATIONS: Kind.OPERATIONS, EntryKind.ABORT: Kind.ABORT}
_REWRITTEN_BYTES = 16 << 20
"""A checkpoint also writes anew what a table's last rows are stored with."""


class ClusterLog:
    """All shards of a node. directory: that of the database."""

    def __init__(self, journal: Journal, directory: Path) -> None:
        self.journal = journal
        self.appending = journal.appending
        self.shards: dict[int, ShardPart] = {}
        self._directory = directory

    def shard_log(self, number: int) -> ShardPart:
        """The log as a shard sees it."""
        return self.shards.setdefault(number, ShardPart(self.journal, number, self._directory))

    def is_asynchronous(self, modes: Collection[str]) -> bool:
        """Whether commits that have changed tables of these modes of replication wait for no other node."""
        return self.journal.acknowledging.is_asynchronous(modes)

    def need_not_wait(self, sequence: int) -> None:
        """The commit of this sequence is such a one."""
        self.journal.need_not_wait(sequence)

    def commit(self, transaction: str, operations: Mapping[int, bytes], *, is_asynchronous: bool) -> int:
        """Log what a transaction does on several shards. Raises errors.Error."""
        index = self.journal.append(Record(Kind.COMMIT, transaction, operations))
        if is_asynchronous:
            self.journal.need_not_wait(index)
        self.journal.wait(index)
        for number, each in operations.items():
            self.shard_log(number).note(index, len(each))
        return index

    def applied(self, sequence: int) -> None:
        """What a sequence says can be seen on all its shards."""
        self.journal.applied(sequence)

    def acknowledge(self, sequence: int, modes: Collection[str]) -> None:
        """Return when as many nodes have what is committed up to a sequence as these modes ask for."""
        self.journal.acknowledge(sequence, modes)


class ShardPart:
    """The entries of one shard in the cluster's log.

    last_sequence: of its last entry. size_bytes: what its entries take since the last checkpoint. covered: up to where
    the shard does not need the cluster's log.
    """

    fails_for_good = False

    def __init__(self, journal: Journal, number: int, directory: Path) -> None:
        self.last_sequence = 0
        self.size_bytes = 0
        self.covered = 0
        self._journal = journal
        self._number = number
        self._directory = directory
        self._unsynced: set[int] = set()

    @property
    def durable_sequence(self) -> int:
        """Whoever commits waits, so nothing else was ever said to be there."""
        return self.last_sequence

    def opened_at(self, applied: int) -> None:
        """The shard's file has its entries up to this one; the log may have earlier ones of what is committed later."""
        self.last_sequence = applied
        self.covered = self._journal.needed_from() - 1

    def note(self, index: int, size_bytes: int) -> None:
        """An entry of the shard is in the log."""
        self.last_sequence = max(self.last_sequence, index)
        self.size_bytes += size_bytes

    def append(self, kind: EntryKind, transaction: str, body: bytes | Sequence[Buffer]) -> int:
        """Add an entry. Raises NotPrimaryError."""
        # The list of shards that a COMMIT begins with, the first part, is told by the record itself.
        operations = bytes(body if isinstance(body, bytes | bytearray | memoryview) else body[-1])
        index = self._journal.append(Record(_KINDS[kind], transaction, {self._number: operations}))
        self.note(index, len(operations))
        if kind is EntryKind.COMMIT:
            self._unsynced.add(index)
        return index

    def sync(self, up_to: int) -> None:
        """Wait until the COMMIT of this index is committed, or for a checkpoint all that was acknowledged."""
        if up_to in self._unsynced:
            self._unsynced.remove(up_to)
            self._journal.wait(up_to)
        else:
            self._journal.wait_for_early(up_to)

    def read(self, sequence: int) -> Entry:
        """OPERATIONS of a transaction that has not ended."""
        record = self._journal.read(sequence)
        return Entry(sequence, 0, EntryKind.OPERATIONS, "", (record.operations or {})[self._number])

    def check_space(self) -> None:
        """As `ShardLog.check_space`."""
        try:
            found = os.statvfs(self._directory)
        except OSError as error:
            raise file_error(error, f'cannot determine the free disk space for "{self._directory}"') from None
        if found.f_bavail * found.f_frsize < self.size_bytes + _REWRITTEN_BYTES:
            raise OperationalError(
                f'there is not enough space for a checkpoint on the disk of "{self._directory}"',
                sqlstate="53100",
                hint="Free some space on this disk. Committed data is safe in the Raft log.",
            )

    def truncate(self, before: int) -> None:  # noqa: ARG002  (the journal knows it for all shards)
        """A checkpoint was written: the shard's file has all that was applied. The caller keeps others from it."""
        self.covered = self._journal.needed_from() - 1
        self.size_bytes = 0

    def close(self) -> None:
        """The log is the cluster's."""
