"""User-defined types are inlined in statements on distributed tables.

    CAST(m AS mood)    becomes    CAST(m AS ENUM('sad', 'ok'))

DuckDB does the same when it creates a column. So groups store no types that could become outdated. Only names in a type
position are replaced, so a column may have the name of its type.
"""

from __future__ import annotations

from collections.abc import Iterator, Mapping
from typing import TYPE_CHECKING

from ...parser.alter import Action, parse_alter
from ...parser.enums import type_body
from ...parser.names import name_at
from ...parser.reader import Reader
from ...types import fold
from ..catalog_cache import per_catalog_version

if TYPE_CHECKING:
    from ..gateway import Gateway

_CASTS = frozenset({"CAST", "TRY_CAST"})
_Types = Mapping[tuple[str, str], str]


@per_catalog_version
def _user_types(gateway: Gateway) -> _Types:
    """Return the SQL of each user-defined type, by case-folded schema and name."""
    return {
        definition.key[1:]: type_body(definition.sql)
        for definition in gateway.catalog.definitions
        if definition.kind == "TYPE"
    }


def inline_user_types(gateway: Gateway, text: str, *, is_columns: bool = False) -> str:
    """Inline the user-defined types in a statement or, with `is_columns`, in a CREATE TABLE column list."""
    return with_types_replaced(gateway, text, _user_types(gateway), is_columns=is_columns)


def with_types_replaced(
    gateway: Gateway, text: str, types: _Types, *, is_columns: bool = False, default_schema: str = "main"
) -> str:
    """Replace type names in a statement with the SQL in `types`, which is keyed by case-folded schema and name."""
    lowered = fold(text)
    if not any(name in lowered for _, name in types):
        return text
    reader = Reader(text)
    starts = {
        *_cast_type_starts(reader),
        *(_column_type_starts(reader) if is_columns else _altered_type_starts(reader)),
    }
    pieces, position = [], 0
    for first, end, name in sorted(found for start in starts for found in _names_in(reader, start)):
        schema, last = gateway.schema_and_name(name if name[1:] else (default_schema, *name))
        if (body := types.get((fold(schema), fold(last)))) is not None:
            pieces += [text[position : reader.lexemes[first].start], body]
            position = reader.lexemes[end - 1].end
    return "".join([*pieces, text[position:]])


def _cast_type_starts(reader: Reader) -> Iterator[int]:
    """Yield the index of the lexeme at which the target type of each cast begins."""
    for index in range(reader.end):
        if reader.symbol(index) == "::":
            yield index + 1
        elif reader.word(index) in _CASTS and reader.symbol(index + 1) == "(":
            inside = range(index + 2, reader.closing(index + 1) or 0)
            depth = reader.depths[index] + 1
            yield from (at + 1 for at in inside if reader.word(at) == "AS" and reader.depths[at] == depth)


def _column_type_starts(reader: Reader) -> Iterator[int]:
    """Yield the index of the lexeme at which each column's type begins in a CREATE TABLE column list."""
    for first, _ in reader.listed(1, reader.end - 1):
        if reader.word(first) != "CONSTRAINT":
            yield first + 1


def _altered_type_starts(reader: Reader) -> Iterator[int]:
    """Yield the index of the type that an ALTER TABLE gives a column or a field."""
    alteration = parse_alter(reader.text)
    added = alteration.item[2 * len(alteration.path) - 1 :] if alteration.action is Action.ADD_COLUMN else ()
    return map(reader.lexemes.index, (added or alteration.type)[:1])


def _names_in(reader: Reader, start: int) -> Iterator[tuple[int, int, tuple[str, ...]]]:
    """Yield (start index, end index, name) for the type at `start`, or for its component types."""
    found = name_at(reader.lexemes, start) if start < reader.end else None
    if found is None:
        return
    name, end = found
    if reader.symbol(end) != "(":
        yield start, end, name
    elif reader.word(start) in ("STRUCT", "ROW", "UNION", "MAP"):
        has_fields = reader.word(start) != "MAP"
        for first, _ in reader.listed(end + 1, reader.closing(end) or end):
            yield from _names_in(reader, first + has_fields)
