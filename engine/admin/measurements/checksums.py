"""A database's checksums are computed at a consistent snapshot, for comparing replicas.

Taking the snapshot is fast and is ordered with the commits. The checksums cost about two microseconds per row, and can
be computed in another thread while commits continue. Two databases that have applied the same log up to the snapshot
have the same checksums, whichever files hold their rows.

The caller must choose the same position on all nodes, and exclude DDL while the snapshot is taken. A replica does so by
taking it while applying a log entry, and a standalone database by holding the write lock.
"""

from __future__ import annotations

import json
from functools import partial
from typing import TYPE_CHECKING

from ... import interruption
from ...adapter import duck, settings
from ...adapter.checksum import Checksum, Checksums, TablePart, checksum
from ...gateway.shards.names import table_on

if TYPE_CHECKING:
    from ...catalog.objects import Table
    from ...gateway.gateway import Gateway


class ChecksumSnapshot:
    """This is a snapshot of a database's committed rows. One thread at a time may use it.

    The caller must close it, since later writes cannot be checkpointed until then.
    """

    def __init__(self, gateway: Gateway) -> None:
        """Begin a transaction that sees one consistent snapshot of all shards. Raises errors.Error."""
        self._connection = gateway.instance.cursor()
        self._running = interruption.Running(partial(duck.interrupt, self._connection))
        try:
            settings.apply_baseline(self._connection)
            with gateway.transactions.gate.snapshot():
                self._tables = list(gateway.catalog.ready_tables())
                duck.begin(self._connection)
                for store in list(gateway.transactions.stores.values()):
                    store.begin_snapshot(self._connection)
        except BaseException:
            self._connection.close()
            raise

    def checksums(self) -> Checksums:
        """Return the checksum of each table on each shard. Raises errors.Error."""
        self._running.enter()
        try:
            return {
                TablePart(table.schema, table.name, number): self._checksum(table, number)
                for table in self._tables
                for number in table.shard_numbers
            }
        finally:
            self._running.leave()

    def _checksum(self, table: Table, number: int) -> Checksum:
        """Return the row count and checksum of a table on one shard, as of the snapshot."""
        interruption.check()
        name = table_on(number, table.schema, table.name)
        return checksum(self._connection, name, table.columns)

    def cancel(self) -> None:
        """Make a current or future call of `checksums` raise QueryCanceledError. This is thread-safe."""
        self._running.cancel()

    def close(self) -> None:
        """Release the snapshot."""
        self._running.end()
        self._connection.close()

    def __enter__(self) -> ChecksumSnapshot:
        return self

    def __exit__(self, *_: object) -> None:
        self.close()


def encode(checksums: Checksums) -> bytes:
    """Serialize the row count and checksum of each table shard as JSON, for another node."""
    return json.dumps([[*part, found.rows, found.value] for part, found in checksums.items()]).encode()


def decode(data: bytes) -> Checksums:
    """Deserialize another node's JSON into checksums by table and shard."""
    return {
        TablePart(schema, table, number): Checksum(rows, value)
        for schema, table, number, rows, value in json.loads(data)
    }
