"""INSERT, UPDATE, DELETE and MERGE are reduced to one form: a source, a key, and WHEN clauses.

Expressions stay text. All functions raise UnsupportedError for a statement that does not name its rows by value.
"""

from __future__ import annotations

from collections.abc import Callable, Iterator, Mapping, Sequence
from dataclasses import replace
from itertools import pairwise

from ....lazy import dataclass
from ....parser.dml import Action, DmlParts, Match
from ....parser.insert import InsertParts
from ....parser.lexer import Kind
from ....parser.mentions import identifiers, keywords
from ....parser.reader import Reader, assignments
from ....parser.statement import Statement
from ....storage import duck
from ....storage_engine.failures import UnsupportedError
from ....types import Parameters, fold, quote_identifier
from .tables import BatchTable, LocalKey

LISTED = '"duckraft listed"'
"""This is the alias of the keys that follow IN or ANY."""
_NO_KEY = "it does not name its rows by a unique key that contains the shard key"
_NOT_SCALAR = frozenset(
    {"SELECT", "FROM", "OVER", "UNNEST", "UNLIST", "COLUMNS", "ROWID", "COLLATE", "VALUES", "TABLE"}
)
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
_VALUE_FUNCTIONS = frozenset(
    {"user", "session_user", "localtime", "localtimestamp"}
    | {f"current_{name}" for name in ("catalog", "date", "role", "schema", "time", "timestamp", "user")}
)
"""DuckDB calls these functions without parentheses, unless a column has their name."""
_QUERY_WORDS = ("SELECT", "FROM", "VALUES", "WITH")

Span = tuple[int, int]


@dataclass(frozen=True, slots=True)
class When:
    """A `When` is one clause. `values` has SQL by column position, with None for DEFAULT."""

    action: Action
    condition: str
    values: Mapping[int, str | None]


@dataclass(frozen=True, slots=True)
class KeyPart:
    """A `KeyPart` is the SQL of a key column's value. `is_untyped` says that a string takes the column's type."""

    sql: str
    is_untyped: bool


@dataclass(frozen=True, slots=True)
class Merge:
    """A `Merge` finds the target row of each source row by `key`, and applies the first clause that fits.

    `source` is a FROM item, if there is one, and `source_alias` its name if the clauses can read it. `parts` has the
    key's value. `condition` is all that a matching row must satisfy, and `is_key_only` says that the key implies it.
    `is_set` says that a key may occur several times. An INSERT has no `parts`, since its source has whole rows.
    """

    alias: str
    key: LocalKey | None
    matched: tuple[When, ...] = ()
    unmatched: tuple[When, ...] = ()
    parts: tuple[KeyPart, ...] = ()
    source: str = ""
    source_alias: str = ""
    condition: str = ""
    is_key_only: bool = True
    is_set: bool = False


def merge_of_insert(target: BatchTable, parts: InsertParts, given: Sequence[int]) -> Merge:
    """Return the conflict handling of an INSERT that has values for the columns at `given`."""
    alias, key = parts.alias or parts.name[-1], next(iter(target.keys), None)
    if not parts.handles_conflicts:
        return Merge(alias, key)
    reader = Reader(parts.on_conflict)
    do = reader.find(0, "DO") or 0
    if do > 2:
        named = reader.names(3, do - 1) if reader.symbol(2) == "(" and reader.closing(2) == do - 1 else None
        wanted = sorted(target.positions.get(fold(name), -1) for name in named or ())
        key = next((key for key in target.keys if sorted(key.positions) == wanted), None)
    elif not parts.ignores and len(target.table.unique_keys) > 1:
        key = None
    if key is None or (do and parts.verb != "INSERT INTO"):
        raise UnsupportedError("its conflict target is not a unique key that contains the shard key")
    if parts.ignores:
        return Merge(alias, key, (When(Action.NOTHING, "", {}),))
    clause = (
        _conflict_update(target, reader, do)
        if do
        else When(Action.UPDATE, "", {at: excluded(target, at) for at in given})
    )
    values = {
        at: sql for at, sql in clause.values.items() if at not in key.positions or not copies(target, at, sql)
    }
    return _checked(target, Merge(alias, key, (replace(clause, values=values),)))


def _conflict_update(target: BatchTable, reader: Reader, do: int) -> When:
    """Parse DO UPDATE SET … WHERE …."""
    where = reader.find(do, "WHERE")
    assigned = assignments(reader, do + 3, where or reader.end) if reader.word(do + 2) == "SET" else None
    condition = None if where is None else reader.piece(where + 1, reader.end)
    if assigned is None or (where and condition is None):
        raise UnsupportedError("its ON CONFLICT has an unknown form")
    values = [None if value is None else value.text for value in assigned[1]]
    return When(
        Action.UPDATE, "" if condition is None else condition.text, _by_position(target, assigned[0], values)
    )


def excluded(target: BatchTable, at: int) -> str:
    """Return the SQL for a column of the proposed row of an upsert."""
    return f"excluded.{quote_identifier(target.columns[at].name)}"


