"""Keeps the copies of a reference table equal: each group applies a change to its own copy.

Promises: a change that would make each group evaluate a volatile function is refused, also if the function is in a
column's default.
"""

from __future__ import annotations

from collections.abc import Iterable, Sequence

from ....catalog.model import Table
from ....errors import NotSupportedError
from ....gateway.gateway import Gateway
from ....sql.change import Action, Clause, Star
from ....sql.insert import InsertParts
from ....sql.lexer import significant
from ...changing.columns import insertable_columns
from ...changing.replaying import unsteady_defaults
from ...changing.unsteady import unsteady_call


def check_steady(text: str, hint: str = "Fetch the value first, and pass it as a parameter.") -> None:
    """Refuse SQL that calls a volatile function."""
    call = unsteady_call(significant(text))
    if call is not None:
        raise NotSupportedError(
            f"{call.text} would return a different value for each replication group's copy of the table",
            hint=hint,
        )


def check_clauses(
    gateway: Gateway, table: Table, clauses: Iterable[Clause], source_columns: Sequence[str] = ()
) -> None:
    """Refuse clauses of UPDATE or MERGE that use a volatile default."""
    names = [one.column.name for one in insertable_columns(gateway, table)]
    for clause in clauses:
        listed = source_columns if clause.star is Star.NAME else clause.columns or names
        defaulted = _folded(name for name, value in zip(listed, clause.values, strict=False) if value is None)
        if clause.action is Action.INSERT:
            defaulted |= _folded(names) - _folded(listed if clause.values or clause.star else ())
        _check_defaults(gateway, table, defaulted)


def check_insert(gateway: Gateway, table: Table, parts: InsertParts) -> None:
    """Refuse an upsert that uses a volatile default. A plain INSERT evaluates defaults once, before it sends rows."""
    names = _folded(column.name for column in table.columns)
    if any(lexeme.upper == "DEFAULT" for lexeme in significant(parts.tail)):
        _check_defaults(gateway, table, names)
    elif parts.verb == "INSERT OR REPLACE INTO" and parts.columns is not None:
        _check_defaults(gateway, table, names - _folded(parts.columns))


def _check_defaults(gateway: Gateway, table: Table, defaulted: set[str]) -> None:
    columns = [one for one in insertable_columns(gateway, table) if one.column.name.lower() in defaulted]
    if columns and (volatile := unsteady_defaults(gateway, columns)):
        raise NotSupportedError(
            f'the default of column "{min(volatile)}" would have a different value in each replication '
            "group's copy of the table",
            hint="Specify a value for the column in the statement.",
        )


def _folded(names: Iterable[str]) -> set[str]:
    return {name.lower() for name in names}
