"""Turns the stream's messages into local transactions, each of which has many whole transactions of the source.

Promises: memory is bounded. Changes that do not fit are written into the open transaction, where nobody sees them.
Leaves to others: when to commit (`worker.py`).
"""

from __future__ import annotations

from collections.abc import Callable, Iterator, Sequence
from contextlib import contextmanager

from ... import crashpoints
from ...catalog.subscriptions import MirroredTable
from ...errors import Error, invariant
from . import origins, pgoutput, schema
from .applier import Applier
from .changes import KeyedChanges, KeylessChanges
from .failures import TableError, about, unfollowable
from .origins import Origin
from .sessions import LocalSession

BUFFER_BYTES = 16 << 20
"""Of messages. Their Python objects take several times as much."""
_ROW_BYTES = 64
"""Added for each, so that tiny rows count too."""


class _Table:
    """The changes of one table that are not written yet."""

    def __init__(self, mirrored: MirroredTable, columns: tuple[str, ...], applier: Applier) -> None:
        self.mirrored, self.columns, self.applier = mirrored, columns, applier
        self.clear()

    def clear(self, *, is_truncated: bool = False) -> None:
        self.changes = KeyedChanges(self.applier.key) if self.applier.key else KeylessChanges()
        self.is_truncated = is_truncated


class Batch:
    """For one stream. All methods raise errors.Error, after which neither it nor its session can be used.

    tables: those to follow; changes of others are part of their later copies. verify: compares them with the source's
    catalog, and raises if they differ.
    """

    def __init__(
        self,
        session: LocalSession,
        name: str,
        origin: Origin,
        tables: Sequence[MirroredTable],
        verify: Callable[[], None],
    ) -> None:
        self._session, self._name, self._verify = session, name, verify
        self._mirrored = {table.source.oid: table for table in tables}
        self._tables: dict[int, _Table] = {}
        self._changed: dict[int, _Table] = {}
        self._bytes = 0
        self._is_begun = False
        self._is_verified = True
        self.origin = origin
        """What was committed last."""
        self.lsn = origin.lsn
        """All transactions that committed before it were added."""
        self.time_us = 0
        """When the last of them committed."""
        self.is_whole = True
        """Whether no transaction was added in part."""

    @property
    def has_changes(self) -> bool:
        """Whether a commit would change rows."""
        return self._is_begun or bool(self._changed)

    def add(self, message: pgoutput.Message | None, size: int) -> None:
        """Take the next message, of so many bytes."""
        match message:
            case pgoutput.Change() if message.oid in self._tables:
                self._change(self._tables[message.oid], message, size)
            case pgoutput.Begin():
                self.is_whole = False
            case pgoutput.Commit():
                self.lsn, self.time_us, self.is_whole = message.end_lsn, message.time_us, True
            case pgoutput.Keepalive() if self.is_whole:
                self.lsn = max(self.lsn, message.lsn)
            case pgoutput.Relation() if message.oid in self._mirrored:
                self._describe(self._mirrored[message.oid], message.columns)
            case pgoutput.Truncate():
                for oid in self._tables.keys() & message.oids:
                    self._changed[oid] = self._tables[oid]
                    self._tables[oid].clear(is_truncated=True)

    def flush(self, origin: Origin | None = None) -> None:
        """Write all changes into the transaction, which is open afterwards. origin: given before a commit."""
        if not self._is_verified:
            self._verify()
            self._is_verified = True
        if not self._is_begun:
            origins.begin(self._session, self._name, self.origin, origin or self.origin)
            self._is_begun = True
        elif origin is not None:
            origins.advance(self._session, self._name, self.origin, origin)
        for table in self._changed.values():
            with self._about(table):
                if table.is_truncated:
                    table.applier.truncate()
                table.applier.apply(table.changes.net())
            table.clear()
        self._changed, self._bytes = {}, 0

    def commit(self, origin: Origin) -> None:
        """Commit all changes, and the position at which they end."""
        invariant(self.is_whole and origin.lsn >= self.origin.lsn, "a batch must end between transactions")
        self.flush(origin)
        crashpoints.reach("subscription-applied")
        origins.commit(self._session)
        crashpoints.reach("subscription-committed")
        self.origin, self._is_begun = origin, False

    @contextmanager
    def _about(self, table: _Table) -> Iterator[None]:
        """As `about`, unless a change of the source's catalog explains the error."""
        try:
            with about(self._name, table.mirrored):
                yield
        except TableError:
            self._verify()
            raise

    def _change(self, table: _Table, change: pgoutput.Change, size: int) -> None:
        try:
            if not table.changes.add(change):
                self.flush()
                table.changes.add(change)
        except Error:  # Around the `try`, `_about` would take longer than the change.
            with self._about(table):
                raise
        self._changed[change.oid] = table
        self._bytes += size + _ROW_BYTES
        if self._bytes >= BUFFER_BYTES:
            self.flush()

    def _describe(self, mirrored: MirroredTable, columns: tuple[str, ...]) -> None:
        """The source repeats a table's columns whenever its definition may have changed."""
        oid, self._is_verified = mirrored.source.oid, False
        if oid in self._tables and self._tables[oid].columns == columns:
            return
        known = mirrored.source.columns
        copied = {one.name for one in known if one.number <= mirrored.copied_number}
        if not copied <= set(columns) <= {one.name for one in known}:
            self._verify()
            raise unfollowable(self._name, mirrored, "it had other columns for a while")
        if oid in self._changed:
            self.flush()
        with about(self._name, mirrored):
            table = schema.target_of(self._session.context.gateway.catalog, mirrored)
            self._tables[oid] = _Table(mirrored, columns, Applier(self._session, mirrored, table, columns))
