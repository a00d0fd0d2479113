"""Finds the key values by which the condition of an UPDATE, DELETE or MERGE names its rows.

Change batches and the locks of all other writes read it alike. Expressions stay text. A value that reads a column of
the target fails to bind later, since the source is evaluated without the target.
"""

from __future__ import annotations

from collections.abc import Callable, Iterator, Sequence
from itertools import pairwise

from ..catalog.objects import Table
from ..lazy import dataclass
from ..parser.dml import DmlParts, without_schema
from ..parser.lexer import Kind
from ..parser.mentions import VALUE_FUNCTIONS, identifiers
from ..parser.reader import Reader
from ..storage.failures import UnsupportedError
from ..types import fold

NO_KEY = "it does not name its rows by a unique key that contains the shard key"
_LOOSER_THAN_EQUALITY = (
    "IS",
    "IN",
    "LIKE",
    "ILIKE",
    "BETWEEN",
    "OR",
    "NOT",
    "ISNULL",
    "NOTNULL",
    "ANY",
    "ALL",
    "SOME",
)
_QUERY_WORDS = ("SELECT", "FROM", "VALUES", "WITH")

Span = tuple[int, int]
_Cells = Sequence[Sequence[Span]]


@dataclass(frozen=True, slots=True)
class KeyPart:
    """A `KeyPart` is the SQL of a key column's value. `is_untyped` says that a string takes the column's type.

    `cells` has the items of a written list, whose common type may differ from that in which they are compared.
    """

    sql: str
    is_untyped: bool
    cells: tuple[str, ...] = ()


@dataclass(frozen=True, slots=True)
class KeyCondition:
    """A `KeyCondition` gives a value of a key for each row of `source`, which is a FROM list or empty.

    `is_set` says that the source stands for the condition's own lists of keys, and `rest` is the condition without
    these. `is_key_only` says that the key implies it.
    """

    parts: tuple[KeyPart, ...]
    source: str
    rest: str
    is_key_only: bool
    is_set: bool


def key_condition(table: Table, change: DmlParts, columns: Sequence[str]) -> KeyCondition | None:
    """Return the values to which a write restricts these columns, or None if one is free. Raises UnsupportedError."""
    if change.condition is None:
        return None
    text = change.condition.text
    if change.alias is None and table.key[0] not in (fold(column.name) for column in table.columns):
        text = without_schema(text, table.schema, table.name)
    reader, alias = Reader(text), fold(change.alias or change.target[-1])
    spans, given, used = list(_conjuncts(reader, (0, reader.end))), dict[int, KeyPart](), 0
    known = {(qualifier, fold(name)): at for at, name in enumerate(columns) for qualifier in ("", alias)}

    def positions(span: Span) -> list[int]:
        found = [known.get(_column(reader, item) or ("", ""), -1) for item in _items(reader, span)]
        return found if len(set(found) - {-1, *given}) == len(found) else []

    for left, right in (sides for span in spans for sides in _equalities(reader, span)):
        if len(found := positions(left)) == len(items := _items(reader, right)):
            given |= {
                at: KeyPart(_text(reader, item), _is_bare(reader, item))
                for at, item in zip(found, items, strict=True)
            }
            used += 1
    lists: dict[Span, str] = {}
    for span in spans if change.source is None else ():
        if keys := _listed_keys(reader, span, positions):
            found, query, rows = keys
            is_untyped = bool(rows) and all(_is_bare(reader, cell) for row in rows for cell in row)
            for number, at in enumerate(found):
                cells = tuple(_text(reader, row[number]) for row in rows)
                given[at] = KeyPart(f'"duckraft listed {at}"', is_untyped, cells)
            lists[span] = (
                f'({query}) AS "duckraft list {len(lists)}"({", ".join(given[at].sql for at in found)})'
            )
    texts = [*(part.sql for part in given.values()), *lists.values()]
    if len(given) < len(columns) or may_bind_differently(table, " ".join(texts)):
        return None
    return KeyCondition(
        tuple(given[at] for at in range(len(columns))),
        ", ".join(lists.values()) if change.source is None else change.source.text,
        " AND ".join(f"({_text(reader, span)}\n)" for span in spans if span not in lists),
        is_key_only=used + len(lists) == len(spans),
        is_set=bool(lists),
    )


