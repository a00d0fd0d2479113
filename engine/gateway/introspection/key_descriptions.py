"""The catalog's keys and indexes are described for the catalog functions in `user_catalog.py`, and for dumps.

The description is JSON in the comment of the table's view at the gateway, which nothing else reads. So it appears and
disappears with the view, on every node.
"""

from __future__ import annotations

import json
from collections.abc import Callable, Iterator
from functools import partial

from ...adapter import duck
from ...catalog.declarations import TableIndex
from ...catalog.objects import ForeignKey, KeyKind, Table, UniqueKey
from ...parser.constraints import column_list_offset, items_of
from ...parser.lexer import matching_parenthesis, significant
from ...types import fold, quote_identifier
from ..shards.declarations import declared_ddl, key_text, listed_name, local_constraints, quote_if_needed
from ..shards.definitions import default_name

AFTER_ALL = 1 << 30
"""This position sorts after all constraints that a table's shards have."""

_CONSTRAINT = {
    "name": "VARCHAR",
    "kind": "VARCHAR",
    "place": "BIGINT",
    "number": "BIGINT",
    "columns": ["VARCHAR"],
    "indexes": ["BIGINT"],
    "parent": "VARCHAR",
    "parent_columns": ["VARCHAR"],
    "text": "VARCHAR",
}
_INDEX = {
    "name": "VARCHAR",
    "number": "BIGINT",
    "comment": "VARCHAR",
    "is_unique": "BOOLEAN",
    "parts": ["VARCHAR"],
    "text": "VARCHAR",
}
_FIELDS = {
    "text": "VARCHAR",
    "appended": "VARCHAR",
    "has_primary_key": "BOOLEAN",
    "index_count": "BIGINT",
    "implied_not_null": ["VARCHAR"],
    "constraints": [_CONSTRAINT],
    "indexes": [_INDEX],
    "conditions": "MAP(VARCHAR, VARCHAR)",
}


def field_sql(comment: str, name: str) -> str:
    """Return SQL that extracts one field from the JSON key description in a view's comment."""
    return f"(from_json({comment}, '{json.dumps({name: _FIELDS[name]})}'))['{name}']"


def keys_json(connection: duck.Connection, table: Table, text: str | None) -> str:
    """Return a JSON description of a table's keys and indexes, for the comment of its view.

    `text` is its shards' CREATE TABLE, if it has local constraints.
    """
    quote = partial(quote_if_needed, connection)
    constraints = list(_constraints(connection, table))
    keys = (key for key in table.declared_global_keys if key.kind is not KeyKind.INDEX and key.is_plain)
    appended = [key_text(connection, key) for key in keys]
    appended += [_foreign_key_text(table, key, quote) for key in table.foreign_keys]
    conditions = {
        fold(key.name): _index_options(key) for key in table.unique_keys if key.kind is KeyKind.INDEX
    }
    indexes = [_index(table, index, conditions.get(fold(index.name)), quote) for index in table.indexes]
    return json.dumps(
        {
            "text": text and declared_ddl(connection, table, text),
            "appended": "".join(f", {clause}" for clause in appended),
            "has_primary_key": bool(table.primary_key),
            "index_count": len(constraints) + len(indexes),
            "implied_not_null": [name for key in table.unique_keys for name in key.implied_not_null],
            "constraints": [
                constraint | {"number": number} for number, constraint in enumerate(constraints, 1)
            ],
            "indexes": [index | {"number": number} for number, index in enumerate(indexes)],
            "conditions": conditions,
        }
    )


def _constraints(connection: duck.Connection, table: Table) -> Iterator[dict[str, object]]:
    """Yield a dict for each primary, unique and foreign key of a table, for `duckdb_constraints()`.

    The place of each is the number of the shards' constraints that precede it.
    """
    numbers = {fold(column.name): number for number, column in enumerate(table.columns)}

    def described(key: UniqueKey | ForeignKey, kind: str, text: str) -> dict[str, object]:
        indexes = [numbers[fold(name)] for name in key.columns]
        named = {"name": key.name, "kind": kind, "columns": key.columns, "indexes": indexes}
        return {**named, "text": text, "place": 2 * AFTER_ALL, "parent_columns": []}

    place = 0
    for key, declared in local_constraints(table):
        place = max(place, declared.checks_before + declared.not_nulls_before)
        yield described(key, key.kind, key_text(connection, key)) | {
            "name": listed_name(table, key),
            "place": place,
        }
    for key in table.declared_global_keys:
        if key.kind is not KeyKind.INDEX:
            yield described(key, key.kind, key_text(connection, key))
    for foreign in table.foreign_keys:
        text = _foreign_key_text(table, foreign, partial(quote_if_needed, connection))
        parent = {"parent": foreign.parent[1], "parent_columns": foreign.parent_columns}
        yield described(foreign, "FOREIGN KEY", text) | parent


