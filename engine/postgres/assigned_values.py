"""A statement is searched for its nested writes, and for the expressions that a write assigns to columns."""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from typing import NamedTuple

from ..parser.classify import StatementKind
from ..parser.dml import parse_dml
from ..parser.explain import parse_explain
from ..parser.insert import InsertParts
from ..parser.reader import Piece, Reader, assignments
from ..parser.writable_ctes import find_writable_ctes

WRITES = frozenset({StatementKind.INSERT, StatementKind.UPDATE, StatementKind.MERGE})


class Assigned(NamedTuple):
    """This is a VALUES row or a SET list. The offsets of its `values` count from `offset`.

    `columns` is None without a column list. `reads_target` means that the values can name no other table.
    """

    columns: tuple[str, ...] | None
    values: Sequence[Piece | None]
    offset: int
    reads_target: bool


def assigned_values(sql: str, parts: InsertParts | None) -> Iterator[Assigned]:
    """Yield the VALUES rows and SET lists of an UPDATE, a MERGE or the INSERT `parts`, without nested writes."""
    if parts is None:
        if (change := parse_dml(sql)) is not None:
            for clause in change.clauses:
                yield Assigned(clause.columns, clause.values, 0, reads_target=change.source is None)
        return
    body, tail = Reader(parts.body), Reader(parts.tail)
    start = _source_index(parts, body)
    for first, last in body.listed(start + 1, body.end) if body.word(start) == "VALUES" else ():
        values = [body.value(*span) for span in body.listed(first + 1, last - 1)]
        yield Assigned(parts.columns, values, parts.body_start, reads_target=False)
    do = tail.find(0, "DO")
    if do is not None and tail.word(do + 1) == "UPDATE":
        end = tail.find(do, "WHERE", "RETURNING")
        if (assigned := assignments(tail, do + 3, tail.end if end is None else end)) is not None:
            yield Assigned(*assigned, sql.rindex(parts.tail), reads_target=True)


def query_start(parts: InsertParts) -> int | None:
    """Return the offset of an INSERT's query in its `body`, or None if it inserts VALUES."""
    if parts.is_values:
        return None
    body = Reader(parts.body)
    start = _source_index(parts, body)
    return None if start >= body.end or body.word(start) == "VALUES" else body.lexemes[start].start


def _source_index(parts: InsertParts, body: Reader) -> int:
    """Return the index of the lexeme that follows an INSERT's column list."""
    start = 2 if parts.by_name or body.word(0) == "BY" else 0
    return start if parts.columns is None else (body.closing(start) or 0) + 1


def nested_writes(sql: str, kind: StatementKind) -> list[tuple[int, int]]:
    """Return the spans of the statements that may write inside a PREPARE, an EXPLAIN ANALYZE or a WITH."""
    if kind is StatementKind.PREPARED:
        reader = Reader(sql)
        body = reader.piece(3, reader.end) if reader.word(0) == "PREPARE" else None
        return [] if body is None or body.offset is None else [(body.offset, len(sql))]
    if kind is StatementKind.EXPLAIN:
        explain = parse_explain(sql)
        return [(explain.body_start, len(sql))] if explain.analyze else []
    may_have_with = kind in WRITES or kind in (StatementKind.ROW_LOCKS, StatementKind.DELETE)
    return [(cte.start, cte.end) for cte in find_writable_ctes(sql) if cte.is_at_top] if may_have_with else []
