"""Which constraint a row would violate, told from DuckDB's message, which seldom names it.

Promises: names are those of PostgreSQL, or the user's own; what is not certain is left out.
Leaves to others: keys that duckraft keeps, whose errors say it themselves (`constraints/checks.py`).
"""

from __future__ import annotations

import re

from ..catalog.model import Table
from ..errors import IntegrityError, Violated
from ..gateway.gateway import Gateway
from ..shards.definitions import Constraint, constraints_of, indexes_of
from ..sql.constraints import indexed_columns
from ..sql.lexer import significant
from ..sql.target import name_of_target
from ..storage import duck

_NOT_NULL = re.compile(r"NOT NULL constraint failed: .*?\.(.*)")
_CHECK = re.compile(r"CHECK constraint failed on table .* with expression (.*)", re.DOTALL)
_DUPLICATE = re.compile(r'Duplicate key "(.*)" violates (primary key|unique) constraint', re.DOTALL)
_DUPLICATE_OF_ANY = re.compile(r'PRIMARY KEY or UNIQUE constraint violation: duplicate key "(.*)"', re.DOTALL)


def tell(gateway: Gateway, sql: str, error: IntegrityError) -> None:
    """Have an error of a statement say what was violated, as far as that can be known. Raises nothing new."""
    target = name_of_target(sql)
    table = None if target is None else gateway.find_table(target)
    if table is None:
        return
    found = _NOT_NULL.match(error.message)
    if found is not None:
        name = significant(found[1])[0].identifier  # DuckDB quotes it where SQL must.
        error.violated = Violated(table.schema, table.name, column=name)
        return
    with gateway.asking(about_rows=False) as connection:
        constraints = constraints_of(connection, table) + [
            Constraint(index.name, "UNIQUE", "", indexed_columns(index.sql))
            for index in indexes_of(connection, table)
            if index.is_unique
        ]
        known = _violated(connection, constraints, table, error.message)
    error.violated = Violated(table.schema, table.name, known)


def _violated(
    connection: duck.Connection, constraints: list[Constraint], table: Table, message: str
) -> str | None:
    """The name of the one constraint that a message can be about."""
    if (found := _CHECK.match(message)) is not None:
        fitting = [one for one in constraints if one.kind == "CHECK" and one.text == found[1]]
    elif (found := _DUPLICATE.match(message)) is not None:
        fitting = [
            one
            for one in constraints
            if one.kind == found[2].upper()
            and re.fullmatch(", ".join(f"{re.escape(name)}: .*" for name in one.columns), found[1], re.DOTALL)
        ]
        fitting = fitting or [one for one in constraints if "" in one.columns]  # An index of expressions.
        # A value may look like the names of further columns.
        fitting = [one for one in fitting if len(one.columns) == max(len(other.columns) for other in fitting)]
    elif (found := _DUPLICATE_OF_ANY.match(message)) is not None:
        keys = [one for one in constraints if one.kind in ("PRIMARY KEY", "UNIQUE")]
        fitting = [one for one in keys if len(keys) == 1 or _may_have(connection, table, one, found[1])]
    else:
        fitting = [one for one in constraints if one.kind == "FOREIGN KEY"]
    names = {one.name for one in fitting}
    return names.pop() if len(names) == 1 else None


def _may_have(connection: duck.Connection, table: Table, key: Constraint, value: str) -> bool:
    """Whether a key may have this value, by its type."""
    types = [column.type for column in table.columns if column.name in key.columns]
    if len(types) != 1:
        return "," in value
    ((fits,),) = duck.rows(connection, f"SELECT TRY_CAST($1 AS {types[0]}) IS NOT NULL", [value])
    return bool(fits)
