"""Some table references of a query can be replaced by a subquery, such as one that skips rows."""

from __future__ import annotations

from collections.abc import Iterator

from ..lazy import dataclass
from ..types import fold
from .equalities import Equalities, equalities
from .lexer import Kind
from .names import name_at
from .reader import Reader
from .text_cache import cached_by_text

ENDS_WHERE = frozenset(
    {
        "GROUP",
        "HAVING",
        "WINDOW",
        "QUALIFY",
        "ORDER",
        "LIMIT",
        "OFFSET",
        "FETCH",
        "UNION",
        "EXCEPT",
        "INTERSECT",
    }
)
_JOINS = frozenset({"JOIN", "INNER", "LEFT", "CROSS"})
_SEES_OTHER_ROWS = frozenset(
    {
        "describe",
        "summarize",
        "rowid",
        "sample",
        "tablesample",
        "positional",
        "asof",
        "nearest",
        "pivot",
        "unpivot",
        "match_recognize",
        "stats",
        "current_query",
    }
)


@dataclass(frozen=True, slots=True)
class ScannedTable:
    """This is a table of a FROM clause, with the span of its name."""

    name: tuple[str, ...]
    start: int
    end: int
    has_alias: bool


@dataclass(frozen=True, slots=True)
class FilteredTable(ScannedTable):
    """This is the first table of a FROM clause, with the equalities that WHERE requires."""

    equal: Equalities


@cached_by_text
def scanned_tables(sql: str) -> tuple[ScannedTable, ...]:
    """Return the tables of all FROM clauses that a subquery with the same rows may replace, in text order."""
    reader = Reader(sql)
    words = [fold(lexeme.identifier) for lexeme in reader.lexemes]
    found = []
    for first in _from_clauses(reader) if _SEES_OTHER_ROWS.isdisjoint(words) else ():
        depth = reader.depths[first]
        for at in range(first, _next_keyword(reader, first + 1, depth, {"WHERE", "SELECT", *ENDS_WHERE})):
            is_before_table = at == first or reader.word(at) == "JOIN" or reader.symbol(at) == ","
            named = (
                name_at(reader.lexemes, at + 1) if is_before_table and reader.depths[at] == depth else None
            )
            if (
                named is None
                or reader.symbol(named[1]) in ("(", ":")
                or _is_ambiguous(reader, words, fold(named[0][-1]))
            ):
                continue
            name, after = named
            has_alias = bool(_alias(reader, after)[0]) and reader.word(after) not in (
                "ON",
                "USING",
                "SELECT",
                *ENDS_WHERE,
            )
            found.append(
                ScannedTable(name, reader.lexemes[at + 1].start, reader.lexemes[after - 1].end, has_alias)
            )
    return tuple(sorted(found, key=lambda table: table.start))


@cached_by_text
def filtered_tables(sql: str) -> tuple[FilteredTable, ...]:
    """Return the tables that start a FROM clause and that WHERE filters by equalities, in text order.

    The query's parameters must be numbered.
    """
    reader = Reader(sql)
    words = [fold(lexeme.identifier) for lexeme in reader.lexemes]
    if not _SEES_OTHER_ROWS.isdisjoint(words):
        return ()
    found = (_filtered_table_at(reader, at) for at in _from_clauses(reader))
    return tuple(
        table
        for table in found
        if table is not None and not _is_ambiguous(reader, words, fold(table.name[-1]))
    )


def _from_clauses(reader: Reader) -> Iterator[int]:
    """Yield the index of each FROM, except inside a select list: the text of a subquery there may name a column."""
    select_depth: int | None = None
    for at in range(reader.end):
        is_from = reader.word(at) == "FROM" and reader.word(at - 1) not in ("DISTINCT", "DELETE")
        if select_depth is not None and reader.depths[at] < select_depth + is_from:
            select_depth = None
        if select_depth is None and is_from:
            yield at
        elif select_depth is None and reader.word(at) == "SELECT":
            select_depth = reader.depths[at]


def _is_ambiguous(reader: Reader, words: list[str], name: str) -> bool:
    """Return whether a table's name may also be that of a CTE, or qualifies a column together with its schema."""
    has_with = "with" in words
    return any(
        (has_with and words[at - 1] in ("with", "recursive", ",") and reader.symbol(at + 1) != ".")
        or reader.symbol(at - 1) == reader.symbol(at + 1) == "."
        for at in range(1, reader.end)
        if words[at] == name
    )


def _filtered_table_at(reader: Reader, at: int) -> FilteredTable | None:
    """Return the first table after a FROM with the equalities that WHERE requires of it, or None without any."""
    if (found := name_at(reader.lexemes, at + 1)) is None:
        return None
    name, after = found
    start, end, depth = reader.lexemes[at + 1].start, reader.lexemes[after - 1].end, reader.depths[at]
    projected = _projected(reader, at) if reader.symbol(after) == ")" else set()
    is_projected = bool(projected)
    after, depth = after + is_projected, depth - is_projected
    alias, after = _alias(reader, after)
    is_joined = reader.word(after) in _JOINS or reader.symbol(after) == ","
    where = _next_keyword(reader, after, depth, {"WHERE", *ENDS_WHERE}) if is_joined else after
    if reader.word(where) != "WHERE" or (is_projected and not alias):
        return None
    qualifiers = [fold(alias or name[-1])] + [""] * (not is_joined)
    equal = equalities(reader, where + 1, _next_keyword(reader, where, depth, ENDS_WHERE), qualifiers)
    if is_projected:  # Any other name is an alias, or a column of an outer query.
        equal = {column: values for column, values in equal.items() if column in projected}
    return FilteredTable(name, start, end, bool(alias) and not is_projected, equal) if equal else None


def _projected(reader: Reader, at: int) -> set[str]:
    """Return the selected columns if the FROM at `at` is the inner one of `FROM (SELECT a, b FROM t)`, else none.

    A distributed query scans its tables in this form.
    """
    select = at - 2
    while select > 0 and reader.symbol(select) == ",":
        select -= 2
    is_first = select > 1 and (reader.word(select - 2), reader.symbol(select - 1)) == ("FROM", "(")
    names = reader.names(select + 1, at) if is_first and reader.word(select) == "SELECT" else None
    return set(map(fold, names or ()))


def _alias(reader: Reader, at: int) -> tuple[str, int]:
    """Parse an optional `[AS] alias` after a table, and return the alias or "", and the next index."""
    at += reader.word(at) == "AS"
    is_name = at < reader.end and reader.lexemes[at].kind in (Kind.WORD, Kind.QUOTED)
    if not is_name or reader.word(at) in ("WHERE", "RIGHT", "FULL", "NATURAL", "SEMI", "ANTI", *_JOINS):
        return "", at
    return reader.lexemes[at].identifier, at + 1


def _next_keyword(reader: Reader, start: int, depth: int, words: frozenset[str] | set[str]) -> int:
    """Return the index of the next of these keywords in the same query, or of that query's end."""
    for at in range(start, reader.end):
        is_keyword = reader.word(at) in words and reader.symbol(at - 1) != "."
        if reader.depths[at] < depth or (reader.depths[at] == depth and is_keyword):
            return at
    return reader.end
