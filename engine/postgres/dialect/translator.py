"""The translator converts a session's statements from PostgreSQL's dialect into DuckDB's SQL.

The rules are in `additions`, `operators` and `differences`.
"""

from __future__ import annotations

import datetime
from collections.abc import Mapping
from dataclasses import replace
from decimal import Decimal

from ...errors import Error
from ...executor.context import Context
from ...types import Parameters
from ..values.options import options_of
from .additions import translated
from .additions.parameters import normalized_parameters, parameter_targets
from .translation import Translation, in_duckdb, rewritten

_TYPES = {
    bool: "BOOLEAN",
    int: "BIGINT",
    float: "DOUBLE",
    Decimal: "DECIMAL",
    bytes: "BLOB",
    datetime.date: "DATE",
    datetime.time: "TIME",
    datetime.datetime: "TIMESTAMP",
    datetime.timedelta: "INTERVAL",
    str: "VARCHAR",
}


def translation(context: Context, sql: str, parameters: Parameters = None) -> Translation | None:
    """Translate a statement into DuckDB's SQL, or return None if nothing changes.

    Raises errors.Error, which aborts the open transaction like any other statement error.
    """
    try:
        # PostgreSQL's protocol has applied the additions already, in either dialect.
        text = sql if context.client.protocol == "postgres" else translated(context, sql, _types(parameters))
        before = None if text is sql else rewritten(sql, text)
        made = in_duckdb(text, context.settings.dialect)
        made = before if made is None else replace(made, before=before)
        values = _normalized(context, sql if made is None else made.text, parameters) if parameters else None
        return (
            made if values is None else replace(made or Translation(sql, ((0, 0, False),)), parameters=values)
        )
    except Error as error:
        context.connections.transactions.fail(error)
        raise


def _normalized(context: Context, sql: str, parameters: Parameters) -> Parameters:
    """Return the parameters with their strings normalized for their target types, or None if none changes."""
    named = _by_name(parameters)
    changed = normalized_parameters(
        named, lambda names: parameter_targets(context, sql, _types(parameters), names), options_of(context)
    )
    if not changed:
        return None
    return named | changed if isinstance(parameters, Mapping) else list((named | changed).values())


def _by_name(parameters: Parameters) -> dict[str, object]:
    """Return the parameter values by number or name."""
    named = parameters.items() if isinstance(parameters, Mapping) else enumerate(parameters or (), start=1)
    return {str(name): value for name, value in named}


def _types(parameters: Parameters) -> dict[str, str]:
    """Return the parameter types by number or name. Strings are untyped, as with PostgreSQL's drivers."""
    named = _by_name(parameters).items()
    return {name: kind for name, value in named if not isinstance(value, str) and (kind := _type(value))}


def _type(value: object) -> str | None:
    """Return the DuckDB type name for a Python parameter value, or None if it is unknown."""
    if isinstance(value, list | tuple):
        element = next(filter(None, map(_type, value)), None)
        return element and f"{element}[]"
    if isinstance(value, datetime.datetime) and value.tzinfo is not None:
        return "TIMESTAMP WITH TIME ZONE"
    return _TYPES.get(type(value))
