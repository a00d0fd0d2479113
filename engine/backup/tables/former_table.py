"""The description of a table in a restored database yields the SQL to recreate it under any name.

`table_restore.py` checks that the name is free and runs the statements.
"""

from __future__ import annotations

from collections.abc import Callable, Mapping
from dataclasses import replace

from ...adapter import duck
from ...catalog.model import Catalog
from ...catalog.objects import KeyKind, Sequence, Table, UniqueKey
from ...catalog.triggers import Trigger, triggers_of
from ...ddl.blueprints import Blueprint, declared_blueprint
from ...ddl.sequences import sequences_used_by
from ...gateway.default_database import HOME
from ...gateway.gateway import Gateway
from ...gateway.introspection.outline import Definition, foreign_keys
from ...gateway.shards.declarations import declared_constraints
from ...gateway.shards.definitions import Constraint, default_name
from ...gateway.shards.names import table_on
from ...lazy import dataclass
from ...parser.constraints import without_foreign_keys
from ...parser.declared_types import POSTGRESQL, declared_types, with_declared_types
from ...parser.sequences import rename_sequences
from ...types import Column, fold, fold_sql, quote_identifier, quote_string

Name = tuple[str, str]
"""A name is a (schema, name) pair."""


def sql_name(name: Name) -> str:
    """Return a fully qualified SQL name, which is unambiguous whatever is attached."""
    return ".".join(map(quote_identifier, (HOME, *name)))


def table_key(name: Name) -> Name:
    """Return a (schema, name) pair in lowercase, as the catalog keys it."""
    return fold(name[0]), fold(name[1])


def display_name(name: Name) -> str:
    """Format a (schema, name) pair as `schema.name`, omitting the schema `main`."""
    return name[1] if fold(name[0]) == "main" else ".".join(name)


@dataclass(frozen=True, slots=True)
class FormerSequence:
    """This is a past sequence. `options` follows the name in CREATE SEQUENCE, and `step` is the increment."""

    kept: Sequence
    options: str
    step: int
    cycles: bool


