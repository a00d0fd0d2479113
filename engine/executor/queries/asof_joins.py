"""Rejects right and full ASOF joins, because DuckDB 2.0 does not execute them reliably.

If a partition of the right side has no left rows, it may omit the partition or never finish, even with one thread. An
equivalent query needs an additional column, which `*` would show, so the user has to write it.
"""

from __future__ import annotations

from ...errors import NotSupportedError
from ...gateway.catalog_cache import while_unchanged
from ...gateway.gateway import Gateway
from ...parser.classify import ROW_WRITES, StatementKind
from ...parser.outer_joins import find_right_asof_join
from ...parser.statement import Statement
from ..context import Context
from ..used_tables import read_by

_READING = ROW_WRITES | {
    StatementKind.QUERY,
    StatementKind.EXPLAIN,
    StatementKind.COPY_TO,
    StatementKind.CREATE_TABLE,
    StatementKind.ROW_LOCKS,
}


def check_asof_joins(context: Context, statement: Statement) -> None:
    """Raise NotSupportedError if a statement has such a join, or runs a view or macro that has one."""
    if (found := find_right_asof_join(statement.written)) is not None:
        raise _unsupported_error(found.upper, "", found.start + 1)
    if (sides := _sides_by_definition(context.gateway)) and statement.kind in _READING:
        for key in read_by(context, statement.text).keys:
            if key in sides:
                raise _unsupported_error(sides[key], f' in the definition of "{key[1]}"', None)


@while_unchanged(lambda gateway: gateway.catalog.definitions)
def _sides_by_definition(gateway: Gateway) -> dict[tuple[str, str], str]:
    """Return RIGHT or FULL for each view and macro that an earlier version accepted with such a join."""
    return {
        definition.key[1:]: side.upper
        for definition in gateway.catalog.definitions
        if (side := find_right_asof_join(definition.sql)) is not None
    }


def _unsupported_error(side: str, where: str, position: int | None) -> NotSupportedError:
    """Return the error for a join, with the way to express it."""
    return NotSupportedError(
        f"ASOF {side} JOIN{where} is not supported, because DuckDB can lose its unmatched rows",
        sqlstate="0A000",
        hint=f"Use ASOF {'LEFT ' * (side == 'FULL')}JOIN, and then {side} JOIN the right table again by its key.",
        position=position,
    )