def copies(target: BatchTable, at: int, sql: str | None) -> bool:
    """Return whether a value of an upsert's SET is the same column of the proposed row."""
    reader = Reader(sql or "")
    return _column(reader, (0, reader.end)) == ("excluded", fold(target.columns[at].name))


def merge_of_change(target: BatchTable, parts: DmlParts) -> Merge:
    """Return the form of an UPDATE, DELETE or MERGE."""
    if parts.condition is None or any(
        clause.match is Match.BY_SOURCE or clause.action is Action.ERROR or clause.star
        for clause in parts.clauses
    ):
        raise UnsupportedError(_NO_KEY)
    clauses: dict[Match, list[When]] = {Match.MATCHED: [], Match.BY_TARGET: []}
    for clause in parts.clauses:
        values = [None if value is None else value.text for value in clause.values]
        names = (
            clause.columns
            if clause.columns is not None or not values
            else target.names(range(len(target.columns)))
        )
        condition = "" if clause.condition is None else clause.condition.text
        clauses[clause.match].append(
            When(clause.action, condition, _by_position(target, names or (), values))
        )
    merge = Merge(
        parts.alias or parts.target[-1], None, tuple(clauses[Match.MATCHED]), tuple(clauses[Match.BY_TARGET])
    )
    if parts.source is not None:
        merge = replace(merge, source=parts.source.text, source_alias=_alias_of(parts.source.text))
    return _checked(target, _with_key(target, merge, Reader(parts.condition.text)))


def _with_key(target: BatchTable, merge: Merge, reader: Reader) -> Merge:
    """Return a merge with the key that its condition gives, and with the source that an IN or ANY stands for."""
    spans, given, used, listed = list(_conjuncts(reader, (0, reader.end))), dict[int, KeyPart](), 0, None

    def positions(span: Span) -> list[int]:
        names = [_column(reader, item) for item in _items(reader, span)]
        found = [
            target.positions.get(name[1], -1) if name and name[0] in ("", fold(merge.alias)) else -1
            for name in names
        ]
        return found if len(set(found) & (keyed - given.keys())) == len(found) else []

    keyed = {at for key in target.keys for at in key.positions}
    for left, right in (sides for span in spans for sides in _equalities(reader, span)):
        if len(found := positions(left)) == len(items := _items(reader, right)):
            given |= {
                at: KeyPart(_text(reader, item), _is_bare(reader, item))
                for at, item in zip(found, items, strict=True)
            }
            used += 1
    for span in spans:
        if not merge.source and (keys := _listed_keys(reader, span, positions)):
            found, query, is_untyped = keys
            given |= {
                at: KeyPart(f'"duckraft listed {number}"', is_untyped) for number, at in enumerate(found)
            }
            names, listed, used = (
                ", ".join(f'"duckraft listed {number}"' for number in range(len(found))),
                (span, found),
                used + 1,
            )
            merge = replace(merge, source=f"({query}) AS {LISTED}({names})", is_set=True)
    # The condition loses its IN, so all columns of that must be in the key.
    key = next(
        (key for key in target.keys if given.keys() >= {*key.positions} >= {*(listed[1] if listed else ())}),
        None,
    )
    if key is None:
        raise UnsupportedError(_NO_KEY)
    # A value that reads any other column of the target fails to bind, since the source is evaluated without it.
    hidden = _VALUE_FUNCTIONS.intersection(fold(column.name) for column in target.table.columns)
    texts = [*(part.sql for part in given.values()), merge.source if listed else ""]
    if hidden and any(hidden & identifiers(text) for text in texts):
        raise UnsupportedError(_NO_KEY)
    return replace(
        merge,
        key=key,
        parts=tuple(given[at] for at in key.positions),
        condition=" AND ".join(
            f"({_text(reader, span)}\n)" for span in spans if not listed or span != listed[0]
        ),
        is_key_only=used == len(spans) and len(given) == len(key.positions),
    )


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
        and reader.symbol(signs[0]) == "="
        and not _words(reader, span, *_LOOSER_THAN_EQUALITY)
    ):
        sides = (start, signs[0]), (signs[0] + 1, end)
        yield from (sides, sides[::-1]) if start < signs[0] < end - 1 else ()


def _listed_keys(
    reader: Reader, span: Span, positions: Callable[[Span], list[int]]
) -> tuple[list[int], str, bool] | None:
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
    """Return the left side of IN or = ANY, and the span from that word to the closing parenthesis, or else None."""
    start, end = span
    at = min(_words(reader, span, "IN", "ANY"), default=None)
    if at is None or reader.symbol(at + 1) != "(" or reader.closing(at + 1) != end - 1 or at + 3 >= end:
        return None
    if reader.word(at) == "IN":
        return (start, at), (at, end)
    return ((start, at - 1), (at, end)) if reader.symbol(at - 1) == "=" else None


