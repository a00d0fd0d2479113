"""Scope analysis finds the tables, aliases and CTEs that are visible at a position in an unfinished statement.

It accepts any text, even if no parser would. A subquery sees the enclosing scopes, but not the reverse.
`known_names.py` supplies the tables and columns, and `completion.py` produces the candidates.
"""

from __future__ import annotations

from collections.abc import Callable, Iterator, Mapping, Sequence
from dataclasses import field

from duckraft.engine.lazy import dataclass
from duckraft.engine.parser.api import Kind, Lexeme
from duckraft.engine.types import Column, fold

Lookup = Callable[[tuple[str, ...]], Sequence[Column]]
"""A `Lookup` returns the columns of the table with the given name parts, or none if it is unknown."""

_BEFORE_A_TABLE = frozenset({"FROM", "JOIN", "INTO", "UPDATE", "USING"})
_END_OF_TABLES = frozenset(
    {
        *("WHERE", "GROUP", "ORDER", "HAVING", "LIMIT", "OFFSET", "WINDOW", "QUALIFY", "RETURNING", "SELECT"),
        *("SET", "VALUES", "SAMPLE", "WHEN"),
    }
)
_NO_ALIAS = _END_OF_TABLES | frozenset(
    {
        *(
            "JOIN",
            "INNER",
            "LEFT",
            "RIGHT",
            "FULL",
            "OUTER",
            "CROSS",
            "NATURAL",
            "ASOF",
            "POSITIONAL",
            "SEMI",
        ),
        *("ANTI", "LATERAL", "ON", "USING", "UNION", "EXCEPT", "INTERSECT", "TABLESAMPLE", "FROM", "DEFAULT"),
        *("BY", "PIVOT", "UNPIVOT", "FOR"),
    }
)
"""These keywords can follow a table name and are not its alias."""
_SET_OPERATIONS = frozenset({"UNION", "EXCEPT", "INTERSECT"})
_FIRST_OF_A_QUERY = frozenset({"SELECT", "WITH", "FROM"})


@dataclass(frozen=True, slots=True)
class Source:
    """A `Source` is a relation that a statement uses. `name` is its alias or the last part of its name."""

    name: str
    columns: tuple[Column, ...]


@dataclass(slots=True)
class _Group:
    """A `_Group` is parenthesized text or the whole statement. `end` is where it closes, or would close."""

    start: int
    end: int
    items: list[Lexeme | _Group] = field(default_factory=list)


def sources_at(
    lexemes: Sequence[Lexeme], offset: int, lookup: Lookup
) -> tuple[list[Source], dict[str, Source]]:
    """Return the tables and subqueries in scope at `offset`, innermost first, and the CTEs by name.

    `lexemes` are those of one statement, without comments.
    """
    group: _Group | None = _grouped(lexemes)
    found: list[list[Source]] = []
    ctes: dict[str, Source] = {}
    while group is not None:
        ctes |= _common_table_expressions(group, ctes, lookup)
        part = _branch_at(group, offset)
        if group.start < 0 or _word(part, 0) in _FIRST_OF_A_QUERY:
            found.append(_sources(part, ctes, lookup))
        group = next(
            (item for item in group.items if isinstance(item, _Group) and item.start < offset <= item.end),
            None,
        )
    return [source for level in reversed(found) for source in level], ctes


def _grouped(lexemes: Sequence[Lexeme]) -> _Group:
    """Nest the lexemes into a tree by their parentheses. An unclosed group extends to the end."""
    end = lexemes[-1].end + 1 if lexemes else 1
    open_groups = [_Group(-1, end)]
    for lexeme in lexemes:
        symbol = lexeme.text if lexeme.kind is Kind.SYMBOL else ""
        if symbol == "(":
            inner = _Group(lexeme.start, end)
            open_groups[-1].items.append(inner)
            open_groups.append(inner)
        elif symbol == ")":
            if len(open_groups) > 1:
                open_groups.pop().end = lexeme.start
        else:
            open_groups[-1].items.append(lexeme)
    return open_groups[0]


def _word(items: Sequence[Lexeme | _Group], index: int) -> str:
    """Return the bare word at `index` in upper case, or an empty string if there is none."""
    item = items[index] if 0 <= index < len(items) else None
    return item.upper if isinstance(item, Lexeme) else ""


def _symbol(items: Sequence[Lexeme | _Group], index: int) -> str:
    """Return the punctuation or operator at `index`, or an empty string if there is none."""
    item = items[index] if 0 <= index < len(items) else None
    return item.text if isinstance(item, Lexeme) and item.kind is Kind.SYMBOL else ""


def _name(items: Sequence[Lexeme | _Group], index: int) -> str:
    """Return the identifier at `index`, or an empty string."""
    item = items[index] if 0 <= index < len(items) else None
    is_name = isinstance(item, Lexeme) and item.kind in (Kind.WORD, Kind.QUOTED)
    return item.identifier if is_name and isinstance(item, Lexeme) else ""


def _branch_at(group: _Group, offset: int) -> list[Lexeme | _Group]:
    """Return the branch of a set operation, such as UNION, that contains `offset`."""
    part: list[Lexeme | _Group] = []
    for index, item in enumerate(group.items):
        if _word(group.items, index) in _SET_OPERATIONS:
            if item.start >= offset:
                break
            part = []
        else:
            part.append(item)
    while _word(part, 0) in ("ALL", "BY", "NAME"):
        part = part[1:]
    return part