def may_bind_differently(table: Table, sql: str) -> bool:
    """Return whether SQL names a column such as `user`, which without its table would silently be a function."""
    hidden = VALUE_FUNCTIONS.intersection(fold(column.name) for column in table.columns)
    return bool(hidden and hidden & identifiers(sql))


def is_proposed(column: str, sql: str | None) -> bool:
    """Return whether a value of an upsert's SET is this column of the proposed row."""
    reader = Reader(sql or "")
    return _column(reader, (0, reader.end)) == ("excluded", fold(column))


def _conjuncts(reader: Reader, span: Span) -> Iterator[Span]:
    """Yield the parts of a condition that must all be true."""
    while (items := _items(reader, span)) != [span] and len(items) == 1:
        span = items[0]
    cuts, open_words = [span[0] - 1], list[str]()
    for at in _top_level(reader, span):
        word = reader.word(at) or reader.symbol(at)
        if word in ("CASE", "BETWEEN"):
            open_words.append(word)
        elif (word, open_words[-1:]) in (("END", ["CASE"]), ("AND", ["BETWEEN"])):
            open_words.pop()
        elif word in ("OR", "->") and not open_words:
            yield span
            return
        elif word == "AND" and not open_words:
            cuts.append(at)
    if len(cuts) == 1:
        yield span
        return
    for before, after in pairwise([*cuts, span[1]]):
        yield from _conjuncts(reader, (before + 1, after))


def _equalities(reader: Reader, span: Span) -> Iterator[tuple[Span, Span]]:
    """Yield the sides of a comparison by `=`, in both orders."""
    start, end = span
    signs = [at for at in _top_level(reader, span) if reader.symbol(at)[:1] in ("=", "<", ">", "!")]
    if (
        len(signs) == 1
        and reader.symbol(signs[0]) in ("=", "==")
        and not _words(reader, span, *_LOOSER_THAN_EQUALITY)
    ):
        sides = (start, signs[0]), (signs[0] + 1, end)
        yield from (sides, sides[::-1]) if start < signs[0] < end - 1 else ()


def _listed_keys(
    reader: Reader, span: Span, positions: Callable[[Span], list[int]]
) -> tuple[list[int], str, _Cells] | None:
    """Return the key columns whose values a condition lists by IN, ANY or OR, and what `_listed_query` returns.

    `positions` returns those of the key columns that a span names.
    """
    if (membership := _membership(reader, span)) and (found := positions(membership[0])):
        return found, *_listed_query(reader, membership[1], len(found))
    rows: list[dict[int, Span]] = []
    for before, after in pairwise([span[0] - 1, *_words(reader, span, "OR"), span[1]]):
        terms = list(_conjuncts(reader, (before + 1, after)))
        sides = (
            pair for term in terms for pair in _equalities(reader, term) if _is_constant(reader, pair[1])
        )
        rows.append({found[0]: value for column, value in sides if len(found := positions(column)) == 1})
        if len(rows[-1]) != len(terms) or rows[-1].keys() != rows[0].keys():
            return None
    return [*rows[0]], *_values_query(reader, [[row[at] for at in rows[0]] for row in rows])


def _membership(reader: Reader, span: Span) -> tuple[Span, Span] | None:
    """Return the left side of IN or = ANY, and the span from that word to the end of its list, or else None."""
    start, end = span
    at = min(_words(reader, span, "IN", "ANY"), default=None)
    if at is None:
        return None
    is_enclosed = reader.symbol(at + 1) in ("(", "[") and reader.closing(at + 1) == end - 1 and at + 3 < end
    if not (is_enclosed or (at + 2 == end and reader.lexemes[at + 1].kind is Kind.PARAMETER)):
        return None
    if reader.word(at) == "IN":
        return (start, at), (at, end)
    return ((start, at - 1), (at, end)) if reader.symbol(at - 1) == "=" else None