def _listed_query(reader: Reader, span: Span, width: int) -> tuple[str, bool]:
    """Return a query for the keys of IN (…) or ANY (…), and whether all are literals or parameters."""
    inside = span[0] + 2, span[1] - 1
    if reader.word(inside[0]) in _QUERY_WORDS:
        # The union fails unless the query has the right number of columns.
        return (
            f"SELECT {', '.join(['NULL'] * width)} WHERE false UNION ALL ({_text(reader, inside)}\n)",
            False,
        )
    if reader.word(span[0]) == "ANY" and width == 1:
        return f"SELECT unnest({_text(reader, inside)}\n)", False
    rows = [_items(reader, item) for item in reader.listed(*inside)]
    if reader.word(span[0]) == "ANY" or any(len(row) != width or row[0][0] >= row[0][1] for row in rows):
        raise UnsupportedError(_NO_KEY)
    return _values_query(reader, rows)


def _values_query(reader: Reader, rows: Sequence[Sequence[Span]]) -> tuple[str, bool]:
    """Return a VALUES list of some rows, and whether all their cells are literals or parameters."""
    listed = ", ".join(f"({', '.join(_text(reader, cell) for cell in row)}\n)" for row in rows)
    return f"VALUES {listed}", all(_is_bare(reader, cell) for row in rows for cell in row)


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
        raise UnsupportedError(_NO_KEY)
    return piece.text


def _alias_of(source: str) -> str:
    """Return the name by which a single FROM item is read."""
    reader = Reader(source)
    top = list(_top_level(reader, (0, reader.end)))
    names = [reader.lexemes[at] for at in top if reader.lexemes[at].kind in (Kind.WORD, Kind.QUOTED)]
    is_single = reader.find(0, "JOIN", "USING", "TABLESAMPLE", "PIVOT", "UNPIVOT", "AT") is None
    if not is_single or any(reader.symbol(at) in (",", ":") for at in top):
        raise UnsupportedError("its source is a join")
    return names[-1].identifier if names else "unnamed_subquery"


def _by_position(
    target: BatchTable, names: Sequence[str], values: Sequence[str | None]
) -> dict[int, str | None]:
    """Return the values that are assigned to some columns by the positions of these."""
    found = {target.positions.get(fold(name), -1): value for name, value in zip(names, values, strict=False)}
    if -1 in found or not len(found) == len(names) == len(values):
        raise UnsupportedError("it does not assign one value to each of its columns")
    return found


def _checked(target: BatchTable, merge: Merge) -> Merge:
    """Return a merge whose clauses depend on one row each, and change no row's identity or referenced values."""
    clauses = (*merge.matched, *merge.unmatched)
    for text in (
        merge.condition,
        *(clause.condition for clause in clauses),
        *(v for clause in clauses for v in clause.values.values()),
    ):
        check_scalar(target, merge.alias, text or "")
    assigned = {fold(name) for clause in merge.matched for name in target.names(clause.values)}
    if not assigned.isdisjoint(map(fold, [*target.names(target.identity), *target.table.shard_key])):
        raise UnsupportedError("it changes the primary key or the shard key")
    deletes = any(clause.action is Action.DELETE for clause in merge.matched)
    if any(deletes or assigned & link.parent.reads for link in target.enforced.children):
        raise UnsupportedError("it removes values that a foreign key may reference")
    return merge


def check_scalar(target: BatchTable, alias: str, text: str) -> None:
    """Raise UnsupportedError unless expressions read only single columns of the current row."""
    reader = Reader(text)
    for at, lexeme in enumerate(reader.lexemes):
        name = fold(lexeme.identifier) if lexeme.kind in (Kind.WORD, Kind.QUOTED) else ""
        # FROM also occurs in `extract(… FROM …)` and IS DISTINCT FROM.
        is_query = reader.word(at) in _NOT_SCALAR and (
            reader.word(at) != "FROM" or reader.symbol(at - 1) == "("
        )
        is_row = (
            name in (fold(alias), "excluded")
            and name not in target.positions
            and reader.symbol(at + 1) != "."
        )
        if is_query or is_row or (lexeme.text == "*" and reader.symbol(at - 1) == "."):
            raise UnsupportedError("an expression reads more than single columns of its row")


def may_change_columns(statement: Statement, parameters: Parameters) -> bool:
    """Return whether other parameters may give the query of an INSERT other columns."""
    if not parameters or statement.verb != "INSERT" or statement.insert is None or statement.insert.is_values:
        return False
    values = parameters.values() if isinstance(parameters, Mapping) else parameters
    return "COLUMNS" in keywords(statement.text) or any(map(_has_fields, values))


def _has_fields(value: object) -> bool:
    """Return whether a parameter is a struct or a list of structs."""
    if isinstance(value, list | tuple):
        return _has_fields(next((item for item in value if item is not None), None))
    return isinstance(value, Mapping) or (isinstance(value, duck.Value) and "STRUCT" in str(value.type))
