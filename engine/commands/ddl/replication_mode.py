"""How a cluster replicates a table: its mode, given by CREATE TABLE and changed by ALTER TABLE … SET REPLICATION.

Leaves to others: what a mode means for a commit (`replication/acknowledging.py`).
"""

from __future__ import annotations

from dataclasses import replace

from ...catalog.model import Table
from ...errors import NotSupportedError
from ...gateway.gateway import Gateway
from ...settings import CLUSTER_SETTINGS


def checked_mode(gateway: Gateway, mode: str, position: int) -> str:
    """A mode of replication as the catalog keeps it; empty for the cluster's.

    position: where the statement names it. Raises NotSupportedError without a cluster, ProgrammingError (22023).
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
    """Replicate a table so from the next commit on. The caller holds the write lock. Raises errors.Error."""
    changed = replace(table, replication=checked_mode(gateway, mode, position))
    gateway.catalogs.publish(gateway.catalog.with_table(changed))
