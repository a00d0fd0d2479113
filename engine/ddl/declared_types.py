"""The declared types of columns, which only the catalog stores, are preserved across DDL."""

from __future__ import annotations

import re
from collections.abc import Mapping, Sequence
from dataclasses import replace
from itertools import takewhile

from ..gateway.gateway import Gateway
from ..parser.declared_types import typed_columns
from ..parser.enums import enum_sql, labels_in
from ..parser.lexer import significant
from ..parser.names import name_at
from ..parser.reader import Reader
from ..types import Column, fold

_ORIGIN = re.compile(r"/\* duckraft rows of ((?:[0-9a-f]{2})+) \*/")


def with_declared(
    columns: Sequence[Column],
    before: Sequence[Column],
    declared: Mapping[str, str] | None = None,
    renamed: tuple[str, str] | None = None,
) -> tuple[Column, ...]:
    """Add declared types to the `columns` that DuckDB lists.

    A column keeps its declared type from `before` if its DuckDB type is unchanged. `declared` holds the types that the
    statement declares, by case-folded name. `renamed` is a column's (old, new) name.
    """
    known = {fold(column.name): column for column in before}
    if renamed is not None and fold(renamed[0]) in known:
        known[fold(renamed[1])] = known.pop(fold(renamed[0]))
    result: list[Column] = []
    for column in columns:
        name = fold(column.name)
        old = known.get(name)
        kept = old if old is not None and old.type == column.type else Column(column.name, column.type)
        result.append(replace(column, declared=(declared or {}).get(name, kept.declared), enum=kept.enum))
    return tuple(result)


def with_enum_names(gateway: Gateway, columns: Sequence[Column], sql: str) -> tuple[Column, ...]:
    """Return the columns with the names of the enums that a CREATE TABLE or ALTER TABLE has given them."""
    enums = declared_enums(gateway, sql)
    return tuple(
        replace(column, enum=found[0])
        if (found := enums.get(fold(column.name))) and found[1] == column.type
        else column
        for column in columns
    )


def declared_enums(gateway: Gateway, sql: str) -> dict[str, tuple[tuple[str, str], str]]:
    """Return the enum's key and DuckDB's type for each column that DDL declares as an enum or an array of one."""
    types = {
        definition.key[1:]: definition.sql
        for definition in gateway.catalog.definitions
        if definition.kind == "TYPE"
    }
    lexemes = significant(sql) if types else []
    found = {}
    for column, start in typed_columns(lexemes):
        name, end = name_at(lexemes, start) or (("",), start)
        schema, last = gateway.schema_and_name(name)
        key = fold(schema), fold(last)
        if key in types and (labels := labels_in(types[key])) is not None:
            brackets = "".join(takewhile(("[", "]").__contains__, (lexeme.text for lexeme in lexemes[end:])))
            found[fold(column)] = key, enum_sql(labels) + brackets
    return found


def origin_comment(query: str) -> str:
    """Return an SQL comment that encodes the source query of a CREATE TABLE AS whose rows are sent separately.

    `copied_columns` decodes it, to preserve the declared column types.
    """
    return f"/* duckraft rows of {query.encode().hex()} */"


def copied_columns(gateway: Gateway, query: str | None) -> tuple[Column, ...]:
    """Return the source columns that a CREATE TABLE AS copies unchanged, under their new names."""
    if origin := _ORIGIN.search(query or ""):  # Forwarding to the primary replaces the query a second time.
        return copied_columns(gateway, bytes.fromhex(origin[1]).decode(errors="replace"))
    reader = Reader(query or "")
    start = reader.find(0, "FROM", "TABLE") if reader.word(0) in ("SELECT", "FROM", "TABLE") else None
    found = None if start is None else name_at(reader.lexemes, start + 1)
    table = None if found is None else gateway.find_listed(found[0])
    if start is None or table is None:
        return ()
    known = {fold(column.name): column for column in table.columns}
    copied: dict[str, Column] = {} if start else dict(known)
    for first, last in reader.listed(1, start):
        names = [lexeme.identifier for lexeme in reader.lexemes[first:last] if lexeme.upper != "AS"]
        if names == ["*"]:
            copied |= known
        elif len(names) in (1, 2) and (column := known.get(fold(names[0]))) is not None:
            copied[fold(names[-1])] = replace(column, name=names[-1])
    return tuple(copied.values())
