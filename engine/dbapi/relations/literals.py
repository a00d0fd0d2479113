"""Python values are written as SQL literals in expressions, views and file options.

Parameters are not allowed there. A literal has the value that the parameter would have had, and its content is never
interpreted as SQL.
"""

from __future__ import annotations

import datetime
import decimal
import os
import uuid
from collections.abc import Mapping
from contextlib import suppress
from typing import Any

from ...adapter import duck
from ...adapter.conversion import converter
from ...errors import Error
from ...parser.lexer import Kind, significant
from ...types import Parameters, fold, quote_string
from ..exceptions import InvalidInputException


def literal(value: Any) -> str:
    """Return a value as an SQL literal. Raises InvalidInputException if SQL has no such type."""
    if value is None or type(value).__name__ in ("NaTType", "NAType"):  # These are pandas' nulls.
        return "NULL"
    match value:
        case bool():
            return "true" if value else "false"
        case int():
            return str(int(value)) if value >= 0 else f"({int(value)})"
        case float():
            return f"CAST('{float(value)!r}' AS DOUBLE)"
        case decimal.Decimal():
            return _decimal(value)
        case str():
            return _string(value)
        case os.PathLike():
            return literal(os.fspath(value))
        case bytes() | bytearray() | memoryview():
            return f"from_hex('{value.hex()}')"
        case datetime.datetime():
            return f"{'TIMESTAMP' if value.tzinfo is None else 'TIMESTAMPTZ'} '{value.isoformat(' ')}'"
        case datetime.date():
            return f"DATE '{value.isoformat()}'"
        case datetime.time():
            return f"{'TIME' if value.tzinfo is None else 'TIMETZ'} '{value.isoformat()}'"
        case datetime.timedelta():
            return f"INTERVAL '{value.days} days {value.seconds * 10**6 + value.microseconds} microseconds'"
        case uuid.UUID():
            return f"UUID '{value}'"
        case list() | tuple():
            return f"[{', '.join(map(literal, value))}]"
        case Mapping():
            pairs = ", ".join(f"{literal(key)}: {literal(item)}" for key, item in value.items())
            is_struct = value and all(isinstance(key, str) for key in value)
            return f"{{{pairs}}}" if is_struct else f"MAP {{{pairs}}}"
        case duck.Value():
            return f"CAST({literal(value.object)} AS {value.type})"
    if type(value).__module__ == "numpy" and hasattr(value, "tolist"):
        is_temporal = value.dtype.kind in "mM"  # `tolist` would turn nanosecond values into integers.
        return literal((value.astype(f"{value.dtype.kind}8[us]") if is_temporal else value).tolist())
    raise InvalidInputException(f"cannot convert an object of type {type(value).__name__} to an SQL value")


def _string(value: str) -> str:
    """Return a string as an SQL literal, with NUL characters spliced in as `chr(0)`."""
    if "\0" not in value:
        return quote_string(value)
    return "(" + " || chr(0) || ".join(map(quote_string, value.split("\0"))) + ")"


def _decimal(value: decimal.Decimal) -> str:
    """Return a Decimal as an exact DECIMAL literal, or as a DOUBLE if it is not finite or over 38 digits."""
    if not value.is_finite():
        return literal(float(value))
    whole, _, fraction = f"{value.copy_abs():f}".partition(".")
    width = max(len(whole.lstrip("0")) + len(fraction), 1)
    return f"CAST('{value:f}' AS DECIMAL({width}, {len(fraction)}))" if width <= 38 else literal(float(value))


def _parameter_literal(value: Any) -> str:
    """Return a parameter as an SQL literal. A list or dict is cast to the type that DuckDB would infer for it."""
    if isinstance(value, list | tuple | dict):
        # The remote client accepts some values that DuckDB's client does not.
        with converter() as connection, suppress(Error):
            duck.execute(connection, "SELECT CAST($1 AS VARCHAR), typeof($1)", [value])
            ((text, kind),) = duck.guarded(connection.fetchall)
            return f"CAST({literal(text)} AS {kind})"
    return literal(value)


def inline_parameters(text: str, parameters: Parameters) -> str:
    """Replace the parameters in `text` with literals. The text must already have been bound with them."""
    if not parameters:
        return text
    if isinstance(parameters, Mapping):
        values = {fold(str(name)): value for name, value in parameters.items()}
    else:
        values = {str(number): value for number, value in enumerate(parameters, start=1)}
    parts, end, count = [], 0, 0
    for lexeme in significant(text):
        if lexeme.kind is Kind.PARAMETER:
            name = fold(lexeme.text[1:]) or str(count + 1)
            count = max(count, int(name)) if name.isdigit() else count
            parts += [text[end : lexeme.start], f"({_parameter_literal(values[name])})"]
            end = lexeme.end
    return "".join([*parts, text[end:]])
