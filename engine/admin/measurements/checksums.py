"""Checksums of everything that a database holds, as of one moment: what replicas are compared by.

Taking the moment is quick, and has its place in the order of commits. The work, about two microseconds a row, can be
done elsewhere while commits go on.
Promises: two databases that have run the same log up to the moment have the same checksums, whichever files their rows
are in.
Leaves to others: choosing the same moment on all nodes; that no definitions change while it is taken. On a replica that
is the turn of an entry in the log, in a database of its own the write lock.
"""

from __future__ import annotations

import json
from functools import partial
from typing import TYPE_CHECKING

from ... import interruption
from ...gateway.shards.names import table_on
from ...storage import duck, settings
from ...storage.checksum import Checksum, Checksums, TablePart, checksum

if TYPE_CHECKING:
    from ...catalog.model import Table
    from ...gateway.gateway import Gateway


class Moment:
    """The committed rows of a database as they are when this is made. Used by one thread at a time; closed by its user.

    Until then no checkpoint can be written of what changes meanwhile.
    """

    def __init__(self, gateway: Gateway) -> None:
        """Raises errors.Error."""
        self._connection = gateway.instance.cursor()
        self._running = interruption.Running(partial(duck.interrupt, self._connection))
        try:
            settings.settle(self._connection)
            with gateway.transactions.gate.snapshot():
                self._tables = list(gateway.catalog.ready_tables())
                duck.begin(self._connection)
                for store in list(gateway.transactions.stores.values()):
                    store.look(self._connection)
        except BaseException:
            self._connection.close()
            raise

    def checksums(self) -> Checksums:
        """Those of each table on each shard. Raises errors.Error."""
        self._running.enter()
        try:
            return {
                TablePart(table.schema, table.name, number): self._checksum(table, number)
                for table in self._tables
                for number in table.homes
            }
        finally:
            self._running.leave()

    def _checksum(self, table: Table, number: int) -> Checksum:
        interruption.check()
        name = table_on(number, table.schema, table.name)
        return checksum(self._connection, name, table.columns)

    def cancel(self) -> None:
        """Have `checksums` raise QueryCanceledError, now or when it is called. Any thread may call this."""
        self._running.cancel()

    def close(self) -> None:
        """Let go of the rows."""
        self._running.end()
        self._connection.close()

    def __enter__(self) -> Moment:
        return self

    def __exit__(self, *_: object) -> None:
        self.close()


def encode(checksums: Checksums) -> bytes:
    """As bytes, for another node."""
    return json.dumps([[*part, found.rows, found.value] for part, found in checksums.items()]).encode()


def decode(data: bytes) -> Checksums:
    """What `encode` was given."""
    return {
        TablePart(schema, table, number): Checksum(rows, value)
        for schema, table, number, rows, value in json.loads(data)
    }
