"""A relation's query is stored as clauses, so that a further step can extend the same SELECT.

The planner routes and splits a plain SELECT, but gathers for one that reads a subquery. So `filter("id = 7")` must give
`… WHERE id = 7`. A step is merged into the SELECT only if that is equivalent to reading from it. Otherwise the query
becomes a subquery. `relation.py` gets the columns from the database.
"""

from __future__ import annotations

import re
from dataclasses import replace
from itertools import pairwise

from ...lazy import dataclass
from ...parser.lexer import Kind, significant
from ...types import fold, quote_identifier
from . import snippets

_CLAUSES = ("SELECT", "FROM", "WHERE", "GROUP", "HAVING", "ORDER", "LIMIT")
_UNSUPPORTED_KEYWORDS = frozenset(
    {
        *("UNION", "EXCEPT", "INTERSECT", "DISTINCT", "QUALIFY", "WINDOW", "SAMPLE", "TABLESAMPLE"),
        *("OFFSET", "FETCH", "FOR", "INTO", "PIVOT", "UNPIVOT", "WITH"),
    }
)
_DIRECTION = re.compile(r"(?:ASC |DESC )?(?:NULLS (?:FIRST|LAST) )?")


@dataclass(frozen=True, slots=True)
class Query:
    """A `Query` holds the clauses of one SELECT.

    `source` is the FROM clause without its optional `alias`. `group` includes any HAVING clause. `written` is the
    original SQL, until a step changes the query.
    """

    source: str
    alias: str = ""
    items: str = "*"
    is_distinct: bool = False
    conditions: tuple[str, ...] = ()
    group: str = ""
    order: str = ""
    limit: int | None = None
    offset: int = 0
    written: str = ""

    @property
    def text(self) -> str:
        """Return the query as SQL."""
        if self.written:
            return self.written
        clauses = {
            "SELECT DISTINCT" if self.is_distinct else "SELECT": self.items,
            "FROM": self._from,
            "WHERE": " AND ".join(f"({condition})" for condition in self.conditions),
            "GROUP BY": self.group,
            "ORDER BY": self.order,
            "LIMIT": "" if self.limit is None else str(self.limit),
            "OFFSET": str(self.offset or ""),
        }
        return " ".join(f"{word} {clause}" for word, clause in clauses.items() if clause)

    @property
    def _from(self) -> str:
        """Return the body of the FROM clause: the source, with its alias if it has one."""
        return f"{self.source} AS {quote_identifier(self.alias)}" if self.alias else self.source

    @property
    def is_limited(self) -> bool:
        """Return whether the query has a LIMIT or OFFSET."""
        return self.limit is not None or self.offset > 0

    @property
    def keeps_rows(self) -> bool:
        """Return whether the query selects only `*` or plain columns, without GROUP BY or DISTINCT."""
        is_plain = self.items == "*" or snippets.bare_names(self.items) is not None
        return is_plain and not self.group and not self.is_distinct

    @property
    def is_whole_source(self) -> bool:
        """Return whether the query reads one table, function or subquery unchanged."""
        return bool(self.alias) and replace(self, written="") == Query(self.source, self.alias)

    def source_only(self) -> Query:
        """Return `SELECT *` from this query's FROM clause, without its other clauses."""
        return Query(self.source, self.alias)

    def nested(self, alias: str) -> Query:
        """Return a query that reads from this one under `alias`."""
        return Query(self.source if self.is_whole_source else f"({self.text})", alias)

    def as_table(self, alias: str) -> str:
        """Return the query as a FROM item named `alias`."""
        return self.nested(alias)._from

    def filtered(self, condition: str) -> Query:
        """Return the query with an additional WHERE condition."""
        return replace(self, conditions=(*self.conditions, condition), written="")

    def with_select_list(self, items: str, group: str = "") -> Query:
        """Return the query with a new select list and grouping."""
        return replace(self, items=items, group=group, written="")

    def ordered(self, order: str) -> Query:
        """Return the query with a new ORDER BY clause."""
        return replace(self, order=order, written="")

    def distinct(self) -> Query:
        """Return the query with DISTINCT."""
        return replace(self, is_distinct=True, written="")

    def cut(self, limit: int | None, offset: int) -> Query:
        """Return the query with a LIMIT and OFFSET applied on top of its existing ones."""
        if self.limit is not None:
            left = max(self.limit - offset, 0)
            limit = left if limit is None else min(limit, left)
        return replace(self, limit=limit, offset=self.offset + offset, written="")


