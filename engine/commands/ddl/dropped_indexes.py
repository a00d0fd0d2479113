"""Indexes that did not take a row which a log had: a shard was opened without them, and so are the others.

Versions that did not ask the index first have logged such rows. Who wrote one was told that it is committed, so it
stays; what the index had is in the table, and it can be made again once its expression has a value for every row.
Promises: every shard of a table has the same indexes again, and the log of the program says which one is gone and why.
Leaves to others: finding them (`transactions/recovery.py`).
"""

from __future__ import annotations

import logging
from collections.abc import Iterable

from ...gateway.composed import Composed
from ...gateway.connections import SessionConnections
from ...gateway.gateway import Gateway
from ...transactions.expression_indexes import ExpressionIndex
from .shard_changes import change_shards

log = logging.getLogger("duckraft.recovery")


def drop_everywhere(gateway: Gateway, indexes: Iterable[ExpressionIndex]) -> None:
    """Drop indexes that a shard has lost on all shards of their tables. Raises errors.Error."""
    connections = SessionConnections(gateway.instance, gateway.transactions)
    try:
        for index in {(one.schema, one.name): one for one in indexes}.values():
            table = gateway.catalog.table(index.schema, index.table)
            if table is not None:
                # Also where it is gone: its log has to say so, or it might be there when that is read again.
                statements = {
                    home: [Composed(((f"DROP INDEX IF EXISTS {index.on(home).qualified}", None),))]
                    for home in table.homes
                }
                change_shards(gateway, connections, statements, lambda _: gateway.catalog.next_version())
            warn(index)
    finally:
        connections.close()


def warn(index: ExpressionIndex) -> None:
    """Say in the log of the program which index is gone, and why."""
    log.warning(
        'dropped index "%s" of table "%s" because its expression %s fails for a committed row; correct the '
        "row, then recreate the index",
        index.name,
        index.table,
        index.keys,
    )
