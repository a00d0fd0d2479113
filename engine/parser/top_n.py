"""A top-N query of one table needs only the first rows of each part of that table."""

from __future__ import annotations

from ..lazy import dataclass
from ..types import Parameters, fold
from .determinism import is_replayable_expression, without_clock_calls
from .filtered_tables import scanned_tables
from .lexer import Kind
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
    table's alias to the end of ORDER BY, and `counts` are the texts of LIMIT and OFFSET.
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
    condition, names = reader.piece(where + 1, order), _sort_columns(reader, order + 2, limit)
    if not (has_only_alias and names and _keeps_rows(reader, source, names)):
        return None
    if condition is not None and not is_replayable_expression(without_clock_calls(condition.text)):
        return None
    table, counts = tuple(map(fold, ("main", *tables[0].name)[-2:])), _counts(reader, limit)
    return TopN(table, sql[tables[0].end : reader.lexemes[limit - 1].end], counts) if counts else None


def _column(reader: Reader, start: int, end: int) -> str:
    """Return the folded name of the column that a range of lexemes consists of, or ""."""
    name, after = name_at(reader.lexemes, start) or ((), start)
    return fold(name[-1]) if name and after == end else ""


def _sort_columns(reader: Reader, start: int, end: int) -> set[str]:
    """Return the columns of an ORDER BY list, or none if it has any other expression."""
    names = set[str]()
    for first, last in reader.listed(start, end):
        directions = (at for at in range(first + 1, last) if reader.word(at) in _DIRECTIONS)
        after = next(directions, last)
        is_plain = all(reader.word(at) in _DIRECTIONS for at in range(after, last))
        names.add(_column(reader, first, after) if is_plain else "")
    return set() if "" in names else names


def _keeps_rows(reader: Reader, source: int, sort_columns: set[str]) -> bool:
    """Return whether the select list calls no function, such as an aggregate, and redefines no sort column."""
    return all(
        lexeme.text != "(" and lexeme.kind is not Kind.STRING and fold(lexeme.identifier) not in sort_columns
        for first, end in reader.listed(1, source)
        if not _column(reader, first, end)
        for lexeme in reader.lexemes[first:end]
    )


def _counts(reader: Reader, limit: int) -> tuple[str, ...]:
    """Return the texts of LIMIT and OFFSET, or nothing unless both are integers or parameters."""
    rest = reader.lexemes[limit + 1 : reader.end]
    values, words = rest[::2], [lexeme.upper for lexeme in rest[1::2]]
    is_plain = all(value.kind is Kind.PARAMETER or value.text.isdecimal() for value in values)
    if not is_plain or words != ["OFFSET"] * (len(values) - 1):
        return ()
    return tuple(value.text for value in values)
