"""FOR UPDATE and FOR SHARE work in a subquery or a WITH clause, as job queues use them.

    UPDATE jobs SET … WHERE id = (SELECT id FROM jobs … LIMIT 1 FOR UPDATE SKIP LOCKED)

The subquery runs first, as a separate statement in the same transaction, and is replaced by its rows as constants. A
WHERE clause that compares a column with these rows gets their values as a plain condition. So a write locks only those
keys, and workers neither wait for each other nor deadlock. Both statements are authorized, routed and locked as usual.
"""

from __future__ import annotations

import datetime
import re
from collections.abc import Iterator, Sequence
from contextlib import nullcontext

from ..adapter.composed_sql import at_position
from ..errors import NotSupportedError
from ..executor.context import Context
from ..gateway.results.query_start import as_values
from ..gateway.results.result import Result
from ..gateway.results.row_source import BATCH_ROWS
from ..lazy import dataclass
from ..parser.classify import ROW_WRITES, StatementKind
from ..parser.lexer import Kind
from ..parser.locks import locking_subquery
from ..parser.names import name_at
from ..parser.parameters import check_parameters, parameters_in
from ..parser.reader import Reader
from ..parser.statement import Statement
from ..parser.writable_ctes import DML_VERBS, prepend_ctes
from ..sharding.values import sql_literal
from ..types import Column, Parameters, Row, fold, quote_identifier
from .transactions import own_transaction

_KINDS = ROW_WRITES | {StatementKind.ROW_LOCKS}
_INEXACT = re.compile(r"INTERVAL|_NS\b|^(?:STRUCT|MAP|UNION|VARIANT|GEOMETRY)")
"""Values of these types do not survive a round trip through Python."""
_INFINITE = (datetime.date.min, datetime.date.max)
_BEFORE_CONDITION = ("WHERE", "ON", "AND", "OR")
_AFTER_CONDITION = ("AND", "OR", "RETURNING", "ORDER", "LIMIT", "GROUP", "WHERE", "WHEN", ")", ";", "")

_Edit = tuple[int, int, str]


def has_locking_subquery(statement: Statement) -> bool:
    """Return whether a query or DML has FOR UPDATE or FOR SHARE in a subquery or WITH clause."""
    text = statement.written
    return ")" in text and statement.kind in _KINDS and locking_subquery(statement.reader) is not None


def run_locking_subquery(context: Context, statement: Statement, parameters: Parameters) -> Result:
    """Run a statement's first FOR UPDATE or FOR SHARE subquery, then the statement with those rows inlined.

    Both run in one transaction. Raises errors.Error.
    """
    reader = statement.numbered.reader
    check_parameters(reader.text, parameters)
    opening, closing = locking_subquery(reader) or (0, 0)
    query = prepend_ctes(
        _preceding_ctes(reader, opening),
        reader.text[reader.lexemes[opening].end : reader.lexemes[closing].start],
    )
    is_autocommit = context.connections.transactions.explicit is None
    with own_transaction(context) if is_autocommit else nullcontext(), at_position(None):
        locked = context.with_format(as_values).run(query, parameters_in(query, parameters))
        rows = _Rows(locked.columns, locked.fetchall())
        rest = reader.text
        for start, end, text in sorted(_edits(reader, opening, closing, rows), reverse=True):
            rest = rest[:start] + text + rest[end:]
        result = context.run(rest, parameters_in(rest, parameters))
        if result.streaming and not result.keep(BATCH_ROWS):
            result.move(context.gateway.scratch.path)
        result.check()
        result.runs_again = False
        return result


