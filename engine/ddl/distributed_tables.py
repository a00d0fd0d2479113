"""DDL on distributed tables is recorded in the catalog. `cluster/distributed` handles the groups."""

from __future__ import annotations

from ..access.native import native_names
from ..catalog.model import Catalog
from ..catalog.objects import DistributedTable, Stray, Table
from ..errors import OperationalError
from ..executor.context import Context
from ..executor.layout_changes import MovedError
from ..gateway.gateway import Gateway
from ..gateway.shards.stub_tables import index_names
from ..parser.classify import StatementKind
from ..parser.statement import Statement
from ..types import fold


def alter_in_groups(context: Context, table: Table, sql: str) -> None:
    """Apply DDL to a distributed table in all its replication groups or in none, and update the catalog.

    Raises MovedError if the table has only just become distributed.
    """
    if (
        context.call.group_ddl is None
    ):  # The table became distributed while the statement waited for its lock.
        raise MovedError
    context.call.group_ddl.alter(table, sql)


def drops_shadowing_macro(gateway: Gateway, statement: Statement) -> bool:
    """Return whether a statement drops a macro that shadows a built-in function."""
    if statement.kind is not StatementKind.DROP or statement.object_kind not in ("MACRO", "FUNCTION"):
        return False
    name = fold((statement.target or ("",))[-1])
    return gateway.has_macro(name) and name in native_names().scalars


def check_leaves_no_copy(gateway: Gateway, statement: Statement) -> None:
    """Refuse to drop a macro that shadows a built-in while a table moves to an empty group, which would keep a copy."""
    moving = {group for task in gateway.catalog.resharding.unfinished for group in task.groups}
    empty = moving.difference(*(distributed.groups for distributed in gateway.catalog.grouped.values()))
    if empty and drops_shadowing_macro(gateway, statement):
        raise OperationalError(
            "cannot drop a macro with the name of a built-in function while a table moves between replication groups",
            sqlstate="55006",
            hint="Retry when the resharding has finished.",
        )


def distributed_table_of_index(gateway: Gateway, name: tuple[str, ...]) -> DistributedTable | None:
    """Return the distributed table that has an index of this name, or None."""
    schema, index = map(fold, gateway.schema_and_name(name))
    tables = () if gateway.is_elsewhere(name) else gateway.catalog.grouped.values()
    return next(
        (
            distributed
            for distributed in tables
            if distributed.table.key[0] == schema and index in index_names(distributed.made_by)
        ),
        None,
    )


def staging_name(table: Table) -> str:
    """Return the temporary name that a replacement table has in its groups while the old table exists."""
    return f"duckraft replacement {table.version}"


def without_distributed_table(catalog: Catalog, distributed: DistributedTable) -> Catalog:
    """Return the catalog without a distributed table, and with its tables in the groups listed for dropping."""
    names = (
        [distributed.table.name]
        if distributed.change is None
        else [distributed.table.name, staging_name(distributed.table)]
    )
    left = {Stray(group, distributed.table.schema, name) for group in distributed.groups for name in names}
    return catalog.without_distributed(distributed).with_strays(catalog.strays | left)
