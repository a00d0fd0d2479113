"""A query that groups by a primary key may select the table's other columns, as in PostgreSQL.

    SELECT a.id, a.name, count(b.id) FROM a JOIN b … GROUP BY a.id
    SELECT a.id, a.name, count(b.id) FROM a JOIN b … GROUP BY a.id, a.name

The groups stay the same, since the key determines the row. If a name cannot be resolved with certainty, the statement
is left for DuckDB to accept or reject.
"""

from __future__ import annotations

from collections.abc import Callable, Iterator

from ....catalog.objects import Table
from ....lazy import dataclass
from ....parser.edits import Edit, edited
from ....parser.lexer import Kind
from ....parser.names import name_at
from ....parser.reader import Reader
from ....types import fold, quote_identifier
from ..column_names import select_items
from ..operands import is_column
from .forms import alias_after

Lookup = Callable[[tuple[str, ...]], Table | None]

_AFTER_QUERY = frozenset({"UNION", "EXCEPT", "INTERSECT", "RETURNING", "ON", "SHARD", "WITH"})
_AFTER_GROUP_BY = _AFTER_QUERY | {"HAVING", "WINDOW", "QUALIFY", "ORDER", "LIMIT", "OFFSET", "FETCH", "FOR"}
_UNCERTAIN = frozenset({"ALL", "DISTINCT", "ROLLUP", "CUBE", "GROUPING", "PIVOT", "UNPIVOT", "SEMI", "ANTI"})
_AGGREGATES = frozenset({"COUNT", "SUM", "AVG", "MIN", "MAX", "ARRAY_AGG", "STRING_AGG", "ANY_VALUE"})
"""These are the common aggregates. A column inside any other is grouped by needlessly, which is harmless."""


@dataclass(frozen=True, slots=True)
class _Source:
    """This is a table in a FROM clause. `called` is the folded name that qualifies its columns."""

    table: Table
    called: str


def with_dependent_columns(sql: str, lookup: Lookup) -> str:
    """Return the SQL with each GROUP BY on a primary key extended by the other used columns of that table."""
    reader = Reader(sql)
    edits = [
        edit
        for index in range(reader.end - 2)
        if (reader.word(index), reader.word(index + 1)) == ("GROUP", "BY")
        for edit in _group_by_edits(reader, index, lookup)
    ]
    return edited(sql, edits) if edits else sql


def _group_by_edits(reader: Reader, group: int, lookup: Lookup) -> Iterator[Edit]:
    """Yield the edits that append to one GROUP BY the used columns of each table whose primary key it contains."""
    before = _positions_until(reader, range(group, -1, -1), frozenset({"SELECT"}))
    select, end = before[-1] - 1, _positions_until(reader, range(group, reader.end), _AFTER_GROUP_BY)[-1] + 1
    own = [at for at in range(select, end) if reader.depths[at] == reader.depths[group]]
    start = next((at for at in own if reader.word(at) == "FROM" and reader.word(at - 1) != "DISTINCT"), None)
    if reader.word(select) != "SELECT" or start is None or start > group:
        return
    own = _with_joins(reader, own, start, group)
    words = {reader.word(at) for at in own if at > start}
    if words & _UNCERTAIN:
        return
    items = list(select_items(reader.lexemes, select + 1))
    grouped = {_column(reader, items, *span) for span in reader.listed(group + 2, end)}
    last = _positions_until(reader, range(group, reader.end), _AFTER_QUERY)[-1] + 1
    named = {*_referenced_columns(reader, select + 1, start), *_referenced_columns(reader, end, last)}
    is_shared = bool(words & {"USING", "NATURAL"})  # A bare name may then belong to several tables.
    for source in _sources(reader, [at for at in own if start <= at < group], lookup):
        known = {name for called, name in grouped if called == source.called or not (called or is_shared)}
        key = set(map(fold, source.table.primary_key))
        wanted = {name for called, name in named if called in (source.called, "")}
        for column in source.table.columns if key and key <= known else ():
            if fold(column.name) not in known and {fold(column.name), "*"} & wanted:
                place = reader.lexemes[end - 1].end
                text = f", {quote_identifier(source.called)}.{quote_identifier(column.name)}"
                yield Edit(place, place, text, closes=True)


