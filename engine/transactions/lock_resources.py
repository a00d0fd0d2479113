"""Lock resources name what transactions lock: the catalog, object definitions, and the rows of tables."""

from __future__ import annotations

from collections.abc import Collection, Hashable, Iterable

from ..catalog.objects import Table
from ..parser.isolation import Isolation
from .locks import Mode, Resource, RowName, hierarchy, rows_on
from .transaction import Transaction

CATALOG = ("catalog",)
"""Every transaction with table locks shares this resource. A change that can affect any table locks it exclusively."""
DDL_RESOURCE = ("definitions",)
"""A transaction locks this resource from its first DDL until it ends, so only one runs DDL at a time."""


def is_table_lock(resource: Resource) -> bool:
    """Return whether a lock is on the catalog or a relation's definition, and so only excludes DDL."""
    return resource == CATALOG or resource[0] == "relation"


def note_append(transaction: Transaction, table: Table, shard: int) -> None:
    """Record that a transaction appends to a table without a lock, so that the rows still count as written."""
    transaction.locked.append((rows_of(table, shard), None))


def lock_hierarchy(
    transaction: Transaction, whole: Resource, key: Hashable | None, row: RowName | None, *, shared: bool
) -> list[tuple[Resource, Mode]]:
    """Return the locks that a transaction needs for a row, a shard key value or all rows."""
    # Write conflicts are detected by shard key, so a concurrent writer of another row would abort such a transaction.
    locks_rows = transaction.isolation is not Isolation.REPEATABLE_READ
    return hierarchy(whole, key, row if locks_rows else None, shared=shared)


def rows_of(table: Table, shard: int) -> Resource:
    """Return the lock resource for a table's rows on a shard."""
    return rows_on(table.key, shard)


def tables_of(
    resources: Iterable[Hashable], shards: Collection[int] | None = None
) -> frozenset[tuple[str, str]]:
    """Return (schema, name) of the tables whose rows these lock resources cover, optionally on `shards`."""
    found = set()
    for resource in resources:
        match resource:
            case ("rows", str(schema), str(name), number) if shards is None or number in shards:
                found.add((schema, name))
    return frozenset(found)
