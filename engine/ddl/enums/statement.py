"""Runs ALTER TYPE as ordinary DDL statements in one transaction.

The statements are routed and authorized as the client's own are, so the client must own the type and all that uses it.
"""

from __future__ import annotations

from collections.abc import Iterator
from dataclasses import field

from ...adapter.composed_sql import at_position
from ...catalog.objects import Definition, Table
from ...dml.subtransactions import atomic_block
from ...errors import Notice, NotSupportedError, ProgrammingError
from ...executor.context import Context
from ...gateway.connections.referenced_names import reachable_tables
from ...gateway.gateway import Gateway
from ...gateway.introspection.key_descriptions import foreign_key_clause
from ...gateway.results.result import Result
from ...gateway.schema.columns import described_columns
from ...gateway.schema.user_types import with_types_replaced
from ...gateway.shards.definitions import constraints_of, indexes_of
from ...gateway.shards.names import user_table
from ...lazy import dataclass
from ...parser.enums import (
    Action,
    AddValue,
    RenameType,
    RenameValue,
    enum_sql,
    labels_after,
    labels_in,
    type_body,
)
from ...parser.lexer import significant
from ...types import Column, fold, quote_identifier, quote_string
from .change import EnumChange


@dataclass(slots=True)
class _Steps:
    """These are the statements that convert the columns of a type, and those that run before and after."""

    before: list[str] = field(default_factory=list)
    columns: list[str] = field(default_factory=list)
    after: list[str] = field(default_factory=list)


def alter_type(context: Context, name: tuple[str, ...], action: Action) -> Result:
    """Add or rename an enum's label, or rename a type, and update all its uses in one transaction.

    Raises errors.Error.
    """
    gateway = context.gateway
    context.connections.transactions.check_usable()
    context.nodes.catch_up()
    with atomic_block(context), at_position(None):
        # This checks the privilege and locks out other DDL, so that the catalog stays as it is read below.
        definition = _find(gateway, name)
        context.run(_comment_on(gateway, definition, _name(definition))).close()
        context.nodes.catch_up()
        definition = _find(gateway, name)
        labels = labels_in(definition.sql)
        if labels is None and not isinstance(action, RenameType):
            raise ProgrammingError(f'"{definition.name}" is not an enum', sqlstate="42809")
        if isinstance(action, AddValue) and action.if_not_exists and action.label in (labels or ()):
            context.notices.append(Notice(f'enum label "{action.label}" already exists, skipping', "42710"))
        else:
            before, after = enum_sql(labels or ()), enum_sql(labels_after(labels or (), action))
            for sql in _statements(EnumChange(gateway, definition, action, before, after)):
                context.run(sql).close()
    return Result((), "ALTER TYPE")


def _find(gateway: Gateway, name: tuple[str, ...]) -> Definition:
    """Return the catalog's definition of a user-defined type. Raises ProgrammingError if there is none."""
    key = ("TYPE", *(fold(part) for part in gateway.schema_and_name(name)))
    found = next((definition for definition in gateway.catalog.definitions if definition.key == key), None)
    if found is None or gateway.is_elsewhere(name):
        raise ProgrammingError(f'type "{name[-1]}" does not exist', sqlstate="42704")
    return found


def _statements(change: EnumChange) -> list[str]:
    """Return, in order, the ordinary DDL that carries out an ALTER TYPE and updates all that uses the type."""
    gateway, definition, steps = change.gateway, change.definition, _Steps()
    for table in gateway.catalog.listed_tables():
        _check_table(change, table)
        _add_table(change, table, steps)
    steps.after += _recreate_views_and_macros(change)
    steps.after.append(_comment_on(gateway, definition, change.name))
    if not isinstance(change.action, RenameType):
        replacing = f"CREATE OR REPLACE TYPE {change.name} AS {change.after}"
        return [*steps.before, replacing, *steps.columns, *steps.after]
    if owner := gateway.catalog.access.owners.get(definition.key):
        steps.after.append(f"ALTER TYPE {change.name} OWNER TO {quote_identifier(owner)}")
    return [
        f"CREATE TYPE {change.name} AS {type_body(definition.sql)}",
        *steps.before,
        *steps.columns,
        *steps.after,
        f"DROP TYPE {_name(definition)}",
    ]


def _add_table(change: EnumChange, table: Table, steps: _Steps) -> None:
    """Append to an ALTER TYPE's steps the DDL that converts one table's columns, defaults and constraints."""
    gateway, alter, affected = change.gateway, f"ALTER TABLE {user_table(table)}", change.columns_of(table)
    steps.columns += (f"{alter} {_conversion(change, table, column)}" for column in affected)
    for insertable in described_columns(gateway, table).insertable:
        what = f'the default of column "{insertable.column.name}" of table "{table.name}"'
        default = change.rewritten(insertable.default or "", (), what, is_value=insertable.column in affected)
        if default != (insertable.default or ""):
            column = f"{alter} ALTER {quote_identifier(insertable.column.name)}"
            steps.before.append(f"{column} DROP DEFAULT")
            steps.after.append(f"{column} SET DEFAULT {default}")
    converted = {fold(column.name) for column in affected if change.before != change.after}
    for key in table.foreign_keys:
        if converted.intersection(map(fold, key.columns)):  # Its two sides are converted one at a time.
            steps.before.append(f"{alter} DROP CONSTRAINT {quote_identifier(key.name)}")
            steps.after.append(f"{alter} ADD {foreign_key_clause(None, key)}")
    with gateway.internal_connection() as connection:
        checks = [
            constraint for constraint in constraints_of(connection, table) if constraint.kind == "CHECK"
        ]
    for check in checks:
        text = change.rewritten(check.text, [table], f'constraint "{check.name}" of table "{table.name}"')
        if text != check.text:
            steps.before.append(f"{alter} DROP CONSTRAINT {quote_identifier(check.name)}")
            steps.after.append(f"{alter} ADD CONSTRAINT {quote_identifier(check.name)} {text}")


