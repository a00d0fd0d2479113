"""This feed reads the rows that commits have logged for subscribers (`catalog/capture.py`).

They cover all of a table's changes only while it is captured and no DDL rewrites it, which the logged catalogs show.
Nothing is delivered outside those periods. For local tables, `UncapturedError` then requests a private copy. For
distributed tables, the subscription ends at a position after the DDL.
"""

from __future__ import annotations

import time
from collections.abc import Iterable, Sequence
from dataclasses import replace
from functools import partial
from typing import TYPE_CHECKING

from ...adapter import settings
from ...archive.changes import CatalogChange, Change
from ...backup.replay import BATCH_BYTES
from ...catalog.capture import is_streamed, lowered
from ...catalog.model import Key
from ...errors import InternalError
from ...gateway.schema.columns import described_columns
from ...transactions.distributed.steps import HOME
from ...types import Row
from ...wal.rows import MissingRowsError
from . import net_changes, positions
from .copies import missing_table_error, shown_name, wait_for_archive
from .feed import Decoded, StartPoint, definition_of, is_changing
from .logs import Entry, Log, MergedLogs, base_before, table_of, values_of
from .row_buffer import ChangeBuffer
from .snapshots import read_snapshot

if TYPE_CHECKING:
    from ...archive.timeline import Timeline
    from ...catalog.model import Catalog
    from ...catalog.objects import Table
    from .privileges import Subscriber

_BATCH = 4096
"""One query computes the net changes of up to this many transactions."""
_STALLED_S = 10.0
"""After this long without progress, the feed checks whether a group is gone."""


class UncapturedError(Exception):
    """A local table's changes are not all in the log, at least up to this position."""

    def __init__(self, position: int) -> None:
        super().__init__(position)
        self.position = position


