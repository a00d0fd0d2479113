"""A new distributed table is swapped in for the one that it replaces.

`tables.py` has created and filled the new table under a temporary name (`staging_name`). The replacement is decided
when the catalog lists the new table instead of the old one, with a pending change. Each group then drops the old table
and renames the new one, and statements wait until all groups have done so. After a crash, the swap is finished like any
pending change (`schema_changes.py`).
"""

from __future__ import annotations

from dataclasses import replace
from typing import TYPE_CHECKING

from ....catalog.objects import DistributedDdl, DistributedTable, Table
from ....ddl.distributed_tables import staging_name
from ....errors import Error, OperationalError
from ....executor.remote.group_sessions import GroupSessions
from ....types import quote_identifier
from .catalog_sync import fetch_table_ddl, refresh

if TYPE_CHECKING:
    from ....gateway.gateway import Gateway


def rename_change(table: Table) -> DistributedDdl:
    """Return the pending change that gives a replacement table its final name."""
    staging = ".".join(map(quote_identifier, (table.schema, staging_name(table))))
    return DistributedDdl(f"ALTER TABLE {staging} RENAME TO {quote_identifier(table.name)}")


def finish_replacement(gateway: Gateway, sessions: GroupSessions, distributed: DistributedTable) -> None:
    """Finish CREATE OR REPLACE: in each group, drop the old table and rename the new one, if not yet done.

    The catalog is then updated. The caller holds the write lock. Raises errors.Error.
    """
    table = distributed.table
    target = ".".join(map(quote_identifier, (table.schema, table.name)))
    sessions.planned.forget()  # The statement may have read the table that it replaces.
    try:
        for group in sorted(set(distributed.groups)):
            if fetch_table_ddl(sessions, group, replace(table, name=staging_name(table))):
                sessions.execute(group, f"DROP TABLE IF EXISTS {target}").close()
                sessions.execute(group, rename_change(table).sql).close()
        refresh(gateway, sessions, distributed)
    except Error as error:
        if gateway.catalog.uncommitted is not None:
            raise  # Nothing is decided before its transaction commits.
        raise OperationalError(
            f'table "{table.name}" was replaced, but not all replication groups have switched to the new '
            "table yet",
            sqlstate="40003",
            detail=error.message,
            hint="The switch completes when they are reachable. Until then, statements on the table wait.",
            outcome_known=False,
        ) from None
