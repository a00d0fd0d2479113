"""Types that DuckDB lacks are replaced in DDL, so that a PostgreSQL dump loads with all its rows.

`inet`, composite types and the like become text, a domain becomes its base type, and a numeric with more than 38 digits
becomes a narrower one. Each substitution causes a warning that says what is lost, since a dump suppresses notices.

`duckraft.engine.postgres.dialect.additions.missing_types` handles casts to such types.
"""

from __future__ import annotations

from collections.abc import Iterator

from ...errors import Notice, NotSupportedError
from ...gateway.results.result import Result
from ...parser.classify import classify
from ...parser.declared_types import (
    DEFAULT_SCALE,
    MAX_PRECISION,
    NUMERIC,
    WrittenType,
    type_at,
    typed_columns,
)
from ...parser.edits import Edit, edited
from ...parser.names import name_at
from ...parser.reader import Reader
from ...types import Parameters, fold
from ..client import PostgresClient
from ..dialect.additions.missing_types import STORED_AS_TEXT
from ..dialect.operands import end_of_type
from ..statement import Statement, refuse_parameters

_AS_TEXT = (
    "Its values are not validated and are compared as text. Its operators and functions are not available."
)


class Substitute(Statement):
    """A `Substitute` runs `sql` in place of the client's statement, and reports the original command `tag`."""

    def __init__(self, state: PostgresClient, sql: str, tag: str, warning: Notice | None = None) -> None:
        self.kind = classify(sql).kind
        self._state = state
        self._sql = sql
        self._tag = tag
        self._warning = warning

    def run(self, parameters: Parameters = None) -> Result:
        """Run the DDL that replaces the client's statement, send any warning, and return the original command tag."""
        refuse_parameters(parameters)
        self._state.run(self._sql).close()
        if self._warning is not None:
            self._state.add_notice(self._warning)
        return Result((), self._tag)


def find_type(state: PostgresClient, sql: str) -> Statement | None:
    """Return the emulation of DDL for a domain, composite or range type, or None. Raises NotSupportedError."""
    reader = Reader(sql)
    at = 2 if reader.word(0) == "COMMENT" else 1
    found = name_at(reader.lexemes, at + 1)
    if found is None or reader.word(at) not in ("DOMAIN", "TYPE"):
        return None
    name, after = found
    head = f"CREATE TYPE {sql[reader.lexemes[at + 1].start : reader.lexemes[after - 1].end]} AS"
    if reader.word(at) == "TYPE":
        is_missing = reader.word(after) == "AS" and (
            reader.symbol(after + 1) == "(" or reader.word(after + 1) == "RANGE"
        )
        if reader.word(0) != "CREATE" or not is_missing:
            return None
        return Substitute(
            state,
            f"{head} VARCHAR",
            "CREATE TYPE",
            _warning(f'type "{name[-1]}" is stored as text', _AS_TEXT),
        )
    if reader.word(0) == "CREATE":
        base = _base_type(state, reader, after + (reader.word(after) == "AS"))
        lost = (
            "Its constraints, its default and a maximum length are not applied. Declare them on the columns."
        )
        return Substitute(
            state,
            f"{head} {base}",
            "CREATE DOMAIN",
            _warning(f'domain "{name[-1]}" is stored as its base type', lost),
        )
    if reader.word(0) == "ALTER" and reader.word(after) != "OWNER":
        raise NotSupportedError(
            "ALTER DOMAIN can only change the owner",
            hint="In duckraft, a domain is an alias for its base type.",
        )
    word = reader.lexemes[at]
    tag = "COMMENT" if at == 2 else f"{reader.word(0)} DOMAIN"
    return Substitute(state, edited(sql, [Edit(word.start, word.end, "TYPE  ")]), tag)


