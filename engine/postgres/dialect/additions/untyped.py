r"""This module translates untyped string literals, whose type PostgreSQL infers from their context.

    INSERT INTO photos VALUES (1, '\x4142')      bytes, for a bytea column
    UPDATE posts SET tags = '{a,b}'              a list, for an array column
    … WHERE at < '2026-01-02 03:04:05 +00:00'    a timestamp, for a timestamp column

DuckDB would read different bytes, or reject the list or timestamp. The expected type comes from the INSERT's target
column, or from DuckDB's binder with the literals replaced by parameters. That happens only for literals that look like
these, so other statements pay only for a text search.
"""

from __future__ import annotations

import json
from collections.abc import Callable, Iterator
from weakref import WeakKeyDictionary

from ....catalog.model import Table
from ....commands.describe import infer_parameter_types, parameter_count
from ....errors import NotSupportedError, ProgrammingError
from ....executor.context import Context
from ....gateway.columns import insertable_columns
from ....gateway.gateway import Gateway
from ....parser.brackets import arguments, outermost
from ....parser.edits import Edit, commas, edited, folded_at, text_at
from ....parser.insert import parse_insert
from ....parser.lexer import Kind, Lexeme, matching_parenthesis, significant
from ....parser.names import name_at
from ....types import fold
from ...pg_catalog.contents import PUBLIC_SCHEMA
from ..column_names import select_items
from . import bytea, time_offsets
from .arrays import arrays, as_list, items_of

_BEGINS = frozenset({"SELECT", "WITH", "VALUES", "INSERT", "UPDATE", "DELETE", "MERGE", "EXECUTE"})

_relation_names_cache: WeakKeyDictionary[Gateway, tuple[int, frozenset[str]]] = WeakKeyDictionary()
"""This caches the result of `_names` for each gateway, with the catalog version that it is valid for."""


def with_types(context: Context, sql: str, rewritten: Callable[[str], str]) -> str:
    """Return the SQL with uncast strings for `bytea`, array, JSON and timestamp values rewritten for DuckDB.

    Each string's type is inferred from its context. `rewritten` translates a client's statement for DuckDB. Raises
    errors.DataError for an invalid literal.
    """
    if not _may_use_complex_types(context, sql) and time_offsets.ZONED.search(sql) is None:
        return sql
    lexemes = significant(sql)
    first = next((index for index, lexeme in enumerate(lexemes) if lexeme.upper in _BEGINS), None)
    if first is None:
        return edited(sql, _set_default_edits(context, lexemes)) if lexemes[0].upper == "ALTER" else sql
    times = list(time_offsets.casts(lexemes))
    cast = {edit.start for edit in (*bytea.casts(lexemes), *arrays(lexemes), *times)}
    found = {
        index: lexeme
        for index, lexeme in enumerate(lexemes)
        if index > first and lexeme.start not in cast and _needs_inferred_type(lexemes, index)
    }
    if not found:
        return edited(sql, times) if times else sql
    if lexemes[first].upper == "EXECUTE":
        kinds = _types_from_execute(context, lexemes, first)
    else:
        kinds = _types_from_insert(context, sql, lexemes, first)
        others = {index: lexeme for index, lexeme in found.items() if index not in kinds}
        if others:
            kinds |= _types_from_binder(context, sql, lexemes[first].start, others, rewritten)
    edits = [_edit_for_type(kinds.get(index), lexeme) for index, lexeme in found.items()]
    joined = [
        Edit(lexeme.end, lexeme.end, "::BLOB", closes=True)  # Otherwise DuckDB casts both sides to text.
        for index, lexeme in found.items()
        if kinds.get(index) == "BLOB" and "||" in (text_at(lexemes, index - 1), text_at(lexemes, index + 1))
    ]
    return edited(sql, [*times, *(edit for edit in edits if edit is not None), *joined])


