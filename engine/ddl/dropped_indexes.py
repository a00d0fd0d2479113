"""An index that rejected a row during one shard's WAL replay is dropped on all shards.

Earlier releases could log a row without checking expression indexes first. The client was told that the row is
committed, so it stays. The index can be recreated once its expression succeeds for every row.

Afterwards all shards of a table have the same indexes again, and the server log names each dropped index and the
reason. `transactions/recovery.py` finds these indexes.
"""

from __future__ import annotations

import logging
from collections.abc import Iterable

from ..adapter.composed_sql import ComposedSql
from ..gateway.connections import SessionConnections
from ..gateway.gateway import Gateway
from ..transactions.expression_indexes import ExpressionIndex
from .shard_changes import change_shards

log = logging.getLogger("duckraft.recovery")


def drop_everywhere(gateway: Gateway, indexes: Iterable[ExpressionIndex]) -> None:
    """Drop on all shards the indexes that one shard had to drop during WAL replay, and log a warning for each.

    Raises errors.Error.
    """
    connections = SessionConnections(gateway.instance, gateway.transactions)
    try:
        for index in {(index.schema, index.name): index for index in indexes}.values():
            table = gateway.catalog.table(index.schema, index.table)
            if table is not None:
                # Include the shard that has lost it: unless its WAL records the drop, a later replay might keep the
                # index.
                statements = {
                    home: [ComposedSql(((f"DROP INDEX IF EXISTS {index.on(home).qualified}", None),))]
                    for home in table.shard_numbers
                }
                change_shards(gateway, connections, statements, lambda _: gateway.catalog.next_version())
            warn(index)
    finally:
        connections.close()


def warn(index: ExpressionIndex) -> None:
    """Log which index was dropped, and why."""
    log.warning(
        'dropped index "%s" of table "%s" because its expression %s fails for a committed row; correct the '
        "row, then recreate the index",
        index.name,
        index.table,
        index.keys,
    )
