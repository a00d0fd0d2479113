"""The names that PostgreSQL gives to columns of a SELECT that have none: a function's, or that of what is cast.

DuckDB takes the expression's text, which after rewriting is not even what the client wrote.
"""

from __future__ import annotations

from collections.abc import Iterator, Sequence

from ..sql.lexer import Kind, Lexeme, matching_parenthesis, significant
from ..types import quote_identifier

_BEHIND = frozenset(
    {
        "FROM",
        "WHERE",
        "GROUP",
        "HAVING",
        "WINDOW",
        "ORDER",
        "LIMIT",
        "OFFSET",
        "FETCH",
        "UNION",
        "INTERSECT",
        "EXCEPT",
    }
    | {"INTO", "FOR"}
)
_VALUES = frozenset({"CURRENT_USER", "SESSION_USER", "CURRENT_ROLE", "CURRENT_CATALOG", "CURRENT_SCHEMA"})
_MORE_OF_TYPES = {"PRECISION": 1, "VARYING": 1, "WITH": 3, "WITHOUT": 3}
"""How many words of a type begin with this one, behind its first."""
_NO_FUNCTIONS = frozenset(
    {"CASE", "EXISTS", "CAST", "TRY_CAST", "ROW", "ARRAY", "NOT", "IN", "ANY", "ALL", "DISTINCT"}
)
_OPENING, _CLOSING = frozenset("(["), frozenset(")]")


def column_names(sql: str, names: Sequence[str]) -> Sequence[str]:
    """What PostgreSQL calls the columns of a query. names: what DuckDB calls them."""
    if not any("(" in name for name in names):
        return names
    lexemes = significant(sql)
    depth = 0
    for index, lexeme in enumerate(lexemes):
        depth += (lexeme.text == "(") - (lexeme.text == ")")
        if lexeme.upper == "SELECT" and depth in (0, index):  # Or nothing but parentheses stands before it.
            items = list(select_items(lexemes, index + 1))
            if len(items) != len(names):  # There is a star among them.
                return names
            return [
                (_name(lexemes, *item) if "(" in name else "") or name
                for item, name in zip(items, names, strict=True)
            ]
    return names


def named(lexemes: list[Lexeme]) -> Iterator[tuple[int, str]]:
    """(offset, text): what is to be put in at the ends of items of select lists."""
    for index, lexeme in enumerate(lexemes):
        if lexeme.upper == "SELECT":
            for first, last in select_items(lexemes, index + 1):
                name = _name(lexemes, first, last)
                if name:
                    yield lexemes[last - 1].end, f" AS {quote_identifier(name)}"


def aliases(lexemes: list[Lexeme]) -> Iterator[Lexeme]:
    """Names that items of select lists are given, and that PostgreSQL would fold."""
    for index, lexeme in enumerate(lexemes):
        if lexeme.upper == "SELECT":
            for first, last in select_items(lexemes, index + 1):
                alias = lexemes[last - 1]
                is_alias = last - first > 2 and lexemes[last - 2].upper == "AS"
                if is_alias and alias.kind is Kind.WORD and not alias.text.islower():
                    yield alias


def select_items(lexemes: list[Lexeme], start: int) -> Iterator[tuple[int, int]]:
    """The spans of lexemes of the items of a select list."""
    while start < len(lexemes) and lexemes[start].upper in ("DISTINCT", "ALL"):
        start += 1
    depth = 0
    for index in range(start, len(lexemes)):
        text = lexemes[index].text
        if text in _OPENING:
            depth += 1
        elif text in _CLOSING:
            depth -= 1
        ends = depth < 0 or (depth == 0 and (text == ";" or lexemes[index].upper in _BEHIND))
        if ends or (depth == 0 and text == ","):
            yield start, index
            start = index + 1
        if ends:
            return
    yield start, len(lexemes)


def _name(lexemes: list[Lexeme], first: int, last: int) -> str:
    """The name of an item that is a call or a cast and nothing more; empty for every other."""
    if last - first == 1:
        return lexemes[first].text.lower() if lexemes[first].upper in _VALUES else ""
    if first >= last:
        return ""
    end = first
    while end + 2 < last and lexemes[end + 1].text == ".":
        end += 2
    known = lexemes[end]
    if end + 1 == last and known.upper == "XMIN":
        return "xmin"
    name = known.identifier if known.kind is Kind.QUOTED else known.text.lower()
    end += 1
    if known.kind in (Kind.STRING, Kind.NUMBER):
        name = ""
    elif known.kind not in (Kind.WORD, Kind.QUOTED) or end >= last:
        return ""
    elif lexemes[end].text == "(" and known.upper not in _NO_FUNCTIONS:
        end = behind_call(lexemes, end, last)
    while end + 1 < last and lexemes[end].text == "::":
        end += 3 if end + 3 < last and lexemes[end + 2].text == "." else 1
        name = name or lexemes[end].identifier.lower()
        end = _behind_type(lexemes, end + 1, last)
        if end + 1 < last and lexemes[end].text == "[" and lexemes[end + 1].text == "]":
            end += 2
    return name if end == last and lexemes[end - 1].kind is not Kind.STRING else ""


def _behind_type(lexemes: list[Lexeme], end: int, last: int) -> int:
    """The index behind a type whose first word ends at `end`, as in `numeric(10, 2)` and `time with time zone`."""
    while end < last:
        if lexemes[end].text == "(":
            closing = matching_parenthesis(lexemes, end)
            end = last + 1 if closing is None else closing + 1
        elif lexemes[end].upper in _MORE_OF_TYPES:
            end += _MORE_OF_TYPES[lexemes[end].upper]
        else:
            break
    return end


def behind_call(lexemes: list[Lexeme], opening: int, last: int) -> int:
    """The index behind the arguments of a call, and behind its FILTER and OVER."""
    closing = matching_parenthesis(lexemes, opening)
    end = last + 1 if closing is None else closing + 1
    while end + 1 < last and lexemes[end].upper in ("FILTER", "OVER") and lexemes[end + 1].text == "(":
        closing = matching_parenthesis(lexemes, end + 1)
        end = last + 1 if closing is None else closing + 1
    return end
