"""Finds the participant that stores the shards of a table."""

from __future__ import annotations

from collections.abc import Mapping
from typing import TYPE_CHECKING

from ...errors import InternalError, SerializationError
from .local import LocalParticipant

if TYPE_CHECKING:
    from ...catalog.objects import Table
    from ...transactions.writer import ShardWriter
    from ..connections import SessionConnections
    from ..gateway import Gateway
    from .interface import Participant


def participant_of(
    gateway: Gateway,
    connections: SessionConnections,
    table: Table | None,
    altering: Mapping[int, ShardWriter] | None = None,
) -> Participant:
    """Return the object that locks, writes and scans a table: in its groups if distributed, or else on this node.

    `table` is None for a temporary table. `altering` has the writers of uncommitted DDL, which scans then use.
    """
    if table is None or not table.is_distributed:
        if table is not None and connections.transactions.is_remote:
            connections.transactions.check_layout()
            raise SerializationError(
                "a table was recreated after the statement was planned", hint="Retry the transaction."
            )
        return LocalParticipant(gateway, connections, altering)
    if connections.remote is None:
        raise InternalError(f'distributed table "{table.name}" was reached without its replication groups')
    return connections.remote
