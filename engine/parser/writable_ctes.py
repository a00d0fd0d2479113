"""Data-modifying CTEs are found by their lexemes, without validating the statement."""

from __future__ import annotations

import re

from ..lazy import dataclass
from ..types import fold, quote_identifier
from .dml import parse_dml, without_schema
from .lexer import Kind
from .reader import Reader
from .returning import has_queried_returning, returning_query
from .target import name_of_target

DML_VERBS = ("INSERT", "UPDATE", "DELETE", "MERGE", "TRUNCATE")
_QUERIES = ("SELECT", "FROM", "VALUES")
_BEFORE_RELATIONS = frozenset({"FROM", "JOIN", "USING", "TABLE", "PIVOT", "UNPIVOT", ",", "("})
_WITH = re.compile(r"\bWITH\b", re.IGNORECASE)
_DML_KEYWORD = re.compile(r"\b(?:INSERT|UPDATE|DELETE|TRUNCATE)\b", re.IGNORECASE)


@dataclass(frozen=True, slots=True)
class CteSpan:
    """A `CteSpan` is a CTE whose body, without parentheses, spans `start` to `end`.

    `before` is the SQL of the preceding CTEs, which it can see. `is_at_top` means that it belongs to the top-level
    statement.
    """

    start: int
    end: int
    before: str
    is_at_top: bool


def find_writable_ctes(text: str) -> list[CteSpan]:
    """Return a statement's data-modifying CTEs in order."""
    first = _WITH.search(text)
    if first is None or not _DML_KEYWORD.search(text, first.end()):
        return []
    reader = Reader(text)
    found = []
    for opening in range(1, reader.end):
        is_body = reader.symbol(opening) == "(" and reader.word(opening - 1) in ("AS", "MATERIALIZED")
        closing = (
            reader.closing(opening) if is_body and reader.word(opening + 1) in (*DML_VERBS, "WITH") else None
        )
        if closing is None:
            continue
        start, end = reader.lexemes[opening].end, reader.lexemes[closing].start
        head = _with_of(reader, opening) if _is_dml(reader, opening, closing) else None
        if head is not None:
            commas = [at for at in range(head, opening) if _is_cte_separator(reader, at, head)]
            before = reader.piece(head + 1, commas[-1]) if commas else None
            found.append(CteSpan(start, end, before.text if before else "", _is_at_top(reader, head)))
    return found


def materialized_ctes_before(text: str, change: CteSpan) -> list[CteSpan]:
    """Return the CTEs before a data-modifying CTE that must be evaluated once, at their position in the WITH.

    These are declared MATERIALIZED or referenced several times. The rest are evaluated where they are used, as in
    DuckDB.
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
            is_shared = _count_references(reader, reader.lexemes[first].identifier, end) > 1
        if is_shared:
            before = reader.piece(head + 1, first - 1)
            start, stop = reader.lexemes[body].end, reader.lexemes[end - 1].start
            found.append(CteSpan(start, stop, before.text if before else "", is_at_top=True))
    return found


def _count_references(reader: Reader, name: str, start: int) -> int:
    """Count the uses of a name as a relation from `start` on. The count may be too high."""
    return sum(
        fold(reader.lexemes[at].identifier) == fold(name)
        and reader.symbol(at + 1) != "."
        and (reader.word(at - 1) or reader.symbol(at - 1)) in _BEFORE_RELATIONS
        for at in range(start, reader.end)
    )


def prepend_ctes(expressions: str, statement: str) -> str:
    """Prepend CTEs to a statement, before any of its own."""
    if not expressions:
        return statement
    reader = Reader(statement)
    if reader.word(0) != "WITH":
        return f"WITH {expressions}\n{statement}"
    keyword_end = reader.lexemes[reader.word(1) == "RECURSIVE"].end
    return f"{statement[:keyword_end]} {expressions}\n,{statement[keyword_end:]}"


def as_queries(text: str) -> str:
    """Replace each data-modifying CTE with a query of the same columns, so that the statement can be bound."""
    for cte in reversed([cte for cte in find_writable_ctes(text) if cte.is_at_top]):
        change = text[cte.start : cte.end]
        reader, parts, name = Reader(change), parse_dml(change), name_of_target(change)
        at = reader.find(0, "RETURNING")
        query = 'SELECT CAST(0 AS BIGINT) AS "Count"'
        if has_queried_returning(change):
            query = returning_query(change) or query
        elif at is not None and name is not None:
            alias = quote_identifier((parts and parts.alias) or name[-1])
            table = ".".join(map(quote_identifier, name))
            listed = without_schema(change[reader.lexemes[at].end :], ("main", *name)[-2], name[-1])
            query = f"SELECT {listed}\nFROM {table} AS {alias}"
        text = text[: cte.start] + query + text[cte.end :]
    return text


def cte_names(statement: str) -> set[str]:
    """Return the lowercase names of a statement's leading CTEs."""
    reader = Reader(statement)
    if reader.word(0) != "WITH":
        return set()
    first = 2 if reader.word(1) == "RECURSIVE" else 1
    spans = reader.listed(first, reader.find(first, *DML_VERBS, "SELECT") or first)
    return {fold(reader.lexemes[start].identifier) for start, _ in spans}


def _is_dml(reader: Reader, opening: int, closing: int) -> bool:
    """Return whether the CTE body between two parentheses is a write, possibly after a WITH of its own."""
    if reader.word(opening + 1) != "WITH":
        return reader.lexemes[opening + 2].kind is not Kind.SYMBOL
    words = (
        reader.word(at)
        for at in range(opening + 1, closing)
        if reader.depths[at] == reader.depths[opening + 1]
    )
    return next((word for word in words if word in DML_VERBS + _QUERIES), "") in DML_VERBS


def _with_of(reader: Reader, opening: int) -> int | None:
    """Return the index of the WITH that owns the parenthesis at `opening`, or None."""
    for at in range(opening, -1, -1):
        if reader.depths[at] < reader.depths[opening]:
            break
        if reader.depths[at] == reader.depths[opening] and reader.word(at) == "WITH":
            return at
    return None


def _is_cte_separator(reader: Reader, at: int, head: int) -> bool:
    """Return whether a lexeme is a comma that separates the CTEs of the WITH at index `head`."""
    return reader.symbol(at) == "," and reader.depths[at] == reader.depths[head]


def _is_at_top(reader: Reader, head: int) -> bool:
    """Return whether a WITH begins the statement, or the query of a COPY or CREATE TABLE."""
    before = [reader.word(at) for at in range(head) if reader.symbol(at) != "("]
    is_create_table_as = before[:1] == ["CREATE"] and "TABLE" in before[1:5] and before[-1] == "AS"
    return before in ([], ["COPY"]) or (is_create_table_as and "WITH" not in before)
