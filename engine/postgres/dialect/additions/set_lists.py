"""The SET lists of UPDATE, MERGE and ON CONFLICT are reduced to assignments of whole, single columns.

    SET (a, b) = (SELECT x, y FROM …)     a = (SELECT c1 FROM (SELECT x, y FROM …) AS r (c1, c2)), b = (SELECT c2 …)
    SET (a, b) = (SELECT x, y)            a = (SELECT x), b = (SELECT y)
    SET marks[2] = 9, body['k'] = '1'     marks = …, body = …, see `subscripts.py`

Each column evaluates the subquery itself, so all must find the same row: ties in its order are broken by its columns,
and a volatile function is rejected.
"""

from __future__ import annotations

from collections.abc import Iterator

from ....errors import NotSupportedError, ProgrammingError
from ....executor.context import Context
from ....lazy import dataclass
from ....parser.brackets import comma_spans, find_word, outermost_before
from ....parser.edits import Edit, edited
from ....parser.fingerprint import number_parameters
from ....parser.lexer import Kind
from ....parser.names import name_at
from ....parser.reader import Reader
from ....types import fold, quote_identifier
from ..column_names import select_items
from .subscripts import Subscript, with_element
from .tables import writable_columns

_AFTER_LIST = frozenset({"FROM", "WHERE", "RETURNING", "WHEN"})
_VOLATILE = frozenset(
    {"RANDOM", "NEXTVAL", "SETVAL", "CLOCK_TIMESTAMP", "GEN_RANDOM_UUID", "UUID_GENERATE_V4"}
    | {"UUID", "UUIDV4", "UUIDV7"}
)
_ROW = '"duckraft row"'


@dataclass(frozen=True, slots=True)
class _SetList:
    """A `_SetList` has the lexeme spans of the assignments to the table `name`, which is known as `alias`."""

    name: tuple[str, ...]
    alias: str
    items: list[tuple[int, int]]


def with_plain_assignments(context: Context, sql: str) -> str:
    """Return the SQL without subqueries for several columns and subscripts in its SET lists. Raises errors.Error."""
    reader = Reader(number_parameters(sql))  # A subquery may have a parameter, and is repeated.
    edits: list[Edit] = []
    for at in range(reader.end):
        if reader.word(at) == "SET" and (found := _set_list(reader, at)) is not None:
            edits += [edit for first, end in found.items for edit in _from_subquery(reader, first, end)]
            edits += _elements(context, reader, found)
    return edited(reader.text, edits) if edits else sql


def _set_list(reader: Reader, at: int) -> _SetList | None:
    """Return the list after the SET at `at`, or None unless it belongs to a write."""
    word = "INTO" if reader.word(at - 1) == "UPDATE" else "UPDATE"
    verb = next((index for index in outermost_before(reader.lexemes, at) if reader.word(index) == word), None)
    if verb is None or (named := name_at(reader.lexemes, verb + 1)) is None:
        return None
    name, after = named
    has_as = reader.word(after) == "AS"
    has_alias = has_as or (reader.word(verb - 1) != "INSERT" and reader.word(after) not in ("SET", "USING"))
    depth = reader.depths[at]
    ends = (
        index
        for index in range(at + 1, reader.end)
        if reader.depths[index] < depth
        or (
            reader.depths[index] == depth
            and reader.word(index) in _AFTER_LIST
            and reader.word(index - 1) != "DISTINCT"
        )
    )
    alias = reader.lexemes[after + has_as].identifier if has_alias else name[-1]
    return _SetList(name, alias, comma_spans(reader.lexemes, at + 1, next(ends, reader.end)))


def _text(reader: Reader, start: int, end: int) -> str:
    """Return the SQL of a range of lexemes, which is empty if the range is."""
    return "" if (piece := reader.piece(start, end)) is None else piece.text


def _from_subquery(reader: Reader, first: int, end: int) -> Iterator[Edit]:
    """Yield the edit of an assignment if it sets several columns to the row of a subquery. Raises errors.Error."""
    closing = reader.closing(first) if reader.symbol(first) == "(" else None
    if closing is None or (reader.symbol(closing + 1), reader.symbol(closing + 2)) != ("=", "("):
        return
    names, start = reader.names(first + 1, closing) or (), closing + 3
    is_query = reader.word(start) in ("SELECT", "WITH", "VALUES") and reader.closing(start - 1) == end - 1
    if len(names) > 1 and is_query:
        values = _values(Reader(_text(reader, start, end - 1)), len(names), reader.lexemes[first].start + 1)
        assigned = (
            f"{quote_identifier(name)} = ({value})" for name, value in zip(names, values, strict=True)
        )
        yield Edit(reader.lexemes[first].start, reader.lexemes[end - 1].end, ", ".join(assigned))