def opaque(text: str, alias: str) -> Query:
    """Return a `Query` that runs SQL as written, and makes it a subquery named `alias` if clauses are added."""
    return Query(f"({text})", alias, written=text)


def read_query(text: str, alias: str) -> Query:
    """Split SQL into a `Query`. If it has unsupported clauses, wrap it as a subquery named `alias`."""
    clauses = _clauses(text)
    limit = clauses.get("LIMIT", "0")
    if "FROM" not in clauses or not (limit.isascii() and limit.isdigit()):
        return opaque(text, alias)
    if any(lexeme.kind is Kind.PARAMETER for lexeme in significant(clauses.get("ORDER", ""))):
        return opaque(text, alias)  # Replacing the ORDER BY would leave a value without its parameter.
    group = clauses.get("GROUP", "")
    if "HAVING" in clauses:
        if not group:
            return opaque(text, alias)
        group += f" HAVING {clauses['HAVING']}"
    return Query(
        clauses["FROM"],
        items=clauses.get("SELECT", "*"),
        conditions=(clauses["WHERE"],) if "WHERE" in clauses else (),
        group=group,
        order=clauses.get("ORDER", ""),
        limit=int(limit) if "LIMIT" in clauses else None,
        written=text,
    )


def _clauses(text: str) -> dict[str, str]:
    """Split a simple SELECT into the text of each clause, by keyword. Return {} if it has UNION, WITH or such."""
    lexemes = significant(text)
    starts: list[int] = []
    for index, lexeme in snippets.outermost(lexemes):
        before = lexemes[index - 1].upper or lexemes[index - 1].text if index else ""
        if before in ("AS", ".", "WITHIN"):
            continue
        if lexeme.upper in _UNSUPPORTED_KEYWORDS:
            return {}
        if lexeme.upper in _CLAUSES:
            starts.append(index)
    found = {}
    for start, end in pairwise([*starts, len(lexemes)]):
        word = lexemes[start].upper
        first = start + (2 if word in ("GROUP", "ORDER") else 1)
        if first >= end or word in found:
            return {}
        found[word] = text[lexemes[first].start : lexemes[end - 1].end]
    return found if starts[:1] == [0] else {}


def by_position(order: str, columns: list[str]) -> str | None:
    """Replace the result column names in an ORDER BY with positions. Return None if it sorts by anything else."""
    names, terms = [fold(column) for column in columns], []
    for term in snippets.split_list(order):
        first, *others = significant(term)
        direction = "".join(f"{lexeme.upper or '?'} " for lexeme in others)
        name = fold(first.identifier)
        is_name = first.kind is Kind.QUOTED or (first.kind is Kind.WORD and first.upper != "ALL")
        if not is_name or names.count(name) != 1 or not _DIRECTION.fullmatch(direction):
            return None
        terms.append(f"{names.index(name) + 1} {direction}".rstrip())
    return ", ".join(terms)


def orders_by_position(order: str) -> bool:
    """Return whether an ORDER BY may depend on the set or positions of the result columns."""
    firsts = (
        next(lexeme for lexeme in significant(term) if lexeme.text != "(")
        for term in snippets.split_list(order)
    )
    is_by_number = any(first.kind is Kind.NUMBER or first.upper == "ALL" for first in firsts)
    return is_by_number or snippets.depends_on_column_set(order)
