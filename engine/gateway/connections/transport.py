"""Encodes the types that Arrow does not preserve when rows leave a shard, and restores them on arrival.

With `arrow_lossless_conversion`, every type of DuckDB 2.0 was found to survive the round trip, except for these:

- An ENUM comes back as VARCHAR, at any depth of a type, and a list of enums must not be empty.
- A TUPLE comes back as a STRUCT.
- An aggregate state comes back as its underlying values. Most can be converted to states again.
- A UNION whose member is NULL comes back as NULL (see `unions.py`).
"""

from __future__ import annotations

import re
from collections.abc import Mapping, Sequence

from ...adapter import duck
from ...types import Column, Parameters, quote_identifier
from ..results.row_source import nests_too_deep
from ..shards.aggregate_states import has_states, typed_nulls, with_value_types
from . import unions

_QUOTED = re.compile(r""""(?:[^"]|"")*"|'(?:[^']|'')*'""")
_CHANGED = re.compile(r"\b(?:ENUM|TUPLE|UNION)\(")
_NOT_TRANSFERABLE = re.compile(r"\bAGGREGATE_STATE\b")
_CHECKED = re.compile(r"AGGREGATE_STATE|INTERVAL")

States = Mapping[str, str]
"""This maps each aggregate state column to an SQL template that rebuilds the state from the received value."""


def is_transferable(columns: Sequence[Column], states: States) -> bool:
    """Return whether Arrow can transfer all these columns, with casts at both ends where necessary.

    A state with enums is excluded, since it may contain an empty list of them.
    """
    return all(
        "ENUM(" not in states[column.name]
        if column.name in states
        else not _NOT_TRANSFERABLE.search(_QUOTED.sub("", column.type))
        for column in columns
    )


def are_plain(columns: Sequence[Column]) -> bool:
    """Return whether columns need no checks for Arrow export: no INTERVAL, aggregate state or too deep nesting."""
    return not nests_too_deep(columns) and not any(_CHECKED.search(column.type) for column in columns)


def are_changed_by_arrow(columns: Sequence[Column]) -> bool:
    """Return whether Arrow changes the type of any of these columns."""
    return any(_CHANGED.search(_QUOTED.sub("", column.type)) for column in columns)


def encoding_list(columns: Sequence[Column]) -> str:
    """Return the select list that encodes these columns for Arrow."""
    return ", ".join(_encoded(column) for column in columns)


def decoding_list(columns: Sequence[Column], states: States) -> str:
    """Return the select list that restores the original types of columns received as Arrow."""
    return ", ".join(_decoded(column, states.get(column.name)) for column in columns)


def select_lists(
    connection: duck.Connection, query: str, columns: Sequence[Column], parameters: Parameters
) -> tuple[str, str]:
    """Return the encoding and decoding select lists for a query, preserving aggregate states. Raises errors.Error."""
    if not has_states(columns):
        return encoding_list(columns), decoding_list(columns, {})
    nulls = typed_nulls(connection, query, columns, parameters)
    out, back = [], []
    for column in with_value_types(connection, f"({query}\n)", columns, parameters):
        name = quote_identifier(column.name)
        if column.name not in nulls:
            out.append(_encoded(column))
            back.append(_decoded(column, None))
            continue
        out.append(f"CAST({name} AS {column.type}) AS {name}")
        # Wrap the value in a list: DuckDB has an internal error if it can push this cast into an Arrow scan.
        value = f"system.main.list_extract(system.main.list_value({name}), 1)"
        back.append(f"system.main.cast_to_type({value}, {nulls[column.name]}) AS {name}")
    return ", ".join(out), ", ".join(back)


def _encoded(column: Column) -> str:
    """Return the select item that sends a column as Arrow, encoding the types that would not survive."""
    name = quote_identifier(column.name)
    encoded = unions.encode_sql(name, column.type)
    return name if encoded == name else f"{encoded} AS {name}"


def _decoded(column: Column, state: str | None) -> str:
    """Return the select item that restores a column's type or aggregate state after it has arrived as Arrow."""
    name = quote_identifier(column.name)
    if state is not None:
        return f"{state.format(name)} AS {name}"
    return f"{unions.decode_sql(name, column.type)} AS {name}" if are_changed_by_arrow([column]) else name
