"""A top-N query of one table needs only the first rows of each part of that table."""

from __future__ import annotations

from collections.abc import Sequence
from itertools import pairwise

from ..lazy import dataclass
from ..types import Parameters, fold
from .determinism import is_replayable_expression, without_clock_calls
from .filtered_tables import scanned_tables
from .lexer import Kind
from .mentions import VALUE_FUNCTIONS, identifiers
from .names import name_at
from .parameters import named_parameters
from .reader import Reader
from .text_cache import cached_by_text

_OTHER_CLAUSES = ("DISTINCT", "GROUP", "HAVING", "WINDOW", "QUALIFY", "UNION", "EXCEPT", "INTERSECT", "ALL")
_DIRECTIONS = frozenset({"ASC", "DESC", "NULLS", "FIRST", "LAST"})


@dataclass(frozen=True, slots=True)
class TopN:
    """A `TopN` query has the same result for any subset of its table that includes the first `count` rows.

    `table` is a folded schema and name, which may also be those of a view. `clauses` is the query's text from the
    table's alias to the end of ORDER BY, with columns for aliases and positions. `counts` are the texts of LIMIT and
    OFFSET.
    """

    table: tuple[str, ...]
    clauses: str
    counts: tuple[str, ...]

    @property
    def count(self) -> str:
        """Return the SQL for the sum of LIMIT and OFFSET."""
        return " + ".join(f"CAST({text} AS BIGINT)" for text in self.counts)

    def limit(self, parameters: Parameters) -> int | None:
        """Return the value of `count`, or None if a parameter is no integer."""
        given = named_parameters(parameters)
        values = [int(text) if text.isdecimal() else given.get(text[1:]) for text in self.counts]
        integers = [value for value in values if isinstance(value, int) and value >= 0]
        return sum(integers) if len(integers) == len(values) else None


@dataclass(frozen=True, slots=True)
class _Item:
    """An `_Item` of a select list may have the folded `name` in the result. `column` is its SQL if it is only that."""

    name: str
    column: str = ""
    is_renamed: bool = True


_STAR = _Item("*")


@cached_by_text
def top_n(sql: str) -> TopN | None:
    """Recognize `SELECT … FROM table [WHERE …] ORDER BY columns LIMIT n [OFFSET m]` with numbered parameters.

    Return None unless each row of the result is one row of the table, and the condition is deterministic.
    """
    reader = Reader(sql)
    source, order, limit = reader.find(0, "FROM"), reader.find(0, "ORDER"), reader.find(0, "LIMIT")
    if source is None or order is None or limit is None or reader.word(0) not in ("SELECT", "FROM"):
        return None
    tables, where = scanned_tables(sql), reader.find(source, "WHERE", "ORDER") or order
    if len(tables) != 1 or reader.find(1, "SELECT", *_OTHER_CLAUSES) is not None:
        return None
    _, after = name_at(reader.lexemes, source + 1) or ((), source)
    has_only_alias = where - after - (reader.word(after) == "AS") == tables[0].has_alias
    if not has_only_alias or not _is_scalar(reader, where + 1, order):
        return None
    alias = fold(reader.lexemes[where - 1].value)
    spans = reader.listed(1, source)
    items = [item for span in spans if (item := _item(reader, *span, alias)) is not None]
    if len(items) < len(spans):
        return None
    terms = [_sort_term(reader, *span, items) for span in reader.listed(order + 2, limit)]
    if not (terms and all(terms) and (counts := _counts(reader, limit))):
        return None
    clauses = sql[tables[0].end : reader.lexemes[order + 2].start] + ", ".join(terms)
    # Without the select list, any other alias fails to bind, and the caller falls back.
    if VALUE_FUNCTIONS & {item.name for item in items if item.is_renamed} & identifiers(clauses):
        return None
    return TopN(tuple(map(fold, ("main", *tables[0].name)[-2:])), clauses, counts)


def _text(reader: Reader, start: int, end: int) -> str:
    """Return the text of a range of lexemes, which may be empty."""
    piece = reader.piece(start, end)
    return "" if piece is None else piece.text


def _is_scalar(reader: Reader, start: int, end: int) -> bool:
    """Return whether a range of lexemes is empty, or a deterministic expression of one row."""
    return is_replayable_expression(without_clock_calls(_text(reader, start, end)))


def _name(reader: Reader, start: int, end: int) -> tuple[str, ...]:
    """Return the folded parts of the name that a range of lexemes consists of, or nothing."""
    name, after = name_at(reader.lexemes, start) or ((), start)
    return tuple(map(fold, name)) if after == end else ()


def _item(reader: Reader, start: int, end: int, table: str) -> _Item | None:
    """Describe an item of the select list. Return None if it may depend on other rows, or stand for unknown columns."""
    texts = [fold(lexeme.identifier) for lexeme in reader.lexemes[start:end]]
    if texts in (["*"], [table, ".", "*"]) and reader.symbol(end - 1):
        return _STAR
    if not texts or (".", "*") in pairwise([".", *texts]):
        return None
    value_end = end - 2 if reader.word(end - 2) == "AS" else end
    if "(" in texts and not _is_scalar(reader, start, value_end):
        return None
    name, column = _possible_alias(reader, start, end), _name(reader, start, value_end)
    if not column or column[:-1] not in ((), (table,)):
        return _Item(name)
    return _Item(name, _text(reader, start, value_end), is_renamed=name != column[-1])


def _possible_alias(reader: Reader, start: int, end: int) -> str:
    """Return the only word of an item that may be its name in the result, folded."""
    if reader.symbol(start + 1) == ":":
        return fold(reader.lexemes[start].value)
    while reader.symbol(start) == "(" and reader.symbol(end - 1) == ")":  # The field `(s.a)` is named `a`.
        end -= 1
    return fold(reader.lexemes[end - 1].value)


def _sort_term(reader: Reader, start: int, end: int, items: Sequence[_Item]) -> str:
    """Return a term of ORDER BY that needs no select list, or "" unless it sorts by a column of the table."""
    after = next((at for at in range(start + 1, end) if reader.word(at) in _DIRECTIONS), end)
    if not all(reader.word(at) in _DIRECTIONS for at in range(after, end)):
        return ""
    column = _sort_column(reader, start, after, items)
    return column and f"{column} {_text(reader, after, end)}".rstrip()


def _sort_column(reader: Reader, start: int, end: int, items: Sequence[_Item]) -> str:
    """Return the SQL of the table's column that a name, an alias or a position stands for, or ""."""
    text, name = _text(reader, start, end), _name(reader, start, end)
    if text.isascii() and text.isdecimal():
        leading = items[: int(text)]
        return leading[-1].column if 0 < len(leading) == int(text) and _STAR not in leading else ""
    named = [item for item in items if name[:1] == (item.name,)]
    if not any(item.is_renamed for item in named):
        return text if name else ""
    return named[0].column if len(named) == len(name) == 1 and _STAR not in items else ""


def _counts(reader: Reader, limit: int) -> tuple[str, ...]:
    """Return the texts of LIMIT and OFFSET, or nothing unless both are integers or parameters."""
    rest = reader.lexemes[limit + 1 : reader.end]
    values, words = rest[::2], [lexeme.upper for lexeme in rest[1::2]]
    is_plain = all(value.kind is Kind.PARAMETER or value.text.isdecimal() for value in values)
    if not is_plain or words != ["OFFSET"] * (len(values) - 1):
        return ()
    return tuple(value.text for value in values)
