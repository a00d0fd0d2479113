"""Foreign keys can prevent dropping a table, a column or a unique key.

Tables created before catalog format 10 may have foreign keys that DuckDB enforces inside each shard.
`catalog_foreign_keys.py` creates foreign keys.
"""

from __future__ import annotations

from collections.abc import Callable, Sequence
from dataclasses import replace

from ..catalog.model import Catalog
from ..catalog.objects import ForeignKey, Table
from ..errors import ProgrammingError
from ..gateway.gateway import Gateway
from ..gateway.shards.definitions import referencing_tables
from ..types import fold


def check_is_not_parent(gateway: Gateway, tables: Sequence[Table], *, cascade: bool = False) -> None:
    """Refuse to drop tables that a remaining table references. Raises ProgrammingError.

    With `cascade`, the foreign keys that duckraft enforces may be dropped along with them.
    """
    dropped = {table.key for table in tables}
    for table in tables:
        referencing = [] if cascade else foreign_keys_to(gateway.catalog, table)
        children = [(child.schema, child.name) for child, _ in referencing]
        children += [(table.schema, child) for child in referencing_tables(gateway.instance, table)]
        for schema, child in children:
            if (fold(schema), fold(child)) not in dropped:
                raise ProgrammingError(
                    f'Could not drop the table because this table is main key table of the table "{child}"',
                    sqlstate="2BP01",
                    hint=f"Drop table {child} or its foreign key first.",
                )


def foreign_keys_to(catalog: Catalog, table: Table) -> list[tuple[Table, ForeignKey]]:
    """Return (child, key) for each foreign key, enforced by duckraft, from another table to this one."""
    return [
        (child, key)
        for child in catalog.listed_tables()
        for key in child.foreign_keys
        if key.parent_key == table.key and child.key != table.key
    ]


def without_keys_on(
    catalog: Catalog,
    table: Table,
    is_affected: Callable[[set[str]], bool],
    what: str,
    *,
    cascade: bool = False,
) -> Catalog:
    """Return the catalog without the foreign keys that reference a dropped column or key of `table`.

    `is_affected` gets a key's case-folded parent columns and returns whether it is affected. Without `cascade`, an
    affected key raises ProgrammingError.
    """
    for child in list(catalog.listed_tables()):
        affected = [
            key
            for key in child.foreign_keys
            if key.parent_key == table.key and is_affected({fold(name) for name in key.parent_columns})
        ]
        if affected and not cascade:
            raise ProgrammingError(
                f'cannot drop {what} of table "{table.name}" because foreign key "{affected[0].name}" of table '
                f'"{child.name}" references it',
                sqlstate="2BP01",
                hint=f"ALTER TABLE {child.name} DROP CONSTRAINT {affected[0].name} first.",
            )
        if affected:
            left = tuple(key for key in child.foreign_keys if key not in affected)
            catalog = catalog.with_table(replace(child, foreign_keys=left))
    return catalog
