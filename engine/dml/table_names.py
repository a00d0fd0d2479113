"""Resolves the table name of a load that has no INSERT, in the same way as an INSERT would."""

from __future__ import annotations

from typing import TYPE_CHECKING

from ..errors import ProgrammingError
from ..parser.lexer import significant
from ..parser.names import name_at
from ..parser.target import name_of_target
from ..types import fold, quote_identifier

if TYPE_CHECKING:
    from ..catalog.objects import Table
    from ..executor.context import Context


def resolve_table(context: Context, named: str) -> Table:
    """Return the permanent table with a name in SQL syntax. Raises ProgrammingError."""
    lexemes = significant(named)
    found = name_at(lexemes, 0) if lexemes else None
    if found is None or found[1] != len(lexemes):
        raise ProgrammingError(
            f"invalid table name {named!r}",
            sqlstate="42602",
            hint='Use SQL syntax, for example shop."Order Lines".',
        )
    written = ".".join(map(quote_identifier, found[0]))
    name = (
        name_of_target(context.frontend.translate_nested(f"INSERT INTO {written} DEFAULT VALUES")) or found[0]
    )
    table, is_temporary = (
        context.gateway.find_placed(name),
        len(name) == 1 and fold(name[0]) in context.temporaries.names,
    )
    if table is None or is_temporary or context.gateway.is_elsewhere(name):
        raise ProgrammingError(
            f"table {named} does not exist",
            sqlstate="42P01",
            hint="Create the table first with CREATE TABLE. It must be neither temporary nor attached.",
        )
    return table