def _base_type(state: PostgresClient, reader: Reader, start: int) -> str:
    """Return the DuckDB type for a domain's base type at `start`, which is VARCHAR if DuckDB lacks it."""
    end = min(end_of_type(reader.lexemes, start), reader.end)
    brackets = "[]" * sum(reader.symbol(at) == "[" for at in range(start, end))
    if (known := type_at(reader.lexemes, start)) is not None:
        return known.duckdb + brackets
    if (found := name_at(reader.lexemes, start)) is not None and _is_missing(state, found[0][-1]):
        return "VARCHAR" + brackets
    piece = reader.piece(start, end)
    return "" if piece is None else piece.text


def with_substitute_types(state: PostgresClient, sql: str) -> str:
    """Replace unsupported column types in a CREATE or ALTER TABLE. Return other statements unchanged."""
    reader = Reader(sql)
    edits = [
        edit
        for column, start in typed_columns(reader.lexemes)
        for edit in _edits(state, reader, column, start)
    ]
    return edited(sql, edits) if edits else sql


def _edits(state: PostgresClient, reader: Reader, column: str, start: int) -> Iterator[Edit]:
    """Yield the edits that replace one column's unsupported type by text or a numeric, warning of what is lost."""
    known = type_at(reader.lexemes, start)
    if known is not None and known.name == "numeric" and known.modifiers[:1] > (MAX_PRECISION,):
        yield _narrowed(state, column, known)
    found = name_at(reader.lexemes, start)
    if found is None:
        return
    name, after = fold(found[0][-1]), found[1]
    first, last = reader.lexemes[start].start, reader.lexemes[after - 1].end
    if _definition(state, name).endswith(f" AS {NUMERIC}"):
        yield Edit(first, last, "numeric")  # A domain over numeric must also reject excess decimals.
    if not _is_missing(state, name):
        return
    yield Edit(first, last, "text".ljust(last - first))
    detail = _AS_TEXT
    if [reader.word(at) for at in range(after, after + 3)] == [
        "GENERATED",
        "ALWAYS",
        "AS",
    ] and reader.symbol(after + 3) == "(":
        stored = reader.lexemes[min((reader.closing(after + 3) or after) + 1, reader.end - 1)]
        yield Edit(last, stored.end, " " * (stored.end - last))
        detail = "It is not generated, and is NULL unless it is given a value."
    state.add_notice(_warning(f'column "{column}" of type {name} is stored as text', detail))


def _narrowed(state: PostgresClient, column: str, known: WrittenType) -> Edit:
    """Return an edit that narrows a numeric of over 38 digits, such as Prisma's default, and warn the client.

    The new type rejects the values that it cannot store.
    """
    scale = (*known.modifiers, 0)[1]
    kind = f"numeric({MAX_PRECISION},{scale})" if scale <= DEFAULT_SCALE else "numeric"
    kept = min(scale, DEFAULT_SCALE)
    detail = f"Values with more than {MAX_PRECISION - kept} digits before the decimal point"
    detail += f" or {kept} after it are rejected." if kept < scale else " are rejected."
    state.add_notice(
        _warning(
            f'column "{column}" is stored as {kind}, because {MAX_PRECISION} is the maximum precision', detail
        )
    )
    return Edit(known.start, known.end, kind.ljust(known.end - known.start))


def _is_missing(state: PostgresClient, name: str) -> bool:
    """Return whether a PostgreSQL type must be stored as text, as no extension or user-defined type provides it."""
    is_of_extension = fold(name) == "inet" and state.session.context.gateway.has_foreign_functions
    return fold(name) in STORED_AS_TEXT and not is_of_extension and not _definition(state, fold(name))


def _definition(state: PostgresClient, name: str) -> str:
    """Return the DDL of the user-defined type `name`, or an empty string if there is none."""
    definitions = state.session.context.gateway.catalog.definitions
    return next(
        (
            definition.sql
            for definition in definitions
            if definition.kind == "TYPE" and fold(definition.name) == name
        ),
        "",
    )


def _warning(message: str, detail: str) -> Notice:
    """Return a client notice with severity WARNING and SQLSTATE 01000."""
    return Notice(message, sqlstate="01000", severity="WARNING", detail=detail)