class CapturedFeed:
    """This `Feed` reads captured rows. `tables` carries over the definitions from an earlier feed, if any."""

    def __init__(
        self, subscriber: Subscriber, timeline: Timeline, beginning: StartPoint, tables: Sequence[Table] = ()
    ) -> None:
        gateway, after = subscriber.gateway, beginning.after
        self._subscriber = subscriber
        self._timeline = timeline
        self._is_time = beginning.is_time
        self._wait = partial(wait_for_archive, gateway, timeline)
        base = base_before(timeline, after, is_time=self._is_time)
        if base is None:
            raise positions.expired_error(self._text(after))
        self._metadata_log = home = Log(
            HOME, timeline, base, after, gateway.scratch.path, is_time=self._is_time
        )
        if not home.read(after) and home.horizon <= after:
            raise positions.past_end_error(self._text(after))
        self._logs = MergedLogs(
            home, after, gateway.catalog.archive.key_file, gateway.scratch.path, self._wait
        )
        self._owners: dict[Key, set[str]] = {}
        """This maps each table to the logs that currently have its changes."""
        self._advanced = after, time.monotonic()
        self._follow()
        if self._is_time and (beginning.with_snapshot or not beginning.is_exact):
            self._skip_past_ddl(is_starting=True)
        self.start = self.position
        self._defined = [self._find(key) for key in subscriber.keys]
        self.tables = list(tables) or [self._stored(table) for table in self._defined]
        if not self._is_time and not self._is_fully_captured():
            raise UncapturedError(after)
        subscriber.check_past(self.catalog)
        self.connection = gateway.instance.cursor()
        settings.apply_baseline(self.connection)
        self._buffers = {
            table.key: ChangeBuffer(self.connection, at, table) for at, table in enumerate(self.tables)
        }
        self._is_checked = not self._is_time

    @property
    def catalog(self) -> Catalog:
        """Return the metadata group's catalog as of the current position."""
        if self._metadata_log.catalog is None:
            raise InternalError("a base backup has no catalog")
        return self._metadata_log.catalog

    @property
    def position(self) -> int:
        """Return the log position or commit time up to which all changes were delivered."""
        return self._logs.position

    @property
    def time_us(self) -> int:
        """Return a time before which all acknowledged commits were delivered."""
        return self.position if self._is_time else self._metadata_log.time_us

    def snapshot(self) -> list[str]:
        """Restore the tables' rows as of the feed's start into the buffers, and return a query for each."""
        buffered = list(self._buffers.values())
        read_snapshot(self._subscriber.gateway, self._timeline, self.start, buffered, self._owners)
        return [f"SELECT * EXCLUDE (change, sign) FROM {buffer.name}" for buffer in buffered]

    def decode(self, limit: int | None) -> Decoded | None:
        """Return the next batch of commits or the next catalog change up to `limit`, or None for now.

        This invalidates the previous batch's queries. Raises UncapturedError if the WAL lacks the changed rows of a
        non-distributed table.
        """
        for buffered in self._buffers.values():
            buffered.clear()
        if not self._is_checked and (ended := self._check(self.position)) is not None:
            return ended
        if decoded := self._commits(limit):
            return decoded
        earliest = self._logs.peek(limit)
        if entry := next((entry for entry in earliest if isinstance(entry.change, CatalogChange)), None):
            self._take_catalog(entry)
            return self._check(entry.key) or Decoded([replace(entry.change, position=entry.key)], ())
        self._check_stalled()
        return None

    def close(self) -> None:
        """Close the feed's DuckDB connection, which drops its row buffers."""
        self.connection.close()

    # Rows

    def _commits(self, limit: int | None) -> Decoded | None:
        """Return the next batch of commits, with a query for each table's net row changes, or None if none is ready.

        A batch ends before a catalog change.
        """
        changes: list[Change] = []
        values: dict[Key, list[Row]] = {key: [] for key in self._buffers}
        wanted, size_bytes = set[str]().union(*self._owners.values()), 0
        while len(changes) < _BATCH and size_bytes < BATCH_BYTES:
            earliest = self._logs.peek(limit)
            if not earliest or any(isinstance(entry.change, CatalogChange) for entry in earliest):
                break
            if (parts := self._logs.take_commits(earliest, wanted)) is None:
                break
            if parts:
                size_bytes += sum(self._buffer_rows(len(changes), part, values) for part in parts)
                changes.append(replace(earliest[0].change, position=earliest[0].key))
        for key, rows in values.items():
            self._buffers[key].add_values(rows)
        if all(buffer.is_empty for buffer in self._buffers.values()):
            return Decoded(changes, ()) if changes else None
        return Decoded(
            changes, [net_changes.changes(buffer.table, buffer.name) for buffer in self._buffers.values()]
        )

    def _buffer_rows(self, number: int, entry: Entry, values: dict[Key, list[Row]]) -> int:
        """Buffer a commit's old and new rows of the subscribed tables, and return the size of its Arrow data.

        Arrow rows go straight to the tables' buffers and the others to `values`, tagged with the commit's `number`.
        """
        size_bytes, keys = 0, {lowered(key): key for key, logs in self._owners.items() if entry.log in logs}
        for operation in entry.captured():
            if (key := keys.get(table_of(operation))) is not None:
                if operation.rows is None:
                    values[key] += [(number, *row) for row in values_of(operation)]
                else:
                    try:
                        self._buffers[key].add_chunk(number, operation.rows)
                    except MissingRowsError as error:
                        error.hint = "The table is intact. Run BACKUP, and subscribe again with a snapshot."
                        raise
                    size_bytes += len(operation.rows.data)
        return size_bytes

    def _check_stalled(self) -> None:
        """After 10 s without progress, raise OperationalError if a group's log will never continue."""
        if self.position != self._advanced[0]:
            self._advanced = self.position, time.monotonic()
        elif time.monotonic() > self._advanced[1] + _STALLED_S:
            self._advanced = self.position, time.monotonic()
            for name in self._logs.logs.keys() - {HOME}:
                self._logs.check_exists(name)

    # Catalogs

    def _take_catalog(self, entry: Entry) -> None:
        """Consume a catalog change from its log, and update which groups' logs are read."""
        self._logs.logs[entry.log].take()
        self._follow()

    def _follow(self) -> None:
        """Update from the catalog which replication groups' logs are read, and which have each table's changes."""
        grouped = self.catalog.grouped if self._is_time else {}
        self._logs.follow({group.lower() for distributed in grouped.values() for group in distributed.groups})
        for key in self._subscriber.keys:
            groups = sorted({group.lower() for group in grouped[key].groups}) if key in grouped else [HOME]
            # Each copy of a reference table has all its changes.
            self._owners[key] = set(
                groups[:1] if key in grouped and grouped[key].table.is_reference else groups
            )

    def _check(self, key: int) -> Decoded | None:
        """Return None if the WAL still has all changes of the subscribed tables, and otherwise end the feed.

        With distributed tables, DDL gives a final batch that names the altered table, and missing capture raises
        OperationalError. Without them, both raise UncapturedError.
        """
        self._is_checked = True
        if self._is_fully_captured():
            return None
        if not self._is_time:
            raise UncapturedError(key)
        if (table := self._redefined()) is None:
            raise positions.uncaptured_error(shown_name(*self._uncaptured()[0]), self._text(self.position))
        self._logs.position = key
        self._skip_past_ddl(is_starting=False)
        return Decoded([CatalogChange(self.position, self.position, 0, b"")], (), table)

    def _is_fully_captured(self) -> bool:
        """Return whether every subscribed table has its row changes logged, and is unaltered, at this position."""
        return self._redefined() is None and not self._uncaptured()

    def _redefined(self) -> Table | None:
        """Return a table whose definition has changed or may be changing, or None."""
        for table in self._defined:
            now = self.catalog.listed_table(*table.key)
            if now is None or definition_of(now) != definition_of(table) or self._is_changing(table.key):
                return table
        return None

    def _catalogs(self, key: Key) -> Iterable[Catalog | None]:
        """Return the current catalogs of the metadata group and of the groups that log a table's changes."""
        return (self._logs.logs[name].catalog for name in {HOME, *self._owners[key]})

    def _is_changing(self, key: Key) -> bool:
        """Return whether the metadata group or one of a table's groups shows unfinished DDL on it."""
        return any(catalog is not None and is_changing(catalog, key) for catalog in self._catalogs(key))

    def _uncaptured(self) -> list[Key]:
        """Return the subscribed tables whose changed rows are not all in the logs that this feed reads."""
        keys, grouped = self._subscriber.keys, () if self._is_time else self.catalog.grouped
        return [
            key
            for key in keys
            if key in grouped
            or not all(catalog and is_streamed(catalog, key) for catalog in self._catalogs(key))
        ]

    def _skip_past_ddl(self, *, is_starting: bool) -> None:
        """Discard log entries until DDL and resharding switches on the subscribed tables have ended.

        With `is_starting`, also go on until their row changes are being logged.
        """

        def is_unsettled(key: Key) -> bool:
            distributed = self.catalog.grouped.get(key)
            return (
                self._is_changing(key)
                or bool(distributed and distributed.change)
                or key in self.catalog.resharding.closed
            )

        while any(map(is_unsettled, self._subscriber.keys)) or (is_starting and not self._all_capture()):
            earliest = self._logs.peek(None)
            for entry in earliest:
                self._logs.logs[entry.log].take()
                self._logs.position = entry.key
            if any(isinstance(entry.change, CatalogChange) for entry in earliest):
                self._follow()
            if not earliest:
                self._check_stalled()
                self._wait()
        self._logs.reset_late_groups()

    def _all_capture(self) -> bool:
        """Return whether row changes are logged for all existing subscribed tables, in every replication group."""
        setting = self.catalog.archive.capture
        logs = self._logs.logs.values()
        lacks = any(self.catalog.listed_table(*key) for key in self._uncaptured())
        return not lacks and all(log.catalog and log.catalog.archive.capture == setting for log in logs)

    def _find(self, key: Key) -> Table:
        """Return a table as defined at the current position. Raises UncapturedError or 42P01 if it is missing."""
        if (table := self.catalog.listed_table(*key)) is not None:
            return table
        if not self._is_time:
            raise UncapturedError(self.position)  # A transaction may be replacing it.
        raise missing_table_error(key, self._text(self.position))

    def _stored(self, table: Table) -> Table:
        """Return a table without its generated columns, which only the live database can identify."""
        gateway = self._subscriber.gateway
        live = gateway.placed.table(*table.key)
        if not self._is_time and (live is None or live.columns != table.columns):
            raise UncapturedError(self.position)
        generated = () if live is None else described_columns(gateway, live).generated
        return replace(
            table, columns=tuple(column for column in table.columns if column.name not in generated)
        )

    def _text(self, position: int) -> str:
        """Format a log position or commit time, with its timeline, as subscribers see it."""
        return positions.position_text(self._timeline.name, position, is_time=self._is_time)
