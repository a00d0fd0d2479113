"""How lists of constraints, and texts of tables, tell the keys that duckraft keeps.

A table's view at the gateway has them as its comment, which nobody else reads: so they come and go with it, on every
node. `keys_sql` makes rows of that again.
Leaves to others: the lists (`user_catalog.py`).
"""

from __future__ import annotations

import json
import re
from collections.abc import Callable

from ..catalog.model import ForeignKey, KeyKind, Table, UniqueKey
from ..shards.definitions import default_name
from ..storage import duck
from ..types import quote_identifier

_BARE = re.compile(r"[A-Za-z_][A-Za-z0-9_]*")
_FIELDS = {
    "name": "VARCHAR",
    "kind": "VARCHAR",
    "is_in_table": "BOOLEAN",
    "columns": ["VARCHAR"],
    "indexes": ["BIGINT"],
    "parent": "VARCHAR",
    "parent_columns": ["VARCHAR"],
    "text": "VARCHAR",
}


def keys_sql(comment: str) -> str:
    """An expression for the keys as a list of structs. comment: one for the comment of the view."""
    return f"from_json({comment}, '{json.dumps([_FIELDS])}')"


def keys_json(connection: duck.Connection, table: Table) -> str:
    """The keys of a table, as `keys_sql` reads them.

    The text of an index is its condition. is_in_table: whether DuckDB would take the text in a CREATE TABLE.
    """
    keywords = {
        word for (word,) in duck.rows(connection, "SELECT keyword_name FROM system.main.duckdb_keywords()")
    }

    def written(name: str) -> str:
        return name if _BARE.fullmatch(name) and name.lower() not in keywords else quote_identifier(name)

    places = {column.name.lower(): index for index, column in enumerate(table.columns)}

    def told(key: UniqueKey | ForeignKey, kind: str, text: str, *, is_in_table: bool) -> dict[str, object]:
        indexes = [places[name.lower()] for name in key.columns if name]
        named = {"name": key.name, "kind": kind, "columns": key.columns, "indexes": indexes}
        return {**named, "text": text, "is_in_table": is_in_table, "parent_columns": []}

    keys = [
        told(key, key.kind, key.condition, is_in_table=False)
        if key.kind is KeyKind.INDEX
        else told(
            key, key.kind, f"{key.kind}({_listed(key.columns, written)})", is_in_table=not key.deferrable
        )
        for key in table.unique_keys
    ]
    keys += [
        told(key, "FOREIGN KEY", _plain_text(table, key, written), is_in_table=True)
        | {"parent": key.parent[1], "parent_columns": key.parent_columns}
        for key in table.foreign_keys
    ]
    return json.dumps(keys)


def added_later(table: Table) -> list[str]:
    """The statements that give a table what DuckDB's text of it does not say of its unique keys."""
    name = f"{quote_identifier(table.schema)}.{quote_identifier(table.name)}"
    found: list[str] = []
    for key in table.unique_keys:
        own, usual = quote_identifier(key.name), default_name(table.name, key.kind, key.columns)
        if key.condition:
            found.append(
                f"CREATE UNIQUE INDEX {own} ON {name} ({', '.join(key.parts)}) WHERE {key.condition}"
            )
        elif key.deferrable:
            found.append(
                f"ALTER TABLE {name} ADD CONSTRAINT {own} {key.kind} ({_listed(key.columns)}){_timing(key)}"
            )
        elif key.kind is not KeyKind.INDEX and key.name != usual and _is_alone(table, key):
            found.append(f"ALTER TABLE {name} RENAME CONSTRAINT {quote_identifier(usual)} TO {own}")
    return found


def whole_text(table: Table | None, key: ForeignKey) -> str:
    """A foreign key with all that is said of it. Without the table that has it, its parent always has a schema."""
    options = "".join(
        f" ON {event} {action}"
        for event, action in (("DELETE", key.on_delete), ("UPDATE", key.on_update))
        if action != "NO ACTION"
    )
    return f"CONSTRAINT {quote_identifier(key.name)} {_plain_text(table, key)}{options}{_timing(key)}"


def _is_alone(table: Table, key: UniqueKey) -> bool:
    """Whether no other key would get the same name, or has it."""
    usual = default_name(table.name, key.kind, key.columns)
    others = (other for other in table.unique_keys if other != key)
    return all(
        usual not in (other.name, default_name(table.name, other.kind, other.columns)) for other in others
    )


def _plain_text(
    table: Table | None, key: ForeignKey, written: Callable[[str], str] = quote_identifier
) -> str:
    """A foreign key as DuckDB writes it."""
    schema, name = map(written, key.parent)
    parent = name if table is not None and key.parent_key[0] == table.key[0] else f"{schema}.{name}"
    return f"FOREIGN KEY ({_listed(key.columns, written)}) REFERENCES {parent}({_listed(key.parent_columns, written)})"


def _timing(key: ForeignKey | UniqueKey) -> str:
    return " DEFERRABLE" * key.deferrable + " INITIALLY DEFERRED" * key.deferred


def _listed(names: tuple[str, ...], written: Callable[[str], str] = quote_identifier) -> str:
    return ", ".join(map(written, names))
