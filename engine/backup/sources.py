"""A source supplies an archive's records, from a cluster's Raft log or an embedded database's logs.

It returns only committed records, so any node may upload what it has, whichever node leads.
`gateway/services/merged_logs.py` implements the source for embedded databases.
"""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from contextlib import suppress
from typing import Protocol

from ..archive.records import Kind, Record, WalRange
from ..catalog.model import Catalog
from ..catalog.store import for_archive
from ..cluster.replication import records
from ..cluster.replication.journal import Journal
from ..consensus.raft.messages import Entry, EntryKind
from ..errors import OperationalError
from ..storage.store import ShardStore

_CONFIRM_S = 1.0
_KINDS = {records.Kind[kind.name]: kind for kind in (Kind.COMMIT, Kind.OPERATIONS, Kind.ABORT, Kind.CATALOG)}


class Source(Protocol):
    """A `Source` is a database's log, addressed by archive positions."""

    @property
    def sends(self) -> bool:
        """Return whether this node is responsible for archiving."""

    def now_us(self) -> int:
        """Return a timestamp later than those of all records so far."""

    def beginning(self) -> int:
        """Return the log position after which archiving would begin if it were turned on now."""

    def advance_to(self, time_us: int) -> None:
        """Advance the clock, so that all future records have later timestamps than `time_us`."""

    def waiting_bytes(self, after: int) -> int:
        """Return the size of the log after a position that is held in memory until another node archives it."""

    def stretch(self, after: int) -> WalRange:
        """Return the committed WAL records after a position, or a later one if some are lost. Raises errors.Error."""

    def release(self, position: int) -> None:
        """Allow the records up to a position to be discarded, since they are stored elsewhere."""

    def start(self) -> int:
        """Return a position before all records of transactions not yet applied here. Raises errors.Error."""

    def position_of(self, store: ShardStore, /) -> int:
        """Return the position up to which a shard has all commits, and no later ones. The caller holds its mutex."""

    def position_of_catalog(self, catalog: Catalog, /) -> int:
        """Return the position of the most recently saved catalog. The caller holds the write lock."""

    def end(self) -> None:
        """Stop retaining records, because archiving was turned off."""


class JournalSource:
    """This `Source` reads the Raft log, and uses its indexes as positions."""

    def __init__(self, journal: Journal) -> None:
        self._journal = journal
        journal.archived = 0

    @property
    def sends(self) -> bool:
        """Return whether this node is the primary."""
        status = self._journal.driver.status()
        return status.leads and self._journal.is_open(status.term)

    def now_us(self) -> int:
        """Return the Raft log clock's next timestamp, which is later than those of all records so far."""
        return self._journal.clock.next_us()

    def beginning(self) -> int:
        """Return the Raft index after which archiving would begin if it were turned on now."""
        return self.start()

    def advance_to(self, time_us: int) -> None:
        """Advance the Raft log's clock, so that future records have later timestamps than `time_us`."""
        self._journal.clock.advance_to(time_us)

    def waiting_bytes(self, after: int) -> int:
        """Return the size of the Raft log entries after an index."""
        return self._journal.bytes_after(after)

    def stretch(self, after: int) -> WalRange:
        """Return the committed records after a Raft index, or after the snapshot if those are gone.

        The range's `until_us` is 0 unless this node has confirmed that it still leads.
        """
        journal, confirmed = self._journal, None
        with journal.appending:  # Under this lock, all records with earlier timestamps are in the log.
            time_us = self.now_us()
        with suppress(OperationalError):  # Another node may lead by now, and have acknowledged more.
            confirmed = journal.barriers.index(_CONFIRM_S) if self.sends else None
        committed = journal.committed
        until_us = time_us if confirmed is not None and confirmed <= committed else 0
        entries = journal.driver.entries_after(after)
        if after < committed and (not after or not entries or entries[0].index > after + 1):
            after = journal.driver.snapshot().index  # No record spans the snapshot index.
        uncommitted = (
            entry.data for entry in entries if entry.index > committed and entry.kind is EntryKind.COMMAND
        )
        if next_us := next(filter(None, map(records.time_of, uncommitted)), 0):
            until_us = min(until_us, next_us - 1)
        entries = [entry for entry in entries if after < entry.index <= committed]
        last = next((entry.index for entry in reversed(entries) if _ends_record(entry)), after)
        return WalRange(after, last, until_us, records_in(entries))

    def release(self, position: int) -> None:
        """Mark the Raft log as archived up to an index, so that those entries may be discarded."""
        self._journal.archived = position

    def start(self) -> int:
        """Return a Raft index before all records of transactions that are not yet applied here."""
        return self._journal.oldest_needed_index() - 1

    def position_of(self, store: ShardStore) -> int:
        """Return the Raft index up to which a shard has applied all commits."""
        return store.applied

    def position_of_catalog(self, catalog: Catalog) -> int:
        """Return the Raft index at which a catalog was logged."""
        return catalog.position

    def end(self) -> None:
        """Stop retaining Raft log entries for the archive."""
        self._journal.archived = None


def _ends_record(entry: Entry) -> bool:
    """Return whether a Raft entry is empty or completes a log record, which may span several entries.

    A membership entry gives False, since it can occur in the middle of a record.
    """
    if entry.kind is EntryKind.COMMAND:
        return records.head_of(entry.data)[0] is not records.Kind.PART
    return entry.kind is EntryKind.EMPTY


def records_in(entries: Sequence[Entry]) -> Iterator[Record]:
    """Convert Raft log entries to archive records, joining split ones. An empty entry becomes RESTART."""
    parts: list[bytes] = []
    for entry in entries:
        if entry.kind is EntryKind.EMPTY:
            parts = []
            yield entry.index, 0, Kind.RESTART, "", ()
        elif entry.kind is EntryKind.COMMAND and not _ends_record(entry):
            parts.append(entry.data)
        elif entry.kind is EntryKind.COMMAND:
            yield from _record(entry, parts)
            parts = []


def _record(entry: Entry, parts: Sequence[bytes]) -> Iterator[Record]:
    """Yield the archive record of a Raft entry and its earlier parts, or nothing if its kind is not archived."""
    kind, transaction = records.head_of(entry.data)
    # An ABORT may follow the parts of another record whose last entry was rejected.
    if kind is records.Kind.ABORT:
        yield entry.index, 0, Kind.ABORT, transaction, ()
    elif kind is records.Kind.CATALOG:
        record = records.decode(entry.data, parts)
        yield entry.index, record.time_us, Kind.CATALOG, "", ((0, for_archive(record.data)),)
    elif kind in _KINDS:
        record = records.decode(entry.data, parts)
        yield entry.index, record.time_us, _KINDS[kind], transaction, [*(record.operations or {}).items()]
