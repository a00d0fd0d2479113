"""What depends on a table by foreign keys, and so keeps it, a column or a unique key from being dropped.

Tables that were made before catalog format 10 may have foreign keys that DuckDB keeps inside each shard.
Leaves to others: making keys (`kept_keys.py`).
"""

from __future__ import annotations

from collections.abc import Callable, Sequence
from dataclasses import replace

from ...catalog.model import Catalog, ForeignKey, Table
from ...errors import ProgrammingError
from ...gateway.gateway import Gateway
from ...gateway.shards.definitions import children_of


def check_is_not_parent(gateway: Gateway, tables: Sequence[Table], *, cascade: bool = False) -> None:
    """Refuse to drop tables to which a table that stays refers. Raises ProgrammingError.

    cascade: foreign keys that duckraft keeps may go with them.
    """
    dropped = {table.key for table in tables}
    for table in tables:
        kept = [] if cascade else keys_to(gateway.catalog, table)
        children = [(child.schema, child.name) for child, _ in kept]
        children += [(table.schema, child) for child in children_of(gateway.instance, table)]
        for schema, child in children:
            if (schema.lower(), child.lower()) not in dropped:
                raise ProgrammingError(
                    f'Could not drop the table because this table is main key table of the table "{child}"',
                    sqlstate="2BP01",
                    hint=f"Drop table {child} or its foreign key first.",
                )


def keys_to(catalog: Catalog, table: Table) -> list[tuple[Table, ForeignKey]]:
    """The foreign keys that duckraft keeps by which other tables refer to this one, with their tables."""
    return [
        (child, key)
        for child in catalog.listed_tables()
        for key in child.foreign_keys
        if key.parent_key == table.key and child.key != table.key
    ]


def without_keys_on(
    catalog: Catalog, table: Table, is_hit: Callable[[set[str]], bool], what: str, *, cascade: bool = False
) -> Catalog:
    """The catalog without the foreign keys that refer to something of a table which is dropped.

    is_hit: whether that goes for one to these columns, folded. Without cascade any such key is a ProgrammingError.
    """
    for child in list(catalog.listed_tables()):
        hit = [
            key
            for key in child.foreign_keys
            if key.parent_key == table.key and is_hit({name.lower() for name in key.parent_columns})
        ]
        if hit and not cascade:
            raise ProgrammingError(
                f'cannot drop {what} of table "{table.name}" because foreign key "{hit[0].name}" of table '
                f'"{child.name}" references it',
                sqlstate="2BP01",
                hint=f"ALTER TABLE {child.name} DROP CONSTRAINT {hit[0].name} first.",
            )
        if hit:
            left = tuple(key for key in child.foreign_keys if key not in hit)
            catalog = catalog.with_table(replace(child, foreign_keys=left))
    return catalog