def _index(
    table: Table, index: TableIndex, condition: str | None, quote: Callable[[str], str]
) -> dict[str, object]:
    """Return an index's name, comment, uniqueness, expressions and CREATE INDEX text, for `duckdb_indexes()`.

    `condition` is its `_index_options`, which may be empty, or None if the index is not unique.
    """
    target = ("" if table.key[0] == "main" else f"{quote(table.schema)}.") + quote(table.name)
    target += index.definition if index.definition.startswith("(") else f" {index.definition}"
    listed, is_unique = index.definition[column_list_offset(index.definition) :], condition is not None
    lexemes = significant(listed)
    items = items_of(lexemes[: matching_parenthesis(lexemes, 0)])
    return {
        "name": index.name,
        "comment": index.comment,
        "is_unique": is_unique,
        "parts": [listed[item[0].start : item[-1].end] for item in items],
        "text": f"CREATE {'UNIQUE ' * is_unique}INDEX {quote(index.name)} ON {target}{condition or ''};",
    }


def extra_key_statements(table: Table) -> list[str]:
    """Return the statements that add the unique keys and key names that DuckDB's DDL for a table omits."""
    name = f"{quote_identifier(table.schema)}.{quote_identifier(table.name)}"
    found: list[str] = []
    for key in table.declared_global_keys:
        own, default = quote_identifier(key.name), default_name(table.name, key.kind, key.columns)
        if key.kind is KeyKind.INDEX and _index_options(key):
            found.append(f"CREATE UNIQUE INDEX {own} ON {name} ({', '.join(key.parts)}){_index_options(key)}")
        elif key.deferrable or key.nulls_equal:
            found.append(
                f"ALTER TABLE {name} ADD CONSTRAINT {own} {key.kind}{key.nulls_sql}"
                f" ({_name_list(key.columns)}){_deferrable_clause(key)}"
            )
        elif key.kind is not KeyKind.INDEX and key.name != default and _has_unique_default_name(table, key):
            found.append(f"ALTER TABLE {name} RENAME CONSTRAINT {quote_identifier(default)} TO {own}")
    return found


def foreign_key_clause(table: Table | None, key: ForeignKey) -> str:
    """Return the complete clause of a foreign key. Without `table`, the parent's name is always schema-qualified."""
    options = "".join(
        f" ON {event} {action}"
        for event, action in (("DELETE", key.on_delete), ("UPDATE", key.on_update))
        if action != "NO ACTION"
    )
    return f"CONSTRAINT {quote_identifier(key.name)} {_foreign_key_text(table, key)}{options}{_deferrable_clause(key)}"


def _has_unique_default_name(table: Table, key: UniqueKey) -> bool:
    """Return whether no other key has, or would get, this key's default name."""
    default = default_name(table.name, key.kind, key.columns)
    others = (other for other in table.unique_keys if other != key)
    return all(
        default not in (other.name, default_name(table.name, other.kind, other.columns)) for other in others
    )


def _foreign_key_text(
    table: Table | None, key: ForeignKey, quote: Callable[[str], str] = quote_identifier
) -> str:
    """Return a foreign key's clause as DuckDB formats it."""
    schema, name = map(quote, key.parent)
    parent = name if table is not None and key.parent_key[0] == table.key[0] else f"{schema}.{name}"
    return (
        f"FOREIGN KEY ({_name_list(key.columns, quote)})"
        f" REFERENCES {parent}({_name_list(key.parent_columns, quote)})"
    )


def _index_options(key: UniqueKey) -> str:
    """Return the clauses of a unique index that DuckDB lacks."""
    return key.nulls_sql + (key.condition and f" WHERE {key.condition}")


def _deferrable_clause(key: ForeignKey | UniqueKey) -> str:
    """Return a constraint's DEFERRABLE and INITIALLY DEFERRED clauses, or "" if it has neither."""
    return " DEFERRABLE" * key.deferrable + " INITIALLY DEFERRED" * key.deferred


def _name_list(names: tuple[str, ...], quote: Callable[[str], str] = quote_identifier) -> str:
    """Return the names, quoted by `quote`, as a comma-separated list."""
    return ", ".join(map(quote, names))