def _common_table_expressions(
    group: _Group, known: Mapping[str, Source], lookup: Lookup
) -> dict[str, Source]:
    """Return the `known` CTEs plus those that the WITH clause at this level defines."""
    items, found = group.items, dict(known)
    index = next((i for i in range(len(items)) if _word(items, i) == "WITH"), len(items)) + 1
    if _word(items, index) == "RECURSIVE":
        index += 1
    while name := _name(items, index):
        index += 1
        names = items[index] if index < len(items) else None
        if isinstance(names, _Group):
            index += 1
        while _word(items, index) in ("AS", "NOT", "MATERIALIZED"):
            index += 1
        body = items[index] if index < len(items) else None
        if not isinstance(body, _Group):
            break
        columns = _renamed(_columns_of(body, found, lookup), names if isinstance(names, _Group) else None)
        found[fold(name)] = Source(name, columns)
        index += 1
        if _symbol(items, index) != ",":
            break
        index += 1
    return found


def _sources(items: Sequence[Lexeme | _Group], ctes: Mapping[str, Source], lookup: Lookup) -> list[Source]:
    """Return the name or alias, and the columns, of each table or subquery after FROM, JOIN, INTO and the like."""
    found: list[Source] = []
    index, among_tables = 0, False
    while index < len(items):
        word = _word(items, index)
        follows = word in _BEFORE_A_TABLE or (among_tables and _symbol(items, index) == ",")
        among_tables = (among_tables or follows) and word not in _END_OF_TABLES
        index += 1
        if follows:
            source, index = _source(items, index, ctes, lookup)
            if source is not None and (source.name or source.columns):
                found.append(source)
    return found


def _source(
    items: Sequence[Lexeme | _Group], index: int, expressions: Mapping[str, Source], lookup: Lookup
) -> tuple[Source | None, int]:
    """Parse the table, subquery or function at `index`. Return it, or None, and the index after it."""
    while _word(items, index) in ("LATERAL", "ONLY"):
        index += 1
    item = items[index] if index < len(items) else None
    columns: Sequence[Column] = ()
    name = ""
    if isinstance(item, _Group):
        columns = _columns_of(item, expressions, lookup)
        index += 1
    elif _name(items, index) and _word(items, index) not in _NO_ALIAS:
        parts = [_name(items, index)]
        index += 1
        while _symbol(items, index) == "." and _name(items, index + 1):
            parts.append(_name(items, index + 1))
            index += 2
        name = parts[-1]
        expression = expressions.get(fold(name)) if len(parts) == 1 else None
        columns = expression.columns if expression is not None else lookup(tuple(parts))
        if index < len(items) and isinstance(items[index], _Group) and not columns:
            index += 1  # Skip the arguments of a table function.
    else:
        return None, index
    if _word(items, index) == "AS":
        index += 1
    if _name(items, index) and _word(items, index) not in _NO_ALIAS:
        name = _name(items, index)
        index += 1
        names = items[index] if index < len(items) else None
        if isinstance(names, _Group):
            columns = _renamed(columns, names)
            index += 1
    return Source(name, tuple(columns)), index


def _renamed(columns: Sequence[Column], names: _Group | None) -> tuple[Column, ...]:
    """Return the columns as renamed by a list such as `t(a, b)`, which may name more columns than are known."""
    if names is None:
        return tuple(columns)
    new = [name for index in range(len(names.items)) if (name := _name(names.items, index))]
    types = [column.type for column in columns] + [""] * len(new)
    return (*(Column(name, type_) for name, type_ in zip(new, types, strict=False)), *columns[len(new) :])


def _columns_of(group: _Group, ctes: Mapping[str, Source], lookup: Lookup) -> tuple[Column, ...]:
    """Return the named output columns of a subquery."""
    ctes = _common_table_expressions(group, ctes, lookup)
    items = _branch_at(group, group.start)  # A UNION has the names of its first query.
    sources = _sources(items, ctes, lookup)
    everything = tuple(column for source in sources for column in source.columns)
    select = next((index for index in range(len(items)) if _word(items, index) == "SELECT"), None)
    if select is None:
        return everything
    return tuple(
        column for entry in _select_list(items[select + 1 :]) for column in _columns_selected(entry, sources)
    )


def _select_list(items: Sequence[Lexeme | _Group]) -> Iterator[list[Lexeme | _Group]]:
    """Yield the expressions of a select list."""
    entry: list[Lexeme | _Group] = []
    for index, item in enumerate(items):
        if _word(items, index) in ("FROM", *_END_OF_TABLES):
            break
        if _symbol(items, index) == ",":
            yield entry
            entry = []
        else:
            entry.append(item)
    yield entry


def _columns_selected(item: Sequence[Lexeme | _Group], sources: Sequence[Source]) -> Iterator[Column]:
    """Yield the columns of a select list item: one, several for a star, or none if it has no name."""
    last = len(item) - 1
    if _symbol(item, last) == "*" and (last == 0 or _symbol(item, last - 1) == "."):
        of = fold(_name(item, 0)) if last else ""
        for source in sources:
            if not of or fold(source.name) == of:
                yield from source.columns
        return
    name = _name(item, last)
    if not name:
        return
    is_plain = last == 0 or _symbol(item, last - 1) == "."
    types = (
        column.type for source in sources for column in source.columns if fold(column.name) == fold(name)
    )
    yield Column(name, next(types, "") if is_plain else "")