@dataclass(frozen=True, slots=True)
class _Rows:
    """These are the rows that the subquery has locked."""

    columns: Sequence[Column]
    rows: Sequence[Row]

    def query(self) -> str:
        """Return a query that produces these rows from constants."""
        casts = (
            f"CAST(c{at} AS {column.type}) AS {quote_identifier(column.name)}"
            for at, column in enumerate(self.columns)
        )
        listed = (
            ", ".join(map(_literal, row, self.columns, strict=False))
            for row in self.rows or [(None,) * len(self.columns)]
        )
        names = ", ".join(f"c{at}" for at in range(len(self.columns)))
        values = f"(VALUES ({'), ('.join(listed)})) AS locked({names})"
        return f"SELECT {', '.join(casts)} FROM {values}{'' if self.rows else ' WHERE false'}"

    def among(self, name: str) -> str | None:
        """Return `IN (…)` with a column's values, or None if there is no such column. `*` means the only column."""
        names = [fold(column.name) for column in self.columns]
        if name == "*" and len(names) == 1:
            name = names[0]
        if fold(name) not in names:
            return None
        at = names.index(fold(name))
        return f" IN ({', '.join(_literal(row[at], self.columns[at]) for row in self.rows) or 'NULL'})"


def _literal(value: object, column: Column) -> str:
    """Return a locked row's value as an SQL literal. Raises NotSupportedError if that could change it."""
    if isinstance(value, list):
        return f"[{', '.join(_literal(element, column) for element in value)}]"
    day = value.date() if isinstance(value, datetime.datetime) else value
    if value is not None and (_INEXACT.search(column.type) or day in _INFINITE):
        raise NotSupportedError(
            f'a subquery that locks rows cannot return the value of column "{column.name}" ({column.type})',
            hint="Select only the keys in it, and read the other columns outside.",
        )
    return sql_literal(value)


def _preceding_ctes(reader: Reader, opening: int) -> str:
    """Return the SQL of the CTEs before a locking subquery, or "" if it names none of them.

    Raises NotSupportedError if it is inside a nested WITH query, or these CTEs include DML.
    """
    for at in range(1, opening):
        is_inner = reader.word(at) == "WITH" and reader.symbol(at - 1) == "("
        if is_inner and opening < (reader.closing(at - 1) or 0):
            raise NotSupportedError(
                "a subquery that locks rows cannot be inside of a nested WITH query",
                hint="Move that WITH clause to the beginning of the statement.",
            )
    if reader.word(0) != "WITH":
        return ""
    end = reader.find(1, "SELECT", *DML_VERBS) or reader.end
    named = {fold(lexeme.identifier) for lexeme in reader.lexemes[opening : reader.closing(opening)]}
    before = [(first, last) for first, last in reader.listed(1, end) if last <= opening]
    if not any(
        fold(reader.lexemes[first + (reader.word(first) == "RECURSIVE")].identifier) in named
        for first, _ in before
    ):
        return ""
    if any(reader.word(at) in DML_VERBS for at in range(before[-1][1])):
        raise NotSupportedError(
            "a subquery that locks rows cannot read a WITH clause that has a data-modifying statement before it",
            hint="Run that statement separately first.",
        )
    return reader.text[reader.lexemes[1].start : reader.lexemes[before[-1][1] - 1].end]


def _edits(reader: Reader, opening: int, closing: int, rows: _Rows) -> Iterator[_Edit]:
    """Yield the text edits that replace a locking subquery with its rows, and add IN lists of their keys."""
    lexemes = reader.lexemes
    if (condition := _as_condition(reader, opening, closing, rows, "*")) is not None:
        yield condition
        return
    yield lexemes[opening].end, lexemes[closing].start, rows.query()
    name = _relation_name(reader, opening, closing)
    for at in range(reader.end):
        if not name or opening <= at <= closing or fold(lexemes[at].identifier) != name:
            continue
        if reader.symbol(at + 1) == ".":
            yield from _join_condition(reader, at, rows)
        elif (reader.symbol(at - 4), reader.word(at - 3), reader.word(at - 1), reader.symbol(at + 1)) == (
            "(",
            "SELECT",
            "FROM",
            ")",
        ):
            yield from filter(None, [_as_condition(reader, at - 4, at + 1, rows, lexemes[at - 2].identifier)])


