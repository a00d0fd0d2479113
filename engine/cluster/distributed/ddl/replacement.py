"""A distributed table replaces another one.

The groups have made and filled it under a name of its own (`aside_name`). Then the catalog names it in the place of the
old one, with a change that is still to be made: from there on it is decided. Each group drops the old table and renames
the new one. After a crash it is finished like any pending change (`schema_changes.py`).
Promises: statements wait until all groups have the new table by its name.
Leaves to others: making and filling it (`tables.py`).
"""

from __future__ import annotations

from dataclasses import replace
from typing import TYPE_CHECKING

from ....catalog.model import GroupedChange, GroupedTable, Table
from ....commands.ddl.distributed_tables import aside_name
from ....errors import Error, OperationalError
from ....executor.remote.group_sessions import GroupSessions
from ....types import quote_identifier
from .catalog_sync import made_by, refresh

if TYPE_CHECKING:
    from ....gateway.gateway import Gateway


def renaming(table: Table) -> GroupedChange:
    """The change that gives a replacement its name."""
    aside = ".".join(map(quote_identifier, (table.schema, aside_name(table))))
    return GroupedChange(f"ALTER TABLE {aside} RENAME TO {quote_identifier(table.name)}")


def finish_replacement(gateway: Gateway, sessions: GroupSessions, one: GroupedTable) -> None:
    """Have all groups that have not yet make that change. The caller holds the write lock. Raises errors.Error."""
    table = one.table
    target = ".".join(map(quote_identifier, (table.schema, table.name)))
    sessions.planned.forget()  # The statement may have read the table that it replaces.
    try:
        for group in sorted(set(one.groups)):
            if made_by(sessions, group, replace(table, name=aside_name(table))):
                sessions.execute(group, f"DROP TABLE IF EXISTS {target}").close()
                sessions.execute(group, renaming(table).sql).close()
        refresh(gateway, sessions, one)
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
