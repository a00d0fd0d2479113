"""Where the records of an archive come from: the journal of a cluster, or the logs of an embedded database.

Promises: a source gives what is committed, and nothing else. So any node may send what it has, whoever leads.
Leaves to others: the source of an embedded database (`gateway/services/merged_logs.py`).
"""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from contextlib import suppress
from typing import Protocol

from ..catalog.model import Catalog
from ..catalog.store import for_archive
from ..consensus.raft.messages import Entry, EntryKind
from ..errors import OperationalError
from ..replication import records
from ..replication.journal import Journal
from ..storage.archive.records import Kind, Record, Stretch
from ..transactions.store import ShardStore

_CONFIRM_S = 1.0
_KINDS = {records.Kind[kind.name]: kind for kind in (Kind.COMMIT, Kind.OPERATIONS, Kind.ABORT, Kind.CATALOG)}


class Source(Protocol):
    """The log of a database, by the positions of its archive."""

    @property
    def sends(self) -> bool:
        """Whether it is this node's office to keep the archive."""

    def now_us(self) -> int:
        """A time behind that of all records so far."""

    def beginning(self) -> int:
        """The position behind which a timeline begins that is made now."""

    def pass_by(self, time_us: int) -> None:
        """All records from now on are of later times."""

    def waiting_bytes(self, after: int) -> int:
        """How much it keeps in memory behind a position, for another node to send."""

    def stretch(self, after: int) -> Stretch:
        """The records behind a position, or behind a later one if it has lost some. Raises errors.Error."""

    def release(self, position: int) -> None:
        """The records up to a position are kept elsewhere."""

    def start(self) -> int:
        """A position behind which are all records of what is not applied here yet. Raises errors.Error."""

    def position_of(self, store: ShardStore, /) -> int:
        """Up to where a shard has all commits, and no others. The caller holds its mutex."""

    def position_of_catalog(self, catalog: Catalog, /) -> int:
        """The same for the catalog that was saved last. The caller holds the write lock."""

    def end(self) -> None:
        """There is no archive any more."""


class JournalSource:
    """A `Source` whose positions are the indexes of a journal."""

    def __init__(self, journal: Journal) -> None:
        self._journal = journal
        journal.archived = 0

    @property
    def sends(self) -> bool:
        """Whether the node is the primary."""
        status = self._journal.driver.status()
        return status.leads and self._journal.is_open(status.term)

    def now_us(self) -> int:
        """As of `Source`."""
        return self._journal.clock.next_us()

    def beginning(self) -> int:
        """As of `Source`."""
        return self.start()

    def pass_by(self, time_us: int) -> None:
        """As of `Source`."""
        self._journal.clock.pass_by(time_us)

    def waiting_bytes(self, after: int) -> int:
        """As of `Source`."""
        return self._journal.bytes_after(after)

    def stretch(self, after: int) -> Stretch:
        """As of `Source`."""
        journal, confirmed = self._journal, None
        with journal.appending:  # All records of earlier times are in the log then.
            time_us = self.now_us()
        with suppress(OperationalError):  # Another may lead by now, and have acknowledged more.
            confirmed = journal.barriers.index(_CONFIRM_S) if self.sends else None
        committed = journal.committed
        until_us = time_us if confirmed is not None and confirmed <= committed else 0
        entries = journal.driver.entries_after(after)
        if after < committed and (not after or not entries or entries[0].index > after + 1):
            after = journal.driver.snapshot().index  # No record goes across it.
        coming = (one.data for one in entries if one.index > committed and one.kind is EntryKind.COMMAND)
        if next_us := next(filter(None, map(records.time_of, coming)), 0):
            until_us = min(until_us, next_us - 1)
        entries = [entry for entry in entries if after < entry.index <= committed]
        last = next((entry.index for entry in reversed(entries) if _ends_record(entry)), after)
        return Stretch(after, last, until_us, _records(entries))

    def release(self, position: int) -> None:
        """As of `Source`."""
        self._journal.archived = position

    def start(self) -> int:
        """As of `Source`."""
        return self._journal.needed_from() - 1

    def position_of(self, store: ShardStore) -> int:
        """As of `Source`."""
        return store.applied

    def position_of_catalog(self, catalog: Catalog) -> int:
        """As of `Source`."""
        return catalog.position

    def end(self) -> None:
        """As of `Source`."""
        self._journal.archived = None


def _ends_record(entry: Entry) -> bool:
    """Whether the next entry is sure to begin one. Who belongs to the cluster may change between two parts."""
    if entry.kind is EntryKind.COMMAND:
        return records.head_of(entry.data)[0] is not records.Kind.PART
    return entry.kind is EntryKind.EMPTY


def _records(entries: Sequence[Entry]) -> Iterator[Record]:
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
    kind, transaction = records.head_of(entry.data)
    if kind is records.Kind.ABORT:  # It may end the parts of another record, whose last entry was refused.
        yield entry.index, 0, Kind.ABORT, transaction, ()
    elif kind is records.Kind.CATALOG:
        record = records.decode(entry.data, parts)
        yield entry.index, record.time_us, Kind.CATALOG, "", ((0, for_archive(record.data)),)
    elif kind in _KINDS:
        record = records.decode(entry.data, parts)
        yield entry.index, record.time_us, _KINDS[kind], transaction, [*(record.operations or {}).items()]