def complex_parameter_types(context: Context, sql: str) -> dict[int, str]:
    """Return the inferred types of parameters used as bytes, lists or JSON, whatever the client declared."""
    if not _may_use_complex_types(context, sql):
        return {}
    return {
        number: kind
        for number, kind in infer_parameter_types(context, sql).items()
        if kind == "JSON" or _is_binary_or_nested(kind)
    }


def _may_use_complex_types(context: Context, sql: str) -> bool:
    """Return whether a statement names anything that may have binary or nested columns."""
    folded = fold(sql)
    if context.temporaries or (context.prepared and "execute" in folded):
        return True
    return any(name in folded for name in _names(context.gateway))


def _names(gateway: Gateway) -> frozenset[str]:
    """Return the folded names of all views, and of tables with binary or nested columns."""
    catalog = gateway.catalog
    version, names = _relation_names_cache.get(gateway, (-1, frozenset()))
    if version != catalog.version:
        names = frozenset(
            [
                fold(one.name)
                for one in catalog.listed_tables()
                if any(_is_binary_or_nested(column.type) for column in one.columns)
            ]
            + [fold(one.name) for one in catalog.definitions if one.kind == "VIEW"]
        )
        _relation_names_cache[gateway] = catalog.version, names
    return names


def _is_binary_or_nested(kind: str) -> bool:
    """Return whether a DuckDB type is a BLOB, list, array, STRUCT or MAP."""
    return kind == "BLOB" or kind.endswith("]") or _is_document(kind)


def _is_document(kind: str) -> bool:
    """Return whether a type is a STRUCT or MAP, which clients see as JSON. DuckDB needs its input typed as JSON."""
    return kind.startswith(("STRUCT(", "MAP("))


def _needs_inferred_type(lexemes: list[Lexeme], index: int) -> bool:
    """Return whether an untyped string looks like bytes, an array, JSON or a timestamp with an offset."""
    lexeme = lexemes[index]
    if lexeme.kind is not Kind.STRING or text_at(lexemes, index + 1) == "::":
        return False
    before = lexemes[index - 1]
    if before.kind is Kind.WORD and before.upper in (
        "BYTEA",
        "BLOB",
        "JSON",
        "JSONB",
        "LIKE",
        "ILIKE",
        "ESCAPE",
    ):
        return False
    text = lexeme.text
    return (
        "\\" in text
        or text[:2] == "'{"
        or items_of(lexeme) is not None
        or time_offsets.literal(lexeme) is not None
    )


def _is_json(text: str | None) -> bool:
    """Return whether a string parses as a JSON object. Arrays and scalars do not count."""
    try:
        return isinstance(json.loads(text or ""), dict)
    except ValueError:
        return False


def _types_from_binder(
    context: Context, sql: str, start: int, found: dict[int, Lexeme], rewritten: Callable[[str], str]
) -> dict[int, str]:
    """Return the types that the binder expects for these literals, by lexeme index."""
    number = parameter_count(sql)
    edits, numbers = [], {}
    for index, lexeme in found.items():
        number += 1
        numbers[number] = index
        edits.append(Edit(lexeme.start, lexeme.end, f"${number}"))
    try:
        inferred = infer_parameter_types(context, rewritten(edited(sql, [Edit(0, start, ""), *edits])))
    except (NotSupportedError, ProgrammingError):
        return {}  # Running the original statement reports the error.
    return {numbers[number]: kind for number, kind in inferred.items() if number in numbers}


