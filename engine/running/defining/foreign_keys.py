"""Foreign keys of sharded tables: allowed where a row and the one that it refers to must be on the same shard.

DuckDB keeps a foreign key inside one file. So both tables must be co-located and refer by the whole shard key.
Leaves to others: keeping the key, which each shard's DuckDB does; reference tables, whose keys duckraft keeps
(`kept_keys.py`), but for those that were made when DuckDB did.
"""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import replace

from ...catalog.colocation import colocated
from ...catalog.definition import ForeignKey, Shape
from ...catalog.model import Catalog, Table
from ...catalog.model import ForeignKey as KeptKey
from ...errors import AS_REFERENCE, NotSupportedError, ProgrammingError
from ...gateway.gateway import Gateway
from ...shards.definitions import children_of
from ...sql.clauses import CreateTable
from ...sql.constraints import cut_foreign_keys
from ...sql.lexer import significant
from ...sql.names import name_at


def parents_of(gateway: Gateway, create: CreateTable) -> list[Table]:
    """The tables, besides the new one itself, to which the foreign keys of a CREATE TABLE refer.

    Raises ProgrammingError for one that does not exist, and NotSupportedError where a reference table and a sharded one
    would have to see each other, or two of them are in different files.
    """
    for clause in cut_foreign_keys(create.columns_sql)[1]:
        if clause.deferrable:
            raise NotSupportedError(
                "a foreign key of a sharded table cannot be DEFERRABLE",
                hint=f"Leave that out, or make the tables REFERENCE. {AS_REFERENCE}",
                position=create.columns_start + clause.position,
            )
    schema, own_name = gateway.schema_and_name(create.name)
    lexemes = significant(create.columns_sql)
    found: list[Table] = []
    for index, lexeme in enumerate(lexemes):
        named = name_at(lexemes, index + 1) if lexeme.upper == "REFERENCES" else None
        if named is None:
            continue
        parts, _ = named
        if len(parts) == 1 and parts[0].lower() == own_name.lower():
            continue
        name = parts if len(parts) > 1 else (schema, *parts)
        position = create.columns_start + lexemes[index + 1].start + 1
        parent = gateway.find_table(name)
        if parent is None:
            raise ProgrammingError(
                f'Table with name "{name[-1]}" does not exist!', sqlstate="42P01", position=position
            )
        if parent.is_reference != (create.clause.kind == "reference"):
            raise across_files(create.name[-1], parent, position)
        if found and found[0].placements[0] not in parent.placements:
            raise _apart(create.name[-1], found[0], parent, position)
        found.append(parent)
    return found


def check_foreign_keys(gateway: Gateway, table: Table, shape: Shape, position: int) -> None:
    """Refuse foreign keys that no shard could keep by itself. position: where the statement says how it is sharded.

    Raises NotSupportedError.
    """
    if table.is_reference:
        return
    for key in shape.foreign_keys:
        is_itself = key.parent.lower() == table.name.lower()
        parent = table if is_itself else gateway.catalog.table(table.schema, key.parent)
        if parent is None or not _stays_on_shard(table, parent, key):
            raise _across_shards(table, parent, key, position)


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
                    hint=f"DROP the table {child} first, or its foreign key.",
                )


def keys_to(catalog: Catalog, table: Table) -> list[tuple[Table, KeptKey]]:
    """The foreign keys that duckraft keeps by which other tables refer to this one, with their tables."""
    return [
        (child, key)
        for child in catalog.ready_tables()
        for key in child.foreign_keys
        if key.parent_key == table.key and child.key != table.key
    ]


def check_unneeded(gateway: Gateway, table: Table, columns: Sequence[str], name: str) -> None:
    """Refuse to drop the unique key of these columns if foreign keys refer to it. Raises ProgrammingError."""
    unique = {column.lower() for column in columns}
    for child, key in [*keys_to(gateway.catalog, table), *((table, key) for key in table.foreign_keys)]:
        if key.parent_key == table.key and {column.lower() for column in key.parent_columns} == unique:
            raise ProgrammingError(
                f'cannot drop "{name}" of "{table.name}": the foreign key "{key.name}" of "{child.name}" refers to it',
                sqlstate="2BP01",
                hint=f"ALTER TABLE {child.name} DROP CONSTRAINT {key.name} first.",
            )


def _stays_on_shard(table: Table, parent: Table, key: ForeignKey) -> bool:
    """Whether the row referred to has the shard of the row that refers: their shard keys are equated."""
    if parent is not table and not colocated(replace(table, name=""), parent):
        return False
    own_name = {
        theirs.lower(): own.lower() for theirs, own in zip(key.parent_columns, key.columns, strict=True)
    }
    wanted = [own_name.get(name.lower()) for name in parent.shard_key]
    return bool(wanted) and wanted == [name.lower() for name in table.shard_key]


def _across_shards(table: Table, parent: Table | None, key: ForeignKey, position: int) -> NotSupportedError:
    by = f" by {parent.strategy.clause()}" if parent is not None and parent.shard_key else ""
    return NotSupportedError(
        f'the foreign key ({", ".join(key.columns)}) of "{table.name}" may refer to rows of other shards, '
        "which none of the shards could check",
        detail=f'"{key.parent}" is sharded{by}, "{table.name}" by {table.strategy.clause()}.',
        hint=f"Shard both tables by the columns of the foreign key, with COLOCATE WITH {key.parent}; make both "
        f"REFERENCE; or leave the foreign key out. {AS_REFERENCE}",
        position=position,
    )


def _apart(child: str, one: Table, other: Table, position: int) -> NotSupportedError:
    return NotSupportedError(
        f'"{child}" cannot refer to both "{one.name}" and "{other.name}": they are not co-located, '
        "so none of the shards could check both foreign keys",
        hint=f"Shard all three alike, with COLOCATE WITH {one.name}; or leave a foreign key out. {AS_REFERENCE}",
        position=position,
    )


def across_files(child: str, parent: Table, position: int) -> NotSupportedError:
    """That a reference table and a sharded one cannot refer to each other."""
    reference, sharded = (parent.name, child) if parent.is_reference else (child, parent.name)
    return NotSupportedError(
        f'a foreign key cannot link the reference table "{reference}" and the sharded table "{sharded}": '
        "they are in different files, and DuckDB keeps a foreign key inside one",
        hint=f'Make both REFERENCE; or shard "{parent.name}" too and refer to its shard key; or leave the key out. '
        + AS_REFERENCE,
        position=position,
    )
