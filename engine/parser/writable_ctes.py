"""Changes inside a WITH, found by their lexemes.

Leaves to others: whether DuckDB would take the statement.
"""

from __future__ import annotations

import re

from ..lazy import dataclass
from ..types import quote_identifier
from .dml import parse_change, without_schema
from .lexer import Kind
from .reader import Reader
from .target import name_of_target

CHANGES = ("INSERT", "UPDATE", "DELETE", "MERGE", "TRUNCATE")
_QUERIES = ("SELECT", "FROM", "VALUES")
_BEFORE_RELATIONS = frozenset({"FROM", "JOIN", "USING", "TABLE", "PIVOT", "UNPIVOT", ",", "("})
_WITH = re.compile(r"\bWITH\b", re.IGNORECASE)
_CHANGE = re.compile(r"\b(?:INSERT|UPDATE|DELETE|TRUNCATE)\b", re.IGNORECASE)


@dataclass(frozen=True, slots=True)
class CommonTable:
    """A common table expression.

    start, end: the span of its change or query, without its parentheses. before: the common table expressions that it
    sees, as they stand behind WITH. is_at_top: whether it belongs to the statement itself, not to one inside of it.
    """

    start: int
    end: int
    before: str
    is_at_top: bool


def changes_within(text: str) -> list[CommonTable]:
    """Those of a statement that are changes, in order."""
    first = _WITH.search(text)
    if first is None or not _CHANGE.search(text, first.end()):
        return []
    reader = Reader(text)
    found = []
    for opening in range(1, reader.end):
        is_body = reader.symbol(opening) == "(" and reader.word(opening - 1) in ("AS", "MATERIALIZED")
        closing = (
            reader.closing(opening) if is_body and reader.word(opening + 1) in (*CHANGES, "WITH") else None
        )
        if closing is None:
            continue
        start, end = reader.lexemes[opening].end, reader.lexemes[closing].start
        head = _with_of(reader, opening) if _is_change(reader, opening, closing) else None
        if head is not None:
            commas = [at for at in range(head, opening) if _is_between(reader, at, head)]
            before = reader.piece(head + 1, commas[-1]) if commas else None
            found.append(CommonTable(start, end, before.text if before else "", _is_at_top(reader, head)))
    return found


def shared_before(text: str, change: CommonTable) -> list[CommonTable]:
    """The queries before a change in its WITH that are computed once, at their place.

    They say MATERIALIZED, or are read several times. Others are computed where they are read, as in DuckDB.
    """
    reader = Reader(text)
    opening = next(at for at, lexeme in enumerate(reader.lexemes) if lexeme.end == change.start)
    head = _with_of(reader, opening) or 0
    found = []
    for first, end in reader.listed(head + 1, opening)[:-1]:
        body = next(at for at in range(end - 2, first, -1) if reader.depths[at] == reader.depths[head])
        if reader.word(body - 1) == "MATERIALIZED":
            is_shared = reader.word(body - 2) != "NOT"
        else:
            is_shared = _readers(reader, reader.lexemes[first].identifier, end) > 1
        if is_shared:
            before = reader.piece(head + 1, first - 1)
            start, stop = reader.lexemes[body].end, reader.lexemes[end - 1].start
            found.append(CommonTable(start, stop, before.text if before else "", is_at_top=True))
    return found


def _readers(reader: Reader, name: str, start: int) -> int:
    """How often a name stands as that of a relation, from an index on; rather too often."""
    return sum(
        reader.lexemes[at].identifier.lower() == name.lower()
        and reader.symbol(at + 1) != "."
        and (reader.word(at - 1) or reader.symbol(at - 1)) in _BEFORE_RELATIONS
        for at in range(start, reader.end)
    )


def with_common(expressions: str, statement: str) -> str:
    """A statement that sees these common table expressions, too; its own come behind them."""
    if not expressions:
        return statement
    reader = Reader(statement)
    if reader.word(0) != "WITH":
        return f"WITH {expressions}\n{statement}"
    behind = reader.lexemes[reader.word(1) == "RECURSIVE"].end
    return f"{statement[:behind]} {expressions}\n,{statement[behind:]}"


def as_queries(text: str) -> str:
    """The statement with a query of the same columns in the place of each change in its WITH, to be bound."""
    for one in reversed([one for one in changes_within(text) if one.is_at_top]):
        change = text[one.start : one.end]
        reader, parts, name = Reader(change), parse_change(change), name_of_target(change)
        at = reader.find(0, "RETURNING")
        query = 'SELECT CAST(0 AS BIGINT) AS "Count"'
        if at is not None and name is not None:
            alias = quote_identifier((parts and parts.alias) or name[-1])
            table = ".".join(map(quote_identifier, name))
            listed = without_schema(change[reader.lexemes[at].end :], ("main", *name)[-2], name[-1])
            query = f"SELECT {listed}\nFROM {table} AS {alias}"
        text = text[: one.start] + query + text[one.end :]
    return text


def common_names(statement: str) -> set[str]:
    """The names of the common table expressions with which a change begins, in lower case."""
    reader = Reader(statement)
    if reader.word(0) != "WITH":
        return set()
    first = 2 if reader.word(1) == "RECURSIVE" else 1
    spans = reader.listed(first, reader.find(first, *CHANGES) or first)
    return {reader.lexemes[start].identifier.lower() for start, _ in spans}


def _is_change(reader: Reader, opening: int, closing: int) -> bool:
    if reader.word(opening + 1) != "WITH":
        return reader.lexemes[opening + 2].kind is not Kind.SYMBOL
    words = (
        reader.word(at)
        for at in range(opening + 1, closing)
        if reader.depths[at] == reader.depths[opening + 1]
    )
    return next((word for word in words if word in CHANGES + _QUERIES), "") in CHANGES


def _with_of(reader: Reader, opening: int) -> int | None:
    """The index of the WITH to which the parenthesis belongs."""
    for at in range(opening, -1, -1):
        if reader.depths[at] < reader.depths[opening]:
            break
        if reader.depths[at] == reader.depths[opening] and reader.word(at) == "WITH":
            return at
    return None


def _is_between(reader: Reader, at: int, head: int) -> bool:
    return reader.symbol(at) == "," and reader.depths[at] == reader.depths[head]


def _is_at_top(reader: Reader, head: int) -> bool:
    """Whether a WITH begins the statement, or the query of a COPY or CREATE TABLE."""
    before = [reader.word(at) for at in range(head) if reader.symbol(at) != "("]
    is_made = before[:1] == ["CREATE"] and "TABLE" in before[1:5] and before[-1] == "AS"
    return before in ([], ["COPY"]) or (is_made and "WITH" not in before)