def _values(query: Reader, count: int, position: int) -> list[str]:
    """Return an expression for each of the `count` columns of a subquery. Raises errors.Error at `position`."""
    select = query.find(0, "SELECT")
    is_listed = select is not None and query.word(select + 2) != "ON"
    items = list(select_items(query.lexemes, (select or 0) + 1)) if is_listed else []
    if any(query.symbol(end - 1) == "*" for _, end in items):
        items = []
    if items and len(items) != count:
        raise ProgrammingError(
            "number of columns does not match number of values",
            sqlstate="42601",
            position=position,
            hint=f"Select {count} values in the subquery.",
        )
    if select == 0 and items and items[-1][1] == query.end:
        return [f"SELECT {_text(query, *item)}" for item in items]
    for at, lexeme in enumerate(query.lexemes):
        if lexeme.upper in _VOLATILE and query.symbol(at + 1) == "(":
            raise NotSupportedError(
                f"a subquery for several columns cannot call the volatile function {fold(lexeme.text)}",
                position=position,
                hint="Assign that column separately, or move the subquery to FROM.",
            )
    rows, names = _without_ties(query, count), [f"c{number}" for number in range(1, count + 1)]
    if not items:  # A list of aliases would ignore surplus columns.
        rows = f"({rows}) UNION ALL SELECT {', '.join(['NULL'] * count)} WHERE false"
    return [f"SELECT {name} FROM ({rows}) AS {_ROW} ({', '.join(names)})" for name in names]


def _without_ties(query: Reader, count: int) -> str:
    """Return a query that is also ordered by all its columns, if its order decides which row it returns."""
    limit, distinct = query.find(0, "LIMIT", "OFFSET", "FETCH"), query.find(0, "DISTINCT")
    if limit is None and (distinct is None or query.word(distinct + 1) != "ON"):
        return query.text
    at = len(query.text) if limit is None else query.lexemes[limit].start
    start = " ORDER BY" if find_word(query.lexemes, "ORDER") is None else ","
    return f"{query.text[:at]}{start} {', '.join(map(str, range(1, count + 1)))} {query.text[at:]}"


def _elements(context: Context, reader: Reader, found: _SetList) -> Iterator[Edit]:
    """Yield the edits that combine the assignments to a column's elements into one. Raises errors.Error."""
    lexemes = reader.lexemes
    items = [
        (first, end)
        for first, end in found.items
        if reader.symbol(first + 1) == "[" and lexemes[first].kind in (Kind.WORD, Kind.QUOTED)
    ]
    if not items:
        return
    context.nodes.catch_up()
    columns = {fold(column.name): column for column in writable_columns(context, found.name)}
    values: dict[str, str] = {}
    last = {fold(lexemes[first].identifier): first for first, _ in items}
    for first, end in items:
        name, (subscripts, equals) = fold(lexemes[first].identifier), _subscripts(reader, first + 1)
        if reader.symbol(equals) != "=" or equals + 1 >= end:
            return
        if name not in columns:  # DuckDB reports the missing table or column.
            yield Edit(lexemes[first].end, lexemes[equals].start, " ")
            continue
        old = values.get(name, f"{quote_identifier(found.alias)}.{lexemes[first].text}")
        values[name] = with_element(columns[name], old, subscripts, _text(reader, equals + 1, end))
        if first == last[name]:
            yield Edit(lexemes[first].end, lexemes[end - 1].end, f" = {values[name]}")
        else:
            yield Edit(lexemes[first].start, lexemes[end].end, "")


def _subscripts(reader: Reader, at: int) -> tuple[list[Subscript], int]:
    """Return the subscripts that begin at `at`, and the index after them."""
    found = []
    while reader.symbol(at) == "[" and (end := reader.closing(at)) is not None:
        inside = (index for index in range(at, end) if reader.depths[index] == reader.depths[at] + 1)
        colon = next((index for index in inside if reader.symbol(index) == ":"), None)
        upper = None if colon is None else _text(reader, colon + 1, end)
        found.append(Subscript(_text(reader, at + 1, colon or end), upper))
        at = end + 1
    return found, at
