"""The relations from which a statement reads rows are found without binding it.

The answer is an estimate for admission control. Privileges and locks must not rely on it.
"""

from __future__ import annotations

from ..types import fold
from .equalities import Equalities, equalities
from .lexer import Kind
from .names import name_at
from .reader import Reader

_STARTS_QUERY = frozenset(
    {"SELECT", "FROM", "WITH", "VALUES", "TABLE", "UPDATE", "DELETE", "INSERT", "PIVOT", "UNPIVOT"}
)
_BEFORE_SOURCE = frozenset({"UPDATE", "TABLE", "COPY", "PIVOT", "UNPIVOT", "SUMMARIZE"})
_ENDS_WHERE = (
    "GROUP",
    "HAVING",
    "WINDOW",
    "QUALIFY",
    "ORDER",
    "LIMIT",
    "OFFSET",
    "FETCH",
    "FOR",
    "RETURNING",
)
_ENDS_FROM = frozenset({"WHERE", "WITH", "SELECT", "VALUES", "SET", *_ENDS_WHERE})


def row_sources(reader: Reader) -> list[tuple[str, ...]]:
    """Return the lower-case names of the tables, views, CTEs, table functions and files that a statement reads."""
    found: list[tuple[str, ...]] = []
    in_query, in_from, is_expected = {0: True}, {0: False}, False
    for at in range(reader.end):
        word, depth = reader.word(at) or reader.symbol(at), reader.depths[at]
        if word in ("(", "[", "{", "CASE"):
            in_query[depth + 1] = reader.word(at + 1) in _STARTS_QUERY
            in_from[depth + 1] = is_expected
        elif word == "FROM":  # It also occurs in `extract(… FROM …)` and `IS DISTINCT FROM`.
            is_expected = in_query.get(depth, False) and reader.word(at - 1) != "DISTINCT"
            in_from[depth] = is_expected or in_from.get(depth, False)
        elif word in _ENDS_FROM:
            is_expected = in_from[depth] = False
        elif _precedes_source(reader, at) or (word == "," and in_from.get(depth)):
            is_expected = True
        elif is_expected and word not in ("LATERAL", "ONLY"):
            is_expected = False
            if reader.lexemes[at].kind is Kind.STRING:
                found.append((fold(reader.lexemes[at].text),))
            elif (name := name_at(reader.lexemes, at)) is not None:
                found.append(tuple(map(fold, name[0])))
    return found


def _precedes_source(reader: Reader, at: int) -> bool:
    """Return whether a relation to read follows a keyword, such as JOIN, USING or a leading UPDATE."""
    word = reader.word(at)
    if word in _BEFORE_SOURCE:
        return at == 0 or reader.symbol(at - 1) in ("(", ")") or reader.word(at - 1) in ("AS", "ANALYZE")
    return word == "JOIN" or (word == "USING" and reader.symbol(at + 1) != "(")


def outer_equalities(reader: Reader) -> Equalities:
    """Map each column that the outermost WHERE restricts with `=` or IN to the SQL of its values, in any relation."""
    if (where := reader.find(0, "WHERE")) is None:
        return {}
    end = reader.find(where, *_ENDS_WHERE) or reader.end
    qualifiers = {
        fold(reader.lexemes[at - 1].identifier) for at in range(where, end) if reader.symbol(at) == "."
    }
    return equalities(reader, where + 1, end, {"", *qualifiers})
