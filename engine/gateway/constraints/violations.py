"""Infers the violated constraint from DuckDB's error message, which seldom names it.

The error reports the user's name for a constraint, or else PostgreSQL's default name, and omits whatever is uncertain.
The errors for keys that duckraft enforces already name their constraint (`checks.py`).
"""

from __future__ import annotations

import re

from ...adapter import duck
from ...catalog.objects import Table
from ...errors import IntegrityError, Violated
from ...parser.constraints import indexed_columns
from ...parser.lexer import significant
from ...parser.target import name_of_target
from ...parser.writable_ctes import find_writable_ctes
from ..gateway import Gateway
from ..participants.unique_checks import duplicate_detail
from ..shards.definitions import Constraint, constraints_of, indexes_of

_NOT_NULL = re.compile(r"NOT NULL constraint failed: .*?\.(.*)")
_CHECK = re.compile(r"CHECK constraint failed on table .* with expression (.*)", re.DOTALL)
_DUPLICATE = re.compile(r'Duplicate key "(.*)" violates (primary key|unique) constraint', re.DOTALL)
_DUPLICATE_OF_ANY = re.compile(r'PRIMARY KEY or UNIQUE constraint violation: duplicate key "(.*)"', re.DOTALL)


def annotate_violation(gateway: Gateway, sql: str, error: IntegrityError) -> None:
    """Add the violated table and constraint to a statement's error, as far as they are known. Raises no new error."""
    texts = [sql, *(sql[cte.start : cte.end] for cte in find_writable_ctes(sql))]
    found = (gateway.find_table(name) for name in map(name_of_target, texts) if name is not None)
    tables = list({table.key: table for table in found if table is not None}.values())
    if (null := _NOT_NULL.match(error.message)) is not None and len(tables) == 1:
        name = significant(null[1])[0].identifier  # DuckDB quotes the name where SQL requires it.
        error.violated = Violated(tables[0].schema, tables[0].name, column=name)
        return
    with gateway.internal_connection() as connection:
        fitting = [
            (table, constraint)
            for table in tables
            for constraint in _candidate_constraints(connection, table, error.message)
        ]
    if len({(table.key, constraint.name) for table, constraint in fitting}) == 1:
        table, constraint = fitting[0]
        error.violated = Violated(table.schema, table.name, constraint.name)
        error.detail = error.detail or _detail(constraint, error.message)
    elif len(tables) == 1:
        error.violated = Violated(tables[0].schema, tables[0].name)


def _detail(key: Constraint, message: str) -> str | None:
    """Convert DuckDB's duplicate key message to PostgreSQL's DETAIL line, or return None if it does not match."""
    if (found := _DUPLICATE.match(message)) is not None and (pairs := _pairs(key, found[1])) is not None:
        named = zip(key.columns, pairs.groups()[::2], strict=True)
        parts = [part if column or part.startswith("(") else f"({part})" for column, part in named]
        return duplicate_detail(parts, pairs.groups()[1::2])
    found = _DUPLICATE_OF_ANY.match(message)
    return duplicate_detail(key.columns, [found[1]]) if found is not None and all(key.columns) else None


def _pairs(key: Constraint, listed: str) -> re.Match[str] | None:
    """Match DuckDB's `name: value, …` against a key. The groups alternate between names and values."""
    return re.fullmatch(
        ", ".join(f"({re.escape(name) or '.*?'}): (.*)" for name in key.columns), listed, re.DOTALL
    )


def _candidate_constraints(connection: duck.Connection, table: Table, message: str) -> list[Constraint]:
    """Return the constraints of a table that an error message may refer to."""
    constraints = constraints_of(connection, table) + [
        Constraint(index.name, "UNIQUE", "", indexed_columns(index.sql))
        for index in indexes_of(connection, table)
        if index.is_unique
    ]
    if (found := _CHECK.match(message)) is not None:
        return [
            constraint
            for constraint in constraints
            if constraint.kind == "CHECK" and constraint.text == found[1]
        ]
    if (found := _DUPLICATE.match(message)) is not None:
        fitting = [
            constraint
            for constraint in constraints
            if constraint.kind == found[2].upper() and _pairs(constraint, found[1])
        ]
        fitting = [
            constraint for constraint in fitting if all(constraint.columns)
        ] or fitting  # Fall back to expression indexes.
        # A value may look like the names of further columns.
        return [
            constraint
            for constraint in fitting
            if len(constraint.columns) == max(len(other.columns) for other in fitting)
        ]
    if (found := _DUPLICATE_OF_ANY.match(message)) is not None:
        keys = [constraint for constraint in constraints if constraint.kind in ("PRIMARY KEY", "UNIQUE")]
        return [key for key in keys if len(keys) == 1 or _may_have(connection, table, key, found[1])]
    return (
        []
        if _NOT_NULL.match(message)
        else [constraint for constraint in constraints if constraint.kind == "FOREIGN KEY"]
    )


def _may_have(connection: duck.Connection, table: Table, key: Constraint, value: str) -> bool:
    """Return whether the value in a duplicate key message could be this key's, judging by its type or commas."""
    types = [column.type for column in table.columns if column.name in key.columns]
    if len(types) != 1:
        return "," in value
    ((fits,),) = duck.rows(connection, f"SELECT TRY_CAST($1 AS {types[0]}) IS NOT NULL", [value])
    return bool(fits)
