"""Reconstructs a table's declared definition from its shards and the catalog's local keys.

The results match what DuckDB reports for a legacy table with the same definition, so users and nodes of earlier
releases cannot tell the two apart. `introspection/key_descriptions.py` handles global and foreign keys.
"""

from __future__ import annotations

import re
from collections.abc import Iterator
from itertools import zip_longest

from ...adapter import duck
from ...catalog.declarations import LocalDeclaration
from ...catalog.objects import KeyKind, Table, UniqueKey
from ...parser.constraints import column_list_offset, is_table_constraint, items_of, keyword_spans
from ...parser.lexer import Lexeme, significant
from ...types import fold, quote_identifier
from .definitions import Constraint, constraints_of

_PLAIN = re.compile(r"[A-Za-z_][A-Za-z0-9_]*")
_keywords: set[str] = set()


def quote_if_needed(connection: duck.Connection, name: str) -> str:
    """Return an identifier as DuckDB writes it, which is quoted only if necessary."""
    if not _keywords:
        found = duck.rows(connection, "SELECT keyword_name FROM system.main.duckdb_keywords()")
        _keywords.update({word for (word,) in found})
    return name if _PLAIN.fullmatch(name) and fold(name) not in _keywords else quote_identifier(name)


def local_constraints(table: Table) -> list[tuple[UniqueKey, LocalDeclaration]]:
    """Return (key, declaration) for each PRIMARY KEY and UNIQUE constraint that duckraft enforces within each shard."""
    keys = (key for key in table.unique_keys if key.kind is not KeyKind.INDEX)
    return [(key, key.declaration) for key in keys if key.declaration]


def key_text(connection: duck.Connection, key: UniqueKey) -> str:
    """Return a unique key's constraint text in DuckDB's format, such as `PRIMARY KEY(a, b)`."""
    return (
        f"{key.kind}{key.nulls_sql}({', '.join(quote_if_needed(connection, name) for name in key.columns)})"
    )


def listed_name(table: Table, key: UniqueKey) -> str:
    """Return a unique key's name in `duckdb_constraints()`.

    A constraint that is enforced within each shard gets a generated name, such as `t_a_key`. Any other keeps its own.
    """
    if key.declaration is None or key.kind is KeyKind.INDEX:
        return key.name
    return "_".join([table.name, *map(fold, key.columns), "pkey" if key.kind is KeyKind.PRIMARY else "key"])


def declared_constraints(connection: duck.Connection, table: Table) -> list[tuple[Constraint, str]]:
    """Return the constraints other than NOT NULL in their order, each with its given name or an empty one."""
    stored = constraints_of(connection, table)
    found = [
        (constraint, name or "")
        for constraint, name in zip_longest(stored, table.constraint_names[: len(stored)])
    ]
    for number, (key, declared) in enumerate(local_constraints(table)):
        key_constraint = Constraint(
            key.name, key.kind.value, key_text(connection, key), key.columns, listed_name(table, key)
        )
        found.insert(declared.checks_before + number, (key_constraint, key.name if declared.is_named else ""))
    return found


def declared_ddl(connection: duck.Connection, table: Table, text: str) -> str:
    """Return a shard's CREATE TABLE text with the primary and unique keys added that duckraft enforces per shard."""
    keys = local_constraints(table)
    if not keys:
        return text
    start, end = column_list_offset(text), text.rindex(")")
    body = text[start:end]
    items = items_of(significant(body))
    columns = [" ".join(_column(table, body, item)) for item in items if not is_table_constraint(item)]
    constraints = [body[item[0].start : item[-1].end] for item in items if is_table_constraint(item)]
    for number, (key, declared) in enumerate(pair for pair in keys if not pair[1].is_inline):
        constraints.insert(declared.checks_before + number, key_text(connection, key))
    return f"{text[:start]}({', '.join([*columns, *constraints])}{text[end:]}"


def _column(table: Table, body: str, item: list[Lexeme]) -> Iterator[str]:
    """Yield a column's definition and its inline keys. DuckDB omits the NOT NULL of a primary key."""
    keys = [pair for pair in local_constraints(table) if item[0].identifier in pair[0].columns]
    is_primary = any(key.kind is KeyKind.PRIMARY for key, _ in keys)
    omitted = keyword_spans(item, "NOT", "NULL") if is_primary else []
    start, end = omitted[-1] if omitted else (item[-1].end, item[-1].end)
    yield body[item[0].start : start].rstrip() + body[end : item[-1].end]
    yield from sorted({key.kind for key, declared in keys if declared.is_inline})