@dataclass(frozen=True, slots=True)
class FormerTable:
    """This describes a table as of the restore target.

    - `catalog` is its database's catalog, and `constraints` the result of `declared_constraints`.
    - `sequences` are those that it uses or owns.
    - `foreign_keys` are its own, each as the clause after ADD. `referring` has the DDL of those that reference it.
    - `stored` is the table in a database that holds its rows, which for a distributed table is a group.
    """

    catalog: Catalog
    blueprint: Blueprint
    constraints: list[tuple[Constraint, str]]
    sequences: list[FormerSequence]
    foreign_keys: list[str]
    referring: list[Definition]
    triggers: list[Trigger]
    stored: Table

    @classmethod
    def of(cls, past: Gateway, table: Table, source: Gateway) -> FormerTable:
        """Collect a table's DDL, constraints, sequences and triggers from the restored database `past`.

        `source` is that database, or a replication group that stores the table. Raises errors.Error.
        """
        catalog, stored = past.catalog, source.catalog.tables[table.key]
        drawn = sequences_used_by(past, [table])
        owned = [
            sequence
            for sequence in catalog.sequences
            if sequence.owner == table.key and sequence not in drawn
        ]
        with source.internal_connection() as connection:
            blueprint = replace(declared_blueprint(connection, stored), table=table)
            constraints = declared_constraints(connection, stored)
        with past.internal_connection() as connection:
            sequences = [_sequence(connection, sequence) for sequence in (*drawn, *owned)]
        own: list[str] = []
        referring: list[Definition] = []
        children = {
            (child.key, key.name)
            for child in catalog.listed_tables()
            for key in child.foreign_keys
            if key.parent_key == table.key
        }
        for definition in (
            definition for definition in foreign_keys(past) if definition.kind == "foreign key"
        ):
            owner_key = table_key((definition.schema, definition.name))
            clause = definition.sql.removeprefix(
                f"ALTER TABLE {quote_identifier(definition.schema)}.{quote_identifier(definition.name)} ADD "
            )
            if owner_key == table.key:
                own.append(clause)
            elif any(
                child == owner_key and clause.startswith(f"CONSTRAINT {quote_identifier(name)} ")
                for child, name in children
            ):
                referring.append(definition)
        triggers = [trigger for trigger in triggers_of(catalog) if trigger.table[1:] == table.key]
        return cls(catalog, blueprint, constraints, sequences, own, referring, triggers, stored)

    @property
    def table(self) -> Table:
        """Return the table's catalog entry."""
        return self.blueprint.table

    @property
    def columns(self) -> list[Column]:
        """Return the columns that are not generated."""
        return [column for column in self.table.columns if column.name not in self.blueprint.generated]

    def rows_sql(self, source: Gateway) -> str:
        """Return a query for the non-generated columns of all rows in a restored database or group."""
        table = source.catalog.tables[self.table.key]
        listed = ", ".join(quote_identifier(column.name) for column in self.columns)
        return " UNION ALL ".join(
            f"SELECT {listed} FROM {table_on(home, table.schema, table.name)}" for home in table.shard_numbers
        )

    def statements(
        self, name: Name, sequences: Mapping[Name, Name], sharding_sql: str, index_name: Callable[[str], str]
    ) -> list[str]:
        """Return the DDL that creates the empty table, without foreign keys and triggers.

        `sequences` maps the keys of its sequences to their replacements. `sharding_sql` holds the sharding clauses, and
        `index_name` returns the new name of an index.
        """
        table = self.table
        global_keys = {fold(key.name): key for key in table.declared_global_keys if key.kind is KeyKind.INDEX}
        indexes = []
        for index, is_unique, keys, comment in self.blueprint.indexes:
            key = global_keys.get(fold(index))  # The key's condition is stored in parentheses.
            condition = f" WHERE {key.condition[1:-1]}" if key is not None and key.condition else ""
            options = condition if key is None else key.nulls_sql + condition
            indexes.append((index_name(index), is_unique or key is not None, keys + options, comment))
        columns_sql = f"{self._columns_sql(sequences)} {sharding_sql}"
        renamed = replace(table, name=name[1])
        blueprint = replace(self.blueprint, table=renamed, columns_sql=columns_sql, indexes=tuple(indexes))
        return blueprint.statements(f"{HOME}.{quote_identifier(name[0])}")

    def _columns_sql(self, sequences: Mapping[Name, Name]) -> str:
        """Return the column list for CREATE TABLE, with new sequence names and without foreign keys."""

        def drawn(name: tuple[str, ...]) -> Name | None:
            return sequences.get(table_key((name[-2] if name[1:] and name[-2] != HOME else "main", name[-1])))

        head = "CREATE TABLE t "
        text = without_foreign_keys(head + rename_sequences(self.blueprint.columns_sql, drawn))
        text = with_declared_types(
            text, declared_types(self.table.columns), lambda kind, _: f"{POSTGRESQL}.{kind}"
        )
        global_keys = [
            self._constraint(key) for key in self.table.declared_global_keys if key.kind is not KeyKind.INDEX
        ]
        return ", ".join([text.removeprefix(head).rstrip().removesuffix(")"), *global_keys]) + ")"

    def _constraint(self, key: UniqueKey) -> str:
        """Return a primary or unique key as a table constraint in SQL, named unless its name is the default."""
        has_default_name = key.name == default_name(self.table.name, key.kind, key.columns)
        named = "" if has_default_name else f"CONSTRAINT {quote_identifier(key.name)} "
        timing = " DEFERRABLE" * key.deferrable + " INITIALLY DEFERRED" * key.deferred
        return f"{named}{key.kind}{key.nulls_sql} ({', '.join(key.parts)}){timing}"

    def constraint_names(self, made: list[Constraint]) -> list[str]:
        """Return the name that a user had given each of a recreated table's constraints, or "" for none."""
        given: dict[str, list[str]] = {}
        for constraint, name in self.constraints:
            given.setdefault(constraint.text, []).append(name)
        return [given[constraint.text].pop(0) if given.get(constraint.text) else "" for constraint in made]

    def sequence_statements(self, former: FormerSequence, name: Name, last: int | None) -> list[str]:
        """Return the SQL that recreates a sequence. `last` is the last value that it may have issued."""
        text, first = sql_name(name), former.kept.first
        made = [f"CREATE SEQUENCE {text} {former.options}"]
        if last is not None:
            made.append(f"SELECT setval({quote_string(text)}, {last})")
        elif first is not None:
            made.append(f"ALTER SEQUENCE {text} RESTART WITH {first}")
        comments = (
            comment for comment in self.catalog.comments if comment.is_about("SEQUENCE", *former.kept.key)
        )
        return made + [replace(comment, schema=name[0], name=name[1]).sql for comment in comments]


def _sequence(connection: duck.Connection, sequence: Sequence) -> FormerSequence:
    """Read a sequence's start, bounds, increment and cycling from DuckDB, so that it can be recreated."""
    ((start, lowest, highest, step, cycles),) = duck.rows(
        connection,
        "SELECT start_value, min_value, max_value, increment_by, cycle FROM system.main.duckdb_sequences()"
        f" WHERE database_name = $1 AND {fold_sql('schema_name')} = $2"
        f" AND {fold_sql('sequence_name')} = $3",
        [HOME, *sequence.key],
    )
    options = f"INCREMENT BY {step} MINVALUE {lowest} MAXVALUE {highest} START WITH {start}"
    return FormerSequence(sequence, f"{options} {'CYCLE' if cycles else 'NO CYCLE'}", step, cycles)