def _listed_query(reader: Reader, span: Span, width: int) -> tuple[str, _Cells]:
    """Return a query for the keys after IN or ANY, and their cells if they are written as a list."""
    has_parentheses = reader.symbol(span[0] + 1) == "("
    inside = span[0] + 1 + has_parentheses, span[1] - has_parentheses
    is_array = reader.word(span[0]) == "ANY" or not has_parentheses
    if reader.word(inside[0]) in _QUERY_WORDS:
        # The union fails unless the query has the right number of columns.
        return (
            f"SELECT {', '.join(['NULL'] * width)} WHERE false UNION ALL ({_text(reader, inside)}\n)",
            (),
        )
    if is_array and width == 1:
        return f"SELECT unnest({_text(reader, inside)}\n)", ()
    rows = [_items(reader, item) for item in reader.listed(*inside)]
    if is_array or any(len(row) != width or row[0][0] >= row[0][1] for row in rows):
        raise UnsupportedError(NO_KEY)
    return _values_query(reader, rows)


def _values_query(reader: Reader, rows: _Cells) -> tuple[str, _Cells]:
    """Return a VALUES list of some rows, and these rows."""
    listed = ", ".join(f"({', '.join(_text(reader, cell) for cell in row)}\n)" for row in rows)
    return f"VALUES {listed}", rows


def _top_level(reader: Reader, span: Span) -> Iterator[int]:
    """Yield the indexes of a span's lexemes that are not inside brackets."""
    at = span[0]
    while at < span[1]:
        yield at
        at = ((reader.closing(at) or at) if reader.symbol(at) in ("(", "[", "{") else at) + 1


def _words(reader: Reader, span: Span, *words: str) -> list[int]:
    """Return the indexes of these keywords in a span, outside its own brackets."""
    return [at for at in _top_level(reader, span) if reader.word(at) in words]


def _items(reader: Reader, span: Span) -> list[Span]:
    """Return the items of a parenthesized row, or else the span itself."""
    start, end = span
    is_row = reader.symbol(start) == "(" and reader.closing(start) == end - 1 and start + 2 < end
    return (
        reader.listed(start + 1, end - 1) if is_row and reader.word(start + 1) not in _QUERY_WORDS else [span]
    )


def _column(reader: Reader, span: Span) -> tuple[str, str] | None:
    """Return the folded qualifier, or "", and name of a column reference, or None for any other expression."""
    lexemes = reader.lexemes[span[0] : span[1]]
    names = [fold(lexeme.identifier) for lexeme in lexemes[::2] if lexeme.kind in (Kind.WORD, Kind.QUOTED)]
    if [lexeme.text for lexeme in lexemes[1::2]] not in ([], ["."]) or 2 * len(names) != len(lexemes) + 1:
        return None
    return (names[0] if names[1:] else ""), names[-1]


def _is_bare(reader: Reader, span: Span) -> bool:
    """Return whether a span is a single literal or parameter, possibly with a sign."""
    lexemes = reader.lexemes[span[0] + (reader.symbol(span[0]) == "-") : span[1]]
    return len(lexemes) == 1 and lexemes[0].kind in (Kind.STRING, Kind.NUMBER, Kind.PARAMETER)


def _is_constant(reader: Reader, span: Span) -> bool:
    """Return whether a span is NULL, a literal or a parameter, possibly cast to a type of one word."""
    start, end = span
    end -= 2 * (reader.symbol(end - 2) == "::")
    return _is_bare(reader, (start, end)) or (end == start + 1 and reader.word(start) == "NULL")


def _text(reader: Reader, span: Span) -> str:
    """Return the text of a span that is not empty."""
    if (piece := reader.piece(*span)) is None:
        raise UnsupportedError(NO_KEY)
    return piece.text


def source_alias(source: str) -> str:
    """Return the name by which a single FROM item is read."""
    reader = Reader(source)
    top = list(_top_level(reader, (0, reader.end)))
    names = [reader.lexemes[at] for at in top if reader.lexemes[at].kind in (Kind.WORD, Kind.QUOTED)]
    is_single = reader.find(0, "JOIN", "USING", "TABLESAMPLE", "PIVOT", "UNPIVOT", "AT") is None
    if not is_single or any(reader.symbol(at) in (",", ":") for at in top):
        raise UnsupportedError("its source is a join")
    return names[-1].identifier if names else "unnamed_subquery"
