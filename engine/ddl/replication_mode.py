"""A table's replication mode is set by CREATE TABLE and ALTER TABLE … SET REPLICATION.

`cluster/replication/ack_policy.py` applies the mode to commits.
"""

from __future__ import annotations

from dataclasses import replace

from ..catalog.objects import Table
from ..errors import NotSupportedError
from ..gateway.gateway import Gateway
from ..settings import CLUSTER_SETTINGS


def checked_mode(gateway: Gateway, mode: str, position: int) -> str:
    """Validate a replication mode and return its catalog form, which is empty for the cluster's default.

    `position` is its position in the statement. Raises NotSupportedError without a cluster, or ProgrammingError
    (22023).
    """
    if not mode:
        return ""
    if gateway.cluster is None:
        raise NotSupportedError(
            "REPLICATION is only supported in a cluster",
            hint="Omit the clause.",
            position=position,
        )
    return CLUSTER_SETTINGS["replication_mode"].checked(mode)


def set_mode(gateway: Gateway, table: Table, mode: str, position: int) -> None:
    """Set a table's replication mode for later commits. The caller holds the write lock. Raises errors.Error."""
    changed = replace(table, replication=checked_mode(gateway, mode, position))
    gateway.catalogs.publish(gateway.catalog.with_table(changed))
