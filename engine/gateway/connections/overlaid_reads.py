"""Lets a query read all committed rows without a flush of its own, on a DuckDB snapshot that fits their versions.

Versions are taken first and the snapshot afterwards. If a flush has come between them, both are taken again.
`snapshots.py` owns the snapshot, and `pending_overlay.py` adds the versions to the query.
"""

from __future__ import annotations

from collections.abc import Callable, Collection
from contextlib import ExitStack
from typing import TYPE_CHECKING, Protocol

if TYPE_CHECKING:
    from ...adapter import duck
    from ...storage.row_writes import Filters
    from ...transactions.transactions import Transactions
    from .interfaces import Connections
    from .pending_overlay import PendingOverlay

_Run = Callable[["PendingOverlay | None"], None]


class _Snapshots(Protocol):
    """These are the parts of `SessionSnapshots` that begin and end a statement's snapshot."""

    commits_seen: int
    overlay: PendingOverlay | None

    def admit(self, numbers: Collection[int]) -> None:
        """Wait while compaction drains the readers of one of these shards."""

    def begin_reading(self, connection: duck.Connection, numbers: Collection[int]) -> None:
        """Begin a snapshot of these shards."""

    def begin_overlaid(self, connection: duck.Connection, numbers: Collection[int], filters: Filters) -> None:
        """Begin a snapshot of these shards with its `overlay`, while commits are paused."""

    def end_reading(self) -> None:
        """End the snapshot."""


class PendingVersions:
    """`PendingVersions` has the current versions of the tables that some filters cover. Raises errors.Error."""

    def __init__(self, shared: Transactions, numbers: Collection[int], filters: Filters) -> None:
        shared.supervisor.check()
        tables = None if filters is None else {read.table for read in filters}
        self._shared = shared
        self._filters = filters
        self._by_shard = {number: shared.stores[number].memtable.version(tables) for number in numbers}

    def fit(self) -> bool:
        """Return whether the versions hold for the snapshots that have been taken since they were made."""
        return all(
            self._shared.stores[number].memtable.fits(version) for number, version in self._by_shard.items()
        )

    def overlay(self, connection: duck.Connection) -> PendingOverlay | None:
        """Return the overlay of the versions, or None without rows. DDL flushes, so the catalog fits if they do."""
        catalog = self._shared.catalog()
        if catalog is None or not any(version.tables for version in self._by_shard.values()):
            return None
        from .pending_overlay import PendingOverlay  # Imported lazily: a database opens faster without it.

        for number, version in self._by_shard.items():
            self._shared.stores[number].memtable.overlays += bool(version.tables)
        return PendingOverlay(connection, catalog, self._by_shard, self._filters)


class OverlaidReads:
    """`OverlaidReads` starts the queries of one session that `may_overlay`. Its methods raise errors.Error.

    A query's snapshot lasts until `end_reading`.
    """

    def __init__(self, snapshots: _Snapshots, connections: Connections, shared: Transactions) -> None:
        self._snapshots = snapshots
        self._connections = connections
        self._shared = shared

    def read(
        self,
        numbers: Collection[int],
        filters: Filters,
        run: _Run,
        connection: duck.Connection,
        give_up: Callable[[], None] | None = None,
    ) -> None:
        """Run a query on a consistent snapshot of some shards.

        `run` gets the overlay of the pending rows that `filters` cover, if there are any. With `give_up`, which
        discards its rows, it may be called twice.
        """
        snapshots = self._snapshots
        snapshots.admit(numbers)
        if give_up is not None and self._read_optimistically(numbers, filters, run, connection, give_up):
            return
        with self._shared.gate.snapshot(()) as snapshots.commits_seen:
            snapshots.begin_overlaid(connection, numbers, filters)
        try:
            run(snapshots.overlay)
        except BaseException:
            snapshots.end_reading()
            raise

    def read_on_cut(
        self, arrival: int, numbers: Collection[int], run: _Run, connection: duck.Connection
    ) -> bool:
        """Run a query on an earlier flush of these shards, or return False if none has followed commit `arrival`."""
        if (cut := self._shared.last_cut) is None or not cut.serves(arrival, numbers):
            return False
        self._snapshots.admit(numbers)
        self._snapshots.begin_reading(connection, numbers)
        with ExitStack() as failed:
            failed.callback(self._snapshots.end_reading)
            self._shared.supervisor.check()
            if not cut.serves(arrival, numbers):
                return False
            run(None)
            failed.pop_all()
        return True

    def _read_optimistically(
        self,
        numbers: Collection[int],
        filters: Filters,
        run: _Run,
        connection: duck.Connection,
        give_up: Callable[[], None],
    ) -> bool:
        """Run a query without a transaction, which takes a millisecond, and return whether its snapshot was consistent.

        On one shard only a flush can spoil it. On several any commit can, so it is tried only after a time without one.
        """
        gate, commits = self._shared.gate, self._shared.gate.commits
        is_routed = len(numbers) == 1 and connection is not self._connections.gateway
        is_calm = gate.quiet and (is_routed or commits == self._snapshots.commits_seen)
        if not is_calm or self._connections.uploaded_rows:
            return False
        versions = PendingVersions(self._shared, numbers, filters)
        overlay = versions.overlay(connection)
        if overlay is not None and not (is_routed and versions.fit()):
            return False  # After a flush, DDL may also have changed the catalog.
        with ExitStack() as failed:
            if overlay is not None:
                failed.callback(overlay.close)
            run(overlay)
            is_overlaid = overlay is not None and overlay.is_used
            if versions.fit() if is_overlaid else is_routed or gate.commits == commits:
                failed.pop_all()
                return True
            give_up()
            return False
