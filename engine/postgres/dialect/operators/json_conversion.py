"""`to_json`, `json_agg` and related functions convert SQL values to JSON as in PostgreSQL.

DuckDB writes bytes with its own escapes, timestamps without ISO 8601's `T`, and NaN as invalid JSON. Such values are
replaced, also inside arrays and rows, before DuckDB's function gets them.
"""

from __future__ import annotations

from ....parser.type_names import Type, parse_type
from ....types import quote_identifier
from .calls import UNKNOWN, UNTYPED, Call, Operand, bind, regexp_replace_sql
from .texts import as_text

_BUILDERS = {"build_object": "json_object", "build_array": "json_array", "jsonb": "to_json"}
"""This maps the second part of a function's name to DuckDB's function, if it has another name."""


def build(call: Call) -> Operand:
    """Translate a JSON-building call, with its bytes, times, floats and rows converted to print as in PostgreSQL."""
    name = call.operator.removesuffix("()")
    arguments = converted_arguments(call, has_keys=name.endswith("_object"))
    sql = f"{_BUILDERS.get(name.partition('_')[2], name)}({', '.join(arguments)})"
    return Operand(sql, "JSON", "jsonb" if "jsonb" in name else "json")


def converted_arguments(call: Call, *, has_keys: bool) -> list[str]:
    """Return SQL for each of a call's arguments as a JSON value, or alternately as a key and a value."""
    return [
        _argument(call, operand, is_key=has_keys and at % 2 == 0) or operand.sql
        for at, operand in enumerate(call.operands)
    ]


def converted(call: Call, operand: Operand) -> str:
    """Return SQL for an operand that prints in JSON as in PostgreSQL."""
    return _argument(call, operand, is_key=False) or operand.sql


def _argument(call: Call, operand: Operand, *, is_key: bool) -> str | None:
    """Return SQL that gives one JSON key or value PostgreSQL's format, or None to leave it unchanged."""
    if operand.type is None or operand.type in (UNTYPED, UNKNOWN):
        return None
    if is_key and operand.type in ("DOUBLE", "FLOAT"):
        return as_text(call, operand).sql
    return _converted(call, operand.sql, parse_type(operand.type), 0)


def _converted(call: Call, value: str, kind: Type, depth: int) -> str | None:
    """Return SQL that converts a value, recursively, to print in JSON as in PostgreSQL, or None if it already does."""
    name = f"__json{depth}"
    if kind.name in ("LIST", "ARRAY") and not call.is_stored:
        element = _converted(call, name, kind.parts[0], depth + 1)
        return element and f"list_transform({value}, lambda {name}: {element})"
    if kind.name in ("STRUCT", "TUPLE") and not call.is_stored:
        row = _row(call, name, kind, depth + 1)
        return row and bind(value, name, f"CASE WHEN {name} IS NOT NULL THEN {row} END")
    if kind.name in ("BLOB", "INTERVAL"):
        return as_text(call, Operand(value, kind.name)).sql
    if kind.name in ("DOUBLE", "FLOAT"):
        text = as_text(call, Operand(value, kind.name)).sql
        quoted = regexp_replace_sql(text, "^(?:-?(NaN)|(-?Infinity))$", r'"\1\2"')
        return f"CAST({quoted} AS JSON)"
    if kind.name == "DATE" or kind.name.startswith("TIMESTAMP"):
        return _iso_8601(value, kind.name)
    return None


def _row(call: Call, row: str, kind: Type, depth: int) -> str | None:
    """Return SQL for a row whose fields print in JSON as in PostgreSQL, or None if nothing changes.

    Anonymous fields are named f1, f2 and so on.
    """
    numbers = range(1, len(kind.parts) + 1)
    names = kind.names or [f"f{number}" for number in numbers]
    fields = [f"({row}).{quote_identifier(name)}" for name in kind.names] or [
        f"{row}[{number}]" for number in numbers
    ]
    converted = [_converted(call, *field, depth) for field in zip(fields, kind.parts, strict=True)]
    if kind.names and not any(converted):
        return None
    members = zip(names, converted, fields, strict=True)
    return (
        f"struct_pack({', '.join(f'{quote_identifier(name)} := {new or old}' for name, new, old in members)})"
    )


def _iso_8601(value: str, kind: str) -> str:
    """Return SQL that prints a date or timestamp as PostgreSQL's JSON does, with `T` and an offset such as +02:00."""
    text = regexp_replace_sql(f"CAST({value} AS VARCHAR)", " [(]BC[)](.*)", r"\1 BC")
    if kind != "DATE":
        text = regexp_replace_sql(text, " ([0-9])", r"T\1")
    if kind.endswith("TIME ZONE"):
        text = regexp_replace_sql(text, "([+-][0-9]{2})( BC)?$", r"\1:00\2")
    return text
