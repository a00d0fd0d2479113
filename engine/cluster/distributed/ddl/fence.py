"""Writers are fenced off from distributed tables while the tables' constraints or triggers change.

Only the metadata group's catalog stores these objects, yet any node may write using a stale copy of it. So such DDL is
a transaction that locks the tables in their groups, and bumps the version of the tables and then of each group's
catalog. A write either commits before the DDL reads rows, or is rejected by its group and replanned
(`executor/remote/stale_plans.py`).
"""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from contextlib import contextmanager
from dataclasses import replace
from typing import TYPE_CHECKING

from ....ddl.definitions import locked_for_ddl
from ....ddl.foreign_keys import foreign_keys_to
from ....ddl.lock_scope import scope_of
from ....ddl.unique_keys import is_global, is_global_index
from ....gateway.connections.referenced_names import reachable_tables
from ....gateway.connections.table_locks import DdlScope
from ....gateway.participants.markers import TABLE_FENCE
from ....parser.classify import StatementKind
from ....parser.constraints import unique_keys_in
from ....parser.statement import Statement
from ..names.named_tables import distributed_tables_of, find
from .transactional_ddl import enlist_groups, wait_in_groups

if TYPE_CHECKING:
    from ....catalog.objects import DistributedTable, Table
    from ....executor.context import Context

# Each gives a group's catalog a new version. In groups of earlier releases, a new type also keeps all writers away.
_CLOSE, _OPEN = f'CREATE TYPE "{TABLE_FENCE}" AS INTEGER', f'DROP TYPE "{TABLE_FENCE}"'


def fenced_tables(context: Context, statement: Statement) -> list[DistributedTable]:
    """Return the distributed tables to which DDL may add a constraint or trigger, or whose keys it may change."""
    catalog, kind, text = context.gateway.catalog, statement.kind, statement.text
    if statement.object_kind == "TRIGGER":
        # A dropped trigger in a stale catalog only sends a write to the primary, whose catalog is current.
        parts = None if kind is StatementKind.DROP else statement.trigger_head
        return (
            [distributed]
            if parts is not None and (distributed := find(context, parts[1])) is not None
            else []
        )
    words = statement.keywords
    if kind in (StatementKind.CREATE_TABLE, StatementKind.ALTER) and "REFERENCES" in words:
        mentioned = reachable_tables(
            text, catalog, (distributed.table for distributed in catalog.grouped.values())
        )
        return [] if statement.is_temporary else [catalog.grouped[table.key] for table in mentioned]
    drops_index = kind is StatementKind.DROP and statement.object_kind == "INDEX"
    if not drops_index and kind not in (StatementKind.ALTER, StatementKind.CREATE_INDEX):
        return []
    may_change = not words.isdisjoint({"DROP", "RENAME", "TYPE", "PRIMARY"})
    return [
        distributed
        for distributed in distributed_tables_of(context, statement)
        if _adds_unique(distributed.table, statement)
        or (may_change and (distributed.table.enforced_keys or foreign_keys_to(catalog, distributed.table)))
    ]


def _adds_unique(table: Table, statement: Statement) -> bool:
    """Return whether a statement adds a unique key that no group could enforce alone."""
    if statement.kind is not StatementKind.CREATE_INDEX:
        item = statement.alteration.item
        return bool(item) and any(is_global(table, clause) for clause in unique_keys_in(item))
    clause = statement.index
    return clause is not None and statement.is_unique and is_global_index(table, clause)


@contextmanager
def fenced(context: Context, statement: Statement, tables: Sequence[DistributedTable]) -> Iterator[None]:
    """Lock `tables` in their groups during DDL, and bump their versions so that stale writes are rejected.

    If there are any tables, a transaction block must be open. Raises errors.Error.
    """
    gateway, transactions, sessions = (
        context.gateway,
        context.connections.transactions,
        context.nodes.in_groups(),
    )
    if not tables:
        yield
        return
    keys = {distributed.table.key for distributed in tables}

    def current() -> list[DistributedTable]:
        return [distributed for key, distributed in gateway.catalog.grouped.items() if key in keys]

    def find_scope() -> DdlScope:
        scope = scope_of(context, statement)
        return replace(scope, changed=keys.union(scope.changed))

    def lock_in_groups(_scope: DdlScope) -> list[str]:
        names = sorted({group for distributed in current() for group in distributed.groups})
        enlist_groups(context, names)
        wait_in_groups(context, names, DdlScope(keys))
        return names

    scope = transactions.definitions.lock(transactions.open(), find_scope, lock_in_groups)
    # A table may have moved before the DDL lock was acquired.
    tables, groups = current(), lock_in_groups(scope)
    for group in groups:
        sessions.execute(group, _CLOSE).close()
    with locked_for_ddl(context, Statement(_CLOSE)):
        catalog = gateway.catalog
        for member in tables:
            catalog = catalog.with_table(member.table)
        gateway.views.publish(catalog)
    yield
    for group in groups:
        sessions.execute(group, _OPEN).close()