def _types_from_insert(context: Context, sql: str, lexemes: list[Lexeme], first: int) -> dict[int, str]:
    """Return the target column types of an INSERT's single-lexeme values, by lexeme index."""
    insert = parse_insert(sql[lexemes[first].start :]) if lexemes[first].upper == "INSERT" else None
    if insert is None:
        return {}
    table = _table(context, insert.name)
    if table is None:
        return {}
    types = {fold(column.name): column.type for column in table.columns}
    into = insert.columns or [one.column.name for one in insertable_columns(context.gateway, table)]
    kinds = [types.get(fold(name), "") for name in into]
    word = "VALUES" if insert.is_values else "SELECT"
    begin = next((at for at in range(first, len(lexemes)) if lexemes[at].upper == word), len(lexemes))
    if insert.is_values:
        return dict(_types_from_values(lexemes, begin + 1, kinds))
    tail_at = lexemes[first].start + insert.body_start + len(insert.body)
    items = select_items([lexeme for lexeme in lexemes if lexeme.start < tail_at], begin + 1)
    return {
        start: kind
        for kind, (start, end) in zip(kinds, items, strict=False)
        if end == start + 1 or text_at(lexemes, start + 1).upper() == "AS"
    }


def _set_default_edits(context: Context, lexemes: list[Lexeme]) -> Iterator[Edit]:
    """Yield the edit that converts the untyped literal of ALTER … SET DEFAULT for its column's type."""
    words = [lexeme.upper for lexeme in lexemes]
    at = next((at for at in range(len(words) - 2) if words[at : at + 2] == ["SET", "DEFAULT"]), None)
    start = next((at for at in range(2, len(words)) if words[at] not in ("IF", "EXISTS", "ONLY")), None)
    found = name_at(lexemes, start) if start is not None else None
    if at is None or found is None or not _needs_inferred_type(lexemes, at + 2):
        return
    table = _table(context, found[0])
    for column in table.columns if table is not None else ():
        if fold(column.name) == fold(lexemes[at - 1].identifier):
            edit = _edit_for_type(column.type, lexemes[at + 2])
            if edit is not None:
                yield edit


def _table(context: Context, name: tuple[str, ...]) -> Table | None:
    """Look up a table, reading `public` as `main` unless that schema exists. Return None if it is missing."""
    *above, last = name
    is_home = (
        bool(above) and fold(above[-1]) == PUBLIC_SCHEMA and not context.gateway.has_schema(PUBLIC_SCHEMA)
    )
    return context.gateway.find_listed(("main", last) if is_home else name)


def _types_from_values(lexemes: list[Lexeme], start: int, kinds: list[str]) -> Iterator[tuple[int, str]]:
    """Yield the index and column type of each single-lexeme value in a VALUES list."""
    for at in outermost(lexemes, start):
        if lexemes[at].text == "(":
            for column, (first, end) in enumerate(arguments(lexemes, at)):
                if end - first == 1:
                    yield first, kinds[column] if column < len(kinds) else ""
        elif lexemes[at].text not in (")", ","):
            return


def _types_from_execute(context: Context, lexemes: list[Lexeme], first: int) -> dict[int, str]:
    """Return a prepared statement's parameter types, by the lexeme index of each EXECUTE argument."""
    prepared = context.prepared.get(folded_at(lexemes, first + 1))
    closing = matching_parenthesis(lexemes, first + 2) if text_at(lexemes, first + 2) == "(" else None
    if prepared is None or closing is None:
        return {}
    inferred = infer_parameter_types(context, prepared.sql)
    starts = [first + 3, *(lexemes.index(comma) + 1 for comma in commas(lexemes, first + 2, closing))]
    return {index: inferred.get(number, "") for number, index in enumerate(starts, start=1)}


def _edit_for_type(kind: str | None, lexeme: Lexeme) -> Edit | None:
    """Return the edit that rewrites a `bytea`, timestamp, JSON or array literal for DuckDB, or None if not needed."""
    if kind in ("BLOB", "BLOB[]"):
        return bytea.literal(lexeme, is_array=kind == "BLOB[]")
    if kind is not None and kind.startswith("TIMESTAMP"):
        return time_offsets.literal(lexeme)
    if kind is not None and (kind == "JSON" or _is_document(kind)):
        return Edit(lexeme.end, lexeme.end, "::JSON", closes=True) if _is_json(lexeme.string) else None
    listed = as_list(lexeme) if kind is not None and kind.endswith("[]") else None
    return None if listed is None else Edit(lexeme.start, lexeme.end, listed)
