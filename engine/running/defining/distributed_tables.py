"""The catalog's side of DDL on distributed tables.

Leaves to others: what the groups do about it (`running/distributed`).
"""

from __future__ import annotations

from ...catalog.model import Catalog, GroupedTable, Stray, Table
from ...gateway.gateway import Gateway
from ...shards.elsewhere import index_names
from ..context import Context
from ..switches import MovedError


def alter_in_groups(context: Context, table: Table, sql: str) -> None:
    """As `GroupDdl.alter`."""
    if context.group_ddl is None:  # The table became distributed while the statement waited for its lock.
        raise MovedError
    context.group_ddl.alter(table, sql)


def with_index(gateway: Gateway, name: tuple[str, ...]) -> GroupedTable | None:
    """The distributed table that has an index of this name."""
    schema, index = map(str.lower, gateway.schema_and_name(name))
    tables = () if gateway.is_elsewhere(name) else gateway.catalog.grouped.values()
    return next(
        (one for one in tables if one.table.key[0] == schema and index in index_names(one.made_by)), None
    )


def aside_name(table: Table) -> str:
    """What groups call a table while they still have the one that it replaces."""
    return f"duckraft replacement {table.version}"


def given_up(catalog: Catalog, one: GroupedTable) -> Catalog:
    """The catalog without a table over groups, and with the note that these are to drop it."""
    names = [one.table.name] if one.change is None else [one.table.name, aside_name(one.table)]
    left = {Stray(group, one.table.schema, name) for group in one.groups for name in names}
    return catalog.without_grouped(one).with_strays(catalog.strays | left)