def _conversion(change: EnumChange, table: Table, column: Column) -> str:
    """Return the action of ALTER TABLE that gives a column the new type. DuckDB casts between enums by label."""
    name, action = quote_identifier(column.name), change.action
    dimensions = column.type.removeprefix(change.before)
    if dimensions.strip("[]") or (isinstance(action, RenameValue) and dimensions not in ("", "[]")):
        raise NotSupportedError(
            f'cannot alter type "{change.definition.name}" because it is nested in the type of column '
            f'"{column.name}" of table "{table.name}"',
            hint="Convert the column to use VARCHAR first, and back afterwards.",
        )
    altering = f"ALTER {name} TYPE {change.name}{dimensions}"
    if not isinstance(action, RenameValue):
        return altering
    text = f"CAST({'__label' if dimensions else name} AS VARCHAR)"
    value = f"CASE {text} WHEN {quote_string(action.old)} THEN {quote_string(action.new)} ELSE {text} END"
    return f"{altering} USING {f'list_transform({name}, lambda __label: {value})' if dimensions else value}"


def _check_table(change: EnumChange, table: Table) -> None:
    """Refuse an ALTER TYPE for which a table's index or generated column would have to be rewritten."""
    with change.gateway.internal_connection() as connection:
        texts = {f'index "{index.name}"': index.sql for index in indexes_of(connection, table)}
    texts |= {f'index "{key.name}"': " ".join((*key.expressions, key.condition)) for key in table.unique_keys}
    for index in table.indexes:
        texts.setdefault(f'index "{index.name}"', index.definition)
    for name, expression in described_columns(change.gateway, table).generated.items():
        texts[f'generated column "{name}" of table "{table.name}"'] = expression
    for what, text in texts.items():
        if change.rewritten(text, [table], what) != text:
            raise change.dependency_error(what)


def _recreate_views_and_macros(change: EnumChange) -> Iterator[str]:
    """Yield the DDL that recreates the views and macros affected by an ALTER TYPE, with their comments.

    Raises ProgrammingError if a trigger or a materialized view is affected.
    """
    catalog = change.gateway.catalog

    def rewritten(sql: str, what: str) -> str:
        return change.rewritten(sql, reachable_tables(sql, catalog, catalog.listed_tables()), what)

    for (_, name), options in catalog.options.items():
        if rewritten(options.query, what := f'materialized view "{name}"') != options.query:
            raise change.dependency_error(what)
    for definition in (
        definition for definition in catalog.definitions if definition.kind not in ("SCHEMA", "TYPE")
    ):
        # A type name is resolved in the object's own schema first.
        types = (other for other in catalog.definitions if other.key[:2] == ("TYPE", definition.key[1]))
        names = {other.key[1:]: _name(other) for other in types}
        sql = with_types_replaced(change.gateway, definition.sql, names, default_schema=definition.schema)
        text = rewritten(sql, what := f'{definition.kind.lower()} "{definition.name}"')
        if text != sql and (definition.kind == "TRIGGER" or definition.key[1:] in catalog.options):
            raise change.dependency_error(what)
        # Replication groups have copies of macros, with the labels in place of the type's name.
        if text != sql or (definition.kind == "MACRO" and change.is_named_in(text)):
            yield _or_replace(text)
            yield from (comment.sql for comment in catalog.comments if comment.is_about(*definition.key))


def _or_replace(sql: str) -> str:
    """Rewrite a CREATE VIEW or MACRO as CREATE OR REPLACE, without IF NOT EXISTS."""
    lexemes = significant(sql)
    kind = 3 if lexemes[1].upper == "OR" else 1
    kind += lexemes[kind].upper == "RECURSIVE"
    name = kind + (4 if [lexeme.upper for lexeme in lexemes[kind + 1 : kind + 3]] == ["IF", "NOT"] else 1)
    words = [lexeme.text for lexeme in lexemes[1 : kind + 1] if lexeme.upper not in ("OR", "REPLACE")]
    return f"CREATE OR REPLACE {' '.join(words)} {sql[lexemes[name].start :]}"


def _comment_on(gateway: Gateway, definition: Definition, name: str) -> str:
    """Return the statement that gives the type `name` the comment that `definition` has now."""
    texts = [
        quote_string(comment.text)
        for comment in gateway.catalog.comments
        if comment.is_about(*definition.key)
    ]
    return f"COMMENT ON TYPE {name} IS {texts[0] if texts else 'NULL'}"


def _name(definition: Definition) -> str:
    """Return an object's quoted, schema-qualified SQL name."""
    return f"{quote_identifier(definition.schema)}.{quote_identifier(definition.name)}"