def _as_condition(reader: Reader, opening: int, closing: int, rows: _Rows, column: str) -> _Edit | None:
    """Return an edit that replaces a WHERE comparison with a locking subquery by `IN (…)` of the subquery's rows.

    It handles `IN (…)`, `= ANY (…)`, `= ANY (ARRAY(…))`, and `= (…)` with at most one row. Otherwise return None.
    """
    if (reader.word(opening - 1), reader.symbol(opening - 2), reader.symbol(closing + 1)) == (
        "ARRAY",
        "(",
        ")",
    ):
        opening, closing = opening - 2, closing + 1
    is_any = reader.word(opening - 1) == "ANY"
    at = opening - 1 - is_any
    is_member = reader.word(at) == "IN" or (reader.symbol(at) == "=" and (is_any or len(rows.rows) < 2))
    in_list = (
        rows.among(column)
        if is_member and _is_condition(reader, _column_start(reader, at), closing + 1)
        else None
    )
    return None if in_list is None else (reader.lexemes[at].start, reader.lexemes[closing].end, in_list)


def _join_condition(reader: Reader, at: int, rows: _Rows) -> Iterator[_Edit]:
    """Yield a text edit that adds `AND column IN (locked values)` to an equality join with a locking subquery."""
    if reader.symbol(at - 1) == "=":
        first, last = _column_start(reader, at - 1), at + 3
        other = reader.piece(first, at - 1)
    elif reader.symbol(at + 3) == "=" and (found := name_at(reader.lexemes, at + 4)) is not None:
        first, last = at, found[1]
        other = reader.piece(at + 4, last)
    else:
        return
    in_list = rows.among(reader.lexemes[at + 2].identifier) if _is_condition(reader, first, last) else None
    if other is not None and in_list is not None:
        end = reader.lexemes[last - 1].end
        yield end, end, f" AND {other.text}{in_list}"


def _column_start(reader: Reader, end: int) -> int:
    """Return the start index of the qualified name that ends before `end`."""
    start = end - 1
    while reader.symbol(start - 1) == ".":
        start -= 2
    return start


def _is_condition(reader: Reader, first: int, last: int) -> bool:
    """Return whether a column comparison is a condition of WHERE or ON, where NULL is equivalent to false."""
    after = reader.word(last) or reader.symbol(last)
    if reader.lexemes[first].kind not in (Kind.WORD, Kind.QUOTED) or after not in _AFTER_CONDITION:
        return False
    while reader.symbol(first - 1) == "(" or reader.word(first - 1) in _BEFORE_CONDITION:
        start = first
        while first > 0 and reader.depths[first - 1] >= reader.depths[start]:
            first -= 1
            if reader.depths[first] == reader.depths[start] and reader.word(first) in (
                "WHERE",
                "ON",
                "SELECT",
                "SET",
                "RETURNING",
            ):
                return reader.word(first) in ("WHERE", "ON")
        first -= 1  # The enclosing parentheses must be a condition as well.
        closing = (reader.closing(first) or reader.end) + 1
        if (
            reader.symbol(first) != "("
            or (reader.word(closing) or reader.symbol(closing)) not in _AFTER_CONDITION
        ):
            return False
    return False


def _relation_name(reader: Reader, opening: int, closing: int) -> str:
    """Return the subquery's CTE name or alias, or "" if it has none or the name is ambiguous."""
    at = opening - 1
    while reader.word(at) in ("AS", "NOT", "MATERIALIZED"):
        at -= 1
    if at == opening - 1:
        at = closing + 1 + (reader.word(closing + 1) == "AS")
    if at >= reader.end or reader.lexemes[at].kind is Kind.SYMBOL or reader.symbol(at + 1) == "(":
        return ""
    name = fold(reader.lexemes[at].identifier)
    others = (
        index
        for index in range(reader.end)
        if index != at and fold(reader.lexemes[index].identifier) == name and reader.symbol(index + 1) != "."
    )
    is_read = all(
        (reader.word(index - 1) or reader.symbol(index - 1)) in ("FROM", "JOIN", "USING", ",")
        and at < opening
        for index in others
    )
    return name if is_read else ""
