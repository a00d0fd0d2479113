"""CHECK TABLE verifies a table's keys against its rows with generated queries.

Each is an ordinary query of the user's tables, so it reads one snapshot and works on distributed tables. No query
relies on what it verifies: values are compared across all shards and without any index.
"""

from __future__ import annotations

from ...catalog.objects import KeyKind, Table
from ...lazy import dataclass
from ...parser.constraints import text_after_name
from ..gateway import Gateway
from ..participants.unique_checks import format_key_parts, keys_on_shards
from ..schema.columns import unstable_column_in
from ..shards.binding import view_name
from ..shards.definitions import linked_tables, native_foreign_keys
from ..shards.stub_tables import index_names
from .enforced_keys import BoundForeignKey, BoundUniqueKey, Key, bind_foreign_key, bind_unique_key
from .finder import numbered


@dataclass(frozen=True, slots=True)
class Verification:
    """This query verifies one constraint of `table`. It returns the number of violating rows, and one such value.

    `parts` lists the columns or expressions of that value for display.
    """

    table: Table
    name: str
    kind: str
    parts: str
    query: str


def verifications(gateway: Gateway, table: Table) -> list[Verification]:
    """Return CHECK TABLE's queries for violations of a table's unique keys and of the foreign keys from and to it.

    Raises errors.Error.
    """
    catalog = gateway.placed
    keys = [*keys_on_shards(gateway, table), *table.global_keys]
    with gateway.internal_connection() as connection:
        linked = linked_tables(connection)
        native = {
            key: native_foreign_keys(connection, catalog.tables[key])
            for key in linked & catalog.tables.keys()
        }
    references = [
        (child, key)
        for child in catalog.ready_tables()
        for key in (*child.foreign_keys, *native.get(child.key, ()))
        if table.key in (child.key, key.parent_key)
    ]
    found = [_duplicates(bind_unique_key(gateway, table, key)) for key in keys]
    found += [
        _orphans(bind_foreign_key(gateway, child, key, catalog.tables[key.parent_key]))
        for child, key in references
    ]
    return found


def unstable_indexes(gateway: Gateway, table: Table) -> dict[str, str]:
    """Map each index or key on a generated column that depends on the session to that column. Raises errors.Error."""
    parts = {index.name: index.definition for index in table.indexes}
    parts |= {key.name: ", ".join([*key.parts, key.condition]) for key in table.unique_keys}
    distributed = gateway.catalog.grouped.get(table.key)
    for sql in () if distributed is None else distributed.made_by:
        parts |= {name: text_after_name(sql, "ON") for name in index_names([sql]) - parts.keys()}
    return {
        name: column for name, sql in parts.items() if (column := unstable_column_in(gateway, table, sql))
    }


def unmapped_rows(gateway: Gateway, table: Table) -> int | None:
    """Return how many of a table's rows are missing from its in-memory key indexes, or None if it has none here.

    Only the indexes that are built are checked. A faulty one is dropped, so that the next lookup builds it again.
    Raises errors.Error.
    """
    counts = []
    for number in table.shard_numbers:
        if (maps := gateway.transactions.stores[number].key_maps.of(table.key)) is not None:
            counts.append(sum(map(maps.count_missing, maps.keys)))
            if counts[-1]:
                maps.clear()
    return sum(counts) if counts else None


def _duplicates(unique: BoundUniqueKey) -> Verification:
    """Build the verification that counts the rows which share a value of a unique key."""
    key, table = unique.key, view_name(unique.key.table)
    # Grouping by a hash first needs the same memory for each row, however long the key is.
    hashed = f"system.main.hash({', '.join(key.compared)})"
    suspects = f"SELECT {hashed} FROM {table} WHERE {key.present} GROUP BY 1 HAVING count(*) > 1"
    repeated = (
        f"SELECT system.main.min({_display_sql(key)}) AS shown, count(*) AS copies FROM {table}"
        f" WHERE {key.present} AND {hashed} IN ({suspects})"
        f" GROUP BY {', '.join(key.texts)} HAVING count(*) > 1"
    )
    query = f"SELECT coalesce(system.main.sum(copies), 0), system.main.min(shown) FROM ({repeated})"
    kind = unique.definition.kind
    return Verification(
        key.table,
        unique.definition.name,
        "UNIQUE INDEX" if kind is KeyKind.INDEX else kind.value,
        _parts(key),
        query,
    )


def _orphans(link: BoundForeignKey) -> Verification:
    """Build the verification that counts the child rows of a foreign key that have no parent."""
    child, parent = link.child, link.parent
    children = (
        f"SELECT {numbered(child.compared)}, {_display_sql(child)} AS shown FROM {view_name(child.table)}"
    )
    parents = f"SELECT {numbered(parent.compared)} FROM {view_name(parent.table)}"
    same = " AND ".join(f"c.v{at} = p.v{at}" for at in range(len(child.parts)))
    query = (
        f"SELECT count(*), system.main.min(shown) FROM ({children} WHERE {child.present}) AS c"
        f" ANTI JOIN ({parents}) AS p ON {same}"
    )
    return Verification(child.table, link.definition.name, "FOREIGN KEY", _parts(child), query)


def _display_sql(key: Key) -> str:
    """Return SQL that formats a row's key value as comma-separated text."""
    return " || ', ' || ".join(f"coalesce({key.text_of(*part)}, 'null')" for part in enumerate(key.parts))


def _parts(key: Key) -> str:
    """Return a key's column names or expressions as one text for display."""
    return format_key_parts([column or part for column, part in zip(key.columns, key.parts, strict=True)])
