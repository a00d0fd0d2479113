"""The declared types of a table's columns, which are in the catalog alone, while DuckDB changes the table."""

from __future__ import annotations

import re
from collections.abc import Mapping, Sequence
from dataclasses import replace

from ...gateway.gateway import Gateway
from ...sql.names import folded, name_at
from ...sql.reader import Reader
from ...types import Column

_ORIGIN = re.compile(r"/\* duckraft rows of ((?:[0-9a-f]{2})+) \*/")


def with_declared(
    columns: Sequence[Column],
    before: Sequence[Column],
    declared: Mapping[str, str] | None = None,
    renamed: tuple[str, str] | None = None,
) -> tuple[Column, ...]:
    """The columns, as DuckDB lists them, with their declared types.

    before: those from which they come, which keep theirs along with DuckDB's type. declared: of the columns that the
    statement gives a type, by folded name. renamed: (old, new) of a column.
    """
    known = {folded(column.name): column for column in before}
    if renamed is not None and folded(renamed[0]) in known:
        known[folded(renamed[1])] = known.pop(folded(renamed[0]))
    told: list[Column] = []
    for column in columns:
        name = folded(column.name)
        old = known.get(name)
        kept = old.declared if old is not None and old.type == column.type else ""
        told.append(replace(column, declared=(declared or {}).get(name, kept)))
    return tuple(told)


def origin_comment(query: str) -> str:
    """A comment by which `copied_columns` knows a query that has been replaced with its rows."""
    return f"/* duckraft rows of {query.encode().hex()} */"


def copied_columns(gateway: Gateway, query: str | None) -> tuple[Column, ...]:
    """The columns of a table that a CREATE TABLE AS takes as they are, under their new names."""
    if origin := _ORIGIN.search(query or ""):  # Forwarding to the primary replaces the query a second time.
        return copied_columns(gateway, bytes.fromhex(origin[1]).decode(errors="replace"))
    reader = Reader(query or "")
    start = reader.find(0, "FROM", "TABLE") if reader.word(0) in ("SELECT", "FROM", "TABLE") else None
    found = None if start is None else name_at(reader.lexemes, start + 1)
    table = None if found is None else gateway.find_listed(found[0])
    if start is None or table is None:
        return ()
    known = {folded(column.name): column for column in table.columns}
    copied: dict[str, Column] = {} if start else dict(known)
    for first, last in reader.listed(1, start):
        names = [lexeme.identifier for lexeme in reader.lexemes[first:last] if lexeme.upper != "AS"]
        if names == ["*"]:
            copied |= known
        elif len(names) in (1, 2) and (column := known.get(folded(names[0]))) is not None:
            copied[folded(names[-1])] = replace(column, name=names[-1])
    return tuple(copied.values())