def _with_joins(reader: Reader, own: list[int], start: int, end: int) -> list[int]:
    """Return the lexeme positions `own`, plus those inside parenthesized joins from `start` to `end`.

    pg_dump writes such joins.
    """
    found = list(own)
    for at in found:
        closing = reader.closing(at) if start < at < end and reader.symbol(at) == "(" else None
        is_join = _begins_source(reader, at - 1) and reader.word(at + 1) not in (
            "SELECT",
            "WITH",
            "VALUES",
            "FROM",
        )
        if closing is not None and is_join and alias_after(reader.lexemes, closing) is None:
            found += [
                inner for inner in range(at + 1, closing) if reader.depths[inner] == reader.depths[at] + 1
            ]
    return sorted(found)


def _begins_source(reader: Reader, at: int) -> bool:
    """Return whether a FROM item follows, possibly in parentheses."""
    while reader.symbol(at) == "(":
        at -= 1
    return (reader.word(at) in ("FROM", "JOIN") and reader.word(at - 1) != "DISTINCT") or reader.symbol(
        at
    ) == ","


def _positions_until(reader: Reader, indexes: range, ends: frozenset[str]) -> list[int]:
    """Return the lexeme positions up to the enclosing parenthesis, or a keyword in `ends` at the same depth."""
    depth, found = reader.depths[indexes[0]], list[int]()
    for at in indexes:
        is_end = reader.depths[at] == depth and reader.word(at) in ends and reader.symbol(at - 1) != "."
        if reader.depths[at] < depth or (is_end and reader.word(at + 1) != "TIME"):
            break
        found.append(at)
    return found


def _column(reader: Reader, items: list[tuple[int, int]], first: int, last: int) -> tuple[str, str]:
    """Return the folded (table, column) of a grouping key. Omitted parts are empty, and both for an expression."""
    lexemes = reader.lexemes
    if last - first == 1 and lexemes[first].text in map(str, range(1, len(items) + 1)):
        number = int(lexemes[first].text)
        if any(reader.symbol(end - 1) == "*" for _, end in items[:number]):
            return "", ""
        first, last = items[number - 1]
        last -= 2 if reader.word(last - 2) == "AS" else 0
    if last - first > 3 or not is_column(lexemes, first, last):
        return "", ""
    return fold(lexemes[first].identifier) if last - first > 1 else "", fold(lexemes[last - 1].identifier)


def _referenced_columns(reader: Reader, start: int, end: int) -> Iterator[tuple[str, str]]:
    """Yield (table, column) for the names and stars outside aggregates."""
    lexemes, index = reader.lexemes, start
    while index < end:
        if reader.word(index) in _AGGREGATES and reader.symbol(index + 1) == "(":
            closing = reader.closing(index + 1) or end
            index = index if reader.word(closing + 1) == "OVER" else closing
        is_star = reader.symbol(index) == "*" and (index == start or reader.symbol(index - 1) in (".", ","))
        is_name = index < end and lexemes[index].kind in (Kind.WORD, Kind.QUOTED)
        if is_star or (is_name and reader.word(index - 1) != "AS"):
            called = lexemes[index - 2].identifier if reader.symbol(index - 1) == "." else ""
            yield fold(called), fold(lexemes[index].identifier)
        index += 1


def _sources(reader: Reader, own: list[int], lookup: Lookup) -> Iterator[_Source]:
    """Yield the tables of a FROM clause. `own` holds the top-level indexes from FROM to GROUP BY."""
    lexemes = reader.lexemes
    for at in own:
        is_inside = reader.symbol(at) != "(" or at + 1 in own
        found = name_at(lexemes, at + 1) if is_inside and _begins_source(reader, at) else None
        if found is None or (len(found[0]) == 1 and _may_be_cte(reader, found[0][0])):
            continue
        name, after = found
        alias = alias_after(lexemes, after - 1)
        table = lookup(name)
        if table is not None and reader.symbol(after if alias is None else alias + 1) != "(":
            yield _Source(table, fold(name[-1] if alias is None else lexemes[alias].identifier))


def _may_be_cte(reader: Reader, name: str) -> bool:
    """Return whether a CTE of this name may shadow the table."""
    return any(
        fold(reader.lexemes[at].identifier) == fold(name)
        and (
            reader.word(at - 1) in ("WITH", "RECURSIVE")
            or (reader.symbol(at - 2), reader.symbol(at - 1)) == (")", ",")
        )
        and (reader.word(at + 1) in ("AS", "USING") or reader.symbol(at + 1) == "(")
        for at in range(2 if reader.word(0) != "WITH" else 1, reader.end)
    )
