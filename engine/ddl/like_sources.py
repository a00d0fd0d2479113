"""The source of `CREATE TABLE … (LIKE source)` is read from the catalog and from DuckDB.

It may be a table, a temporary table, or a view, of which only the columns are known. All SQL is in DuckDB's dialect.
`table_like.py` writes the new table's DDL.
"""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from dataclasses import field

from ..adapter import duck
from ..catalog import objects
from ..catalog.declarations import TableIndex
from ..catalog.objects import KeyKind, Table, UniqueKey
from ..executor.context import Context
from ..gateway.gateway import Gateway
from ..gateway.participants.unique_checks import keys_on_shards
from ..gateway.schema.columns import current_columns
from ..gateway.shards.definitions import (
    comments_of,
    constraints_of,
    defaults_and_generated,
    indexes_of,
    nullable_columns,
    table_ddl,
)
from ..lazy import dataclass
from ..parser.collations import collations_in
from ..parser.constraints import index_clause, indexed_columns, text_after_name
from ..parser.lexer import significant
from ..parser.mentions import references_in
from ..parser.references import ReferenceKind
from ..types import Column, Row, fold, fold_sql, quote_identifier

_OF_TEMPORARY = f"WHERE database_name = 'temp' AND {fold_sql('table_name')} = $1"


@dataclass(frozen=True, slots=True)
class LikeSource:
    """A `LikeSource` has what a LIKE clause can copy. Its mappings and sets are by column name.

    `checks` has the SQL of table constraints, and `indexes` only those that are not unique. `identities` has the
    sequence of each identity column, whose default is not among the `defaults`.
    """

    columns: Sequence[Column]
    required: frozenset[str] = frozenset()
    collations: Mapping[str, str] = field(default_factory=dict)
    defaults: Mapping[str, str | None] = field(default_factory=dict)
    generated: Mapping[str, str] = field(default_factory=dict)
    checks: Sequence[str] = ()
    keys: Sequence[UniqueKey] = ()
    indexes: Sequence[TableIndex] = ()
    comments: Mapping[str, str] = field(default_factory=dict)
    identities: Mapping[str, objects.Sequence] = field(default_factory=dict)


def like_source(context: Context, name: tuple[str, ...]) -> LikeSource:
    """Read the source of a LIKE clause, which needs the SELECT privilege on all its columns. Raises errors.Error."""
    result = context.run(f"SELECT * FROM {'.'.join(map(quote_identifier, name))} LIMIT 0")
    result.close()
    last = fold(name[-1])
    if last in context.temporaries.definitions and (len(name) == 1 or fold(name[0]) == "temp"):
        return _temporary(context, last, result.columns)
    is_shadowed = len(name) == 1 and last in context.temporaries.names
    table = None if is_shadowed else context.gateway.find_placed(name)
    return LikeSource(result.columns) if table is None else _permanent(context.gateway, table)


def _permanent(gateway: Gateway, table: Table) -> LikeSource:
    """Read the definition of a local or distributed table. Raises errors.Error."""
    described = current_columns(gateway, table)
    defaults = {entry.column.name: entry.default for entry in described.insertable}
    identities = {
        name: sequence
        for name, default in defaults.items()
        if (sequence := _identity_sequence(gateway, table, default or "")) is not None
    }
    keys = {fold(key.name): key for key in (*keys_on_shards(gateway, table), *table.unique_keys)}
    with gateway.internal_connection() as connection:
        nullable = nullable_columns(connection, table)
        indexes = (
            *table.indexes,
            *(_index(index.name, index.sql) for index in indexes_of(connection, table)),
        )
        return LikeSource(
            table.columns,
            frozenset(column.name for column in table.columns if fold(column.name) not in nullable),
            dict(collations_in(table_ddl(connection, table) or "()")),
            {name: default for name, default in defaults.items() if name not in identities},
            described.generated,
            [
                f"CONSTRAINT {quote_identifier(constraint.name)} {constraint.text}"
                for constraint in constraints_of(connection, table)
                if constraint.kind == "CHECK"
            ],
            list(keys.values()),
            [index for index in indexes if fold(index.name) not in keys],
            comments_of(connection, table),
            identities,
        )


def _identity_sequence(gateway: Gateway, table: Table, default: str) -> objects.Sequence | None:
    """Return the sequence that a default draws from if it is that of one of the table's identity columns."""
    for found in references_in(f"SELECT {default}").names:
        if found.sort is ReferenceKind.SEQUENCE:
            sequence = gateway.catalog.sequence(*gateway.schema_and_name(found.name))
            if sequence is not None and sequence.identity and sequence.owner == table.key:
                return sequence
    return None


def _temporary(context: Context, name: str, columns: Sequence[Column]) -> LikeSource:
    """Read the definition of the temporary table with this folded name. Raises errors.Error."""
    connection = context.connections.gateway

    def listed(selected: str, function: str) -> Sequence[Row]:
        return duck.rows(
            connection, f"SELECT {selected} FROM system.main.{function}() {_OF_TEMPORARY}", [name]
        )

    constraints = listed("constraint_type, constraint_text, constraint_column_names", "duckdb_constraints")
    keys = [
        UniqueKey("", KeyKind(kind), tuple(names))
        for kind, _, names in constraints
        if kind in (KeyKind.PRIMARY, KeyKind.UNIQUE)
    ]
    indexes = []
    for index, sql, is_unique in listed("index_name, sql, is_unique", "duckdb_indexes"):
        if is_unique and (clause := index_clause(sql, significant(sql))) is not None:
            keys.append(UniqueKey(index, KeyKind.INDEX, clause.columns, clause.parts))
        else:
            indexes.append(_index(index, sql))
    return LikeSource(
        columns,
        frozenset(names[0] for kind, _, names in constraints if kind == "NOT NULL"),
        dict(collations_in(context.temporaries.definitions[name])),
        *defaults_and_generated(connection, f"temp.{quote_identifier(name)}"),
        [text for kind, text, _ in constraints if kind == "CHECK"],
        keys,
        indexes,
        {
            column: text
            for column, text in listed("column_name, comment", "duckdb_columns")
            if text is not None
        },
    )


def _index(name: str, sql: str) -> TableIndex:
    """Describe an index of DuckDB, given its CREATE INDEX."""
    return TableIndex(name, indexed_columns(sql), text_after_name(sql, "ON"))
