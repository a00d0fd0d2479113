"""A `Batch` turns the stream's messages into few statements, in a transaction that its caller begins and commits.

Its memory is bounded: changes that do not fit are written into the open transaction, invisible to other sessions.
"""

from __future__ import annotations

from collections.abc import Callable, Collection, Sequence

from ...catalog.subscriptions import MirroredTable
from ...errors import Error
from ..sessions import LocalSession
from . import pgoutput
from .applier import Applier, missing_row_error
from .changes import KeyedChanges, KeylessChanges, OverwritingChanges
from .failures import schema_change_error, table_errors

BUFFER_BYTES = 16 << 20
"""This limits the raw size of buffered messages. Their Python objects take several times as much."""

_ROW_BYTES = 64
"""This overhead is added per row, so that tiny rows count too."""


class _TableBuffer:
    """This holds the unwritten changes of one table."""

    def __init__(self, mirrored: MirroredTable, applier: Applier) -> None:
        self.mirrored, self.applier = mirrored, applier
        self.clear()

    def clear(self, *, is_truncated: bool = False) -> None:
        """Discard the buffered changes. With `is_truncated`, the next flush first deletes all rows."""
        keyed = OverwritingChanges if self.applier.overwrites else KeyedChanges
        self.changes = keyed(self.applier.key) if self.applier.key else KeylessChanges()
        self.is_truncated = is_truncated


class Batch:
    """A batch serves one stream. After a method raises errors.Error, neither it nor its session can be used.

    `tables` pairs each table with the LSN before which it has all commits. `begin` is called before each write.
    `resumed` has the OIDs of the tables that already have some later changes too.
    """

    def __init__(
        self,
        session: LocalSession,
        name: str,
        tables: Sequence[tuple[MirroredTable, int]],
        lsn: int,
        begin: Callable[[], None],
        resumed: Collection[int] = (),
    ) -> None:
        self._session, self._name, self._begin, self._resumed = session, name, begin, resumed
        self._waiting = sorted(tables, key=lambda pair: -pair[1])
        self._mirrored: dict[int, MirroredTable] = {}
        self._columns: dict[int, tuple[str, ...]] = {}
        self._tables: dict[int, _TableBuffer] = {}
        self._changed: dict[int, _TableBuffer] = {}
        self._bytes = 0
        self.lsn = lsn
        """All transactions that committed before this LSN have been added."""
        self.last_commit: pgoutput.Begin | None = None
        self.is_whole = True
        """This is false while a transaction is only partly added."""

    @property
    def has_changes(self) -> bool:
        """Return whether a flush would write rows."""
        return bool(self._changed)

    def add(self, message: pgoutput.Message | None, size: int, end_lsn: int | None = None) -> bool:
        """Process one logical replication message: buffer its row change, or track transactions and columns.

        Return False once all commits before `end_lsn` are added.
        """
        match message:
            case pgoutput.Change():
                if table := self._tables.get(message.oid) or self._open(message.oid):
                    self._buffer_change(table, message, size)
            case pgoutput.Begin():
                if end_lsn is not None and message.commit_lsn >= end_lsn:
                    return False
                self.last_commit, self.is_whole = message, False
                while self._waiting and self._waiting[-1][1] <= message.commit_lsn:
                    mirrored, _ = self._waiting.pop()
                    self._mirrored[mirrored.source.oid] = mirrored
            case pgoutput.Commit():
                self.lsn, self.is_whole = message.end_lsn, True
            case pgoutput.Keepalive() if self.is_whole:
                self.lsn = max(self.lsn, message.lsn)
            case pgoutput.Relation() if self._columns.get(message.oid) != message.columns:
                if message.oid in self._changed:
                    self.flush()
                self._columns[message.oid] = message.columns
                self._tables.pop(message.oid, None)
            case pgoutput.Truncate():
                for oid in message.oids:
                    if table := self._tables.get(oid) or self._open(oid):
                        self._changed[oid] = table
                        table.clear(is_truncated=True)
        return end_lsn is None or self.lsn < end_lsn

    def flush(self) -> None:
        """Write the buffered row changes to the mirror tables, beginning a transaction but not committing it."""
        self._begin()
        for oid, table in self._changed.items():
            with table_errors(self._name, table.mirrored):
                net = table.changes.net()
                if oid in self._resumed and any(moves for _, moves in net.patched):
                    raise missing_row_error()  # The row under the old key may be a later one.
                if table.is_truncated:
                    table.applier.truncate()
                table.applier.apply(net)
            table.clear()
        self._changed, self._bytes = {}, 0

    def _buffer_change(self, table: _TableBuffer, change: pgoutput.Change, size: int) -> None:
        """Buffer one row change, and flush if it conflicts with buffered ones or the buffer is full."""
        try:
            if not table.changes.add(change):
                self.flush()
                table.changes.add(change)
        except Error:  # Entering `table_errors` for every change would cost more than the change itself.
            with table_errors(self._name, table.mirrored):
                raise
        self._changed[change.oid] = table
        self._bytes += size + _ROW_BYTES
        if self._bytes >= BUFFER_BYTES:
            self.flush()

    def _open(self, oid: int) -> _TableBuffer | None:
        """Create and return the change buffer and writer for a source table's OID, or None if it is not needed.

        Raises TableError if the stream's columns are not the expected ones.
        """
        if (mirrored := self._mirrored.get(oid)) is None:
            return None
        known, columns = mirrored.source.columns, self._columns[oid]
        if columns != tuple(
            column.name
            for column in known
            if column.number <= mirrored.copied_number or column.name in columns
        ):
            raise schema_change_error(self._name, mirrored, "it had other columns for a while")
        with table_errors(self._name, mirrored):
            overwrites = mirrored.keeps_rows or oid in self._resumed
            self._tables[oid] = _TableBuffer(
                mirrored, Applier(self._session, self._name, mirrored, columns, overwrites=overwrites)
            )
        return self._tables[oid]
