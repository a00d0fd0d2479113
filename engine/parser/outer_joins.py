"""The outer joins of a text are found by its lexemes, for the workarounds of two bugs in DuckDB 2.0.

A *chain* is an item of a FROM clause: a relation and all that is joined to it. `adapter/join_barriers.py` extends the
chains that have an outer join, and `executor/queries/asof_joins.py` rejects some ASOF joins.
"""

from __future__ import annotations

from dataclasses import replace
from itertools import count, pairwise

from ..lazy import dataclass, regex
from .brackets import NESTING
from .edits import text_at, with_parameters_replaced
from .lexer import Lexeme, significant
from .mentions import references_in

_OUTER_JOIN = regex(r"(?:left|right|full|outer)\W*(?:join|/\*|--)|type\s+(?:left|right|full|outer)")
_SIDES = frozenset({"LEFT", "RIGHT", "FULL", "OUTER"})
_WITHOUT_CONDITION = frozenset({"CROSS", "NATURAL", "POSITIONAL"})
_JOIN_TYPES = _SIDES | _WITHOUT_CONDITION | {"INNER", "SEMI", "ANTI", "ASOF"}
_CLAUSES = frozenset(
    {
        *("SELECT", "FROM", "WHERE", "GROUP", "HAVING", "WINDOW", "QUALIFY", "ORDER", "LIMIT", "OFFSET"),
        *("FETCH", "FOR", "UNION", "EXCEPT", "INTERSECT", "RETURNING", ";"),
    }
)
_IN_EXPRESSIONS = frozenset({("DISTINCT", "FROM"), ("WITHIN", "GROUP")})


@dataclass(frozen=True, slots=True)
class OuterJoins:
    """These are the chains of a text that have a LEFT, RIGHT or FULL join."""

    ends: list[int]
    """The chains end at these offsets."""
    items: dict[int, str]
    """These select list items, by their end offsets, have such a chain in a subquery, and do not end in `AS name`."""


def may_have_outer_join(sql: str) -> bool:
    """Return False if a text certainly has no outer join, without tokenizing it."""
    folded = sql.lower()
    return "join" in folded and _OUTER_JOIN.search(folded) is not None


def find_outer_joins(sql: str) -> OuterJoins:
    """Locate the outer joins of a text. Malformed text never raises."""
    return _Finder(sql).find()


def find_right_asof_join(sql: str) -> Lexeme | None:
    """Return the word RIGHT or FULL of a text's first such ASOF join, or None."""
    if "asof" not in sql.lower():
        return None
    lexemes = significant(sql)
    for at, (_, side) in enumerate(pairwise(lexemes)):
        if side.upper in ("RIGHT", "FULL") and _keyword(lexemes, at) == "ASOF":
            return side
    for query in queries_in_strings(sql):
        if (inner := find_right_asof_join(query.value)) is not None:
            return replace(inner, start=query.start)
    return None


def queries_in_strings(sql: str) -> list[Lexeme]:
    """Return the string literals that a text passes to `query()`."""
    return references_in(sql).queries if "query" in sql.lower() else []


def _keyword(lexemes: list[Lexeme], at: int) -> str:
    """Return a word in uppercase, another lexeme's text, or "" for a word that its position makes a name."""
    word, before = lexemes[at].upper, text_at(lexemes, at - 1).upper()
    if not word:
        return lexemes[at].text
    return "" if before == "." or (before == "AS" and word not in ("SELECT", "FROM")) else word


@dataclass(slots=True)
class _Level:
    """This is the state of the search within one pair of brackets."""

    is_query: bool = False
    has_outer_join: bool = False
    missing_conditions: int = 0
    ends_in_condition: bool = False
    item_start: int | None = None
    """The current item of a select list starts at this index. In other clauses it is None."""


class _Finder:
    """A `_Finder` reads each lexeme once, because the SQL of a plan repeats its joins for every shard."""

    def __init__(self, sql: str) -> None:
        self._sql = sql
        self._lexemes = significant(sql)
        self._found = OuterJoins([], {})

    def find(self) -> OuterJoins:
        """Search the whole text."""
        levels = [_Level()]
        for at in range(len(self._lexemes)):
            word = _keyword(self._lexemes, at)
            if word not in NESTING:
                self._read(levels[-1], word, at)
            elif NESTING[word] > 0:
                levels.append(_Level())
            elif len(levels) > 1:
                inner = levels.pop()
                if inner.is_query:
                    self._end_item(inner, at)
                else:  # A join in parentheses is part of the chain around it.
                    levels[-1].has_outer_join |= inner.has_outer_join
        self._end_item(levels[-1], len(self._lexemes))
        return self._found

    def _read(self, level: _Level, word: str, at: int) -> None:
        """Update a level for a lexeme that is not a bracket."""
        if word == "JOIN":
            types = self._join_types(at)
            level.has_outer_join |= not types.isdisjoint(_SIDES)
            level.missing_conditions += types.isdisjoint(_WITHOUT_CONDITION)
            level.ends_in_condition = False
        elif word in ("ON", "USING") and level.missing_conditions:
            level.missing_conditions -= 1
            level.ends_in_condition = not level.missing_conditions
        elif word in ("ON", "USING") or (word in ("PIVOT", "UNPIVOT") and level.ends_in_condition):
            self._end_chain(level, at)
        elif word == ",":
            self._end_item(level, at)
            level.item_start = None if level.item_start is None else at + 1
        elif self._starts_clause(word, at):
            self._end_item(level, at)
            level.is_query = True
            level.item_start = at + 1 if word in ("SELECT", "RETURNING") else None

    def _starts_clause(self, word: str, at: int) -> bool:
        """Return whether a keyword starts a clause, and so ends the one before it."""
        if word == "WITH":
            return self._word(at + 1) in ("NO", "DATA")
        return word in _CLAUSES and (self._word(at - 1), word) not in _IN_EXPRESSIONS

    def _join_types(self, at: int) -> set[str]:
        """Return the words that qualify a JOIN: those before it, or the one in `JOIN BY (TYPE …)`."""
        if (self._word(at + 1), self._word(at + 3)) == ("BY", "TYPE"):
            return {self._word(at + 4)}
        types = set()
        while (at := at - 1) >= 0 and (word := _keyword(self._lexemes, at)) in _JOIN_TYPES:
            types.add(word)
        return types

    def _end_chain(self, level: _Level, end: int) -> None:
        """Record the chain that ends before an index, if it is complete and has an outer join."""
        if level.has_outer_join and not level.missing_conditions:
            self._found.ends.append(self._lexemes[end - 1].end)
        level.has_outer_join, level.missing_conditions = False, 0

    def _end_item(self, level: _Level, end: int) -> None:
        """Record the chain or the select list item that ends before an index."""
        self._end_chain(level, end)
        if (start := level.item_start) is None or start == end or self._word(end - 2) == "AS":
            return
        first, last = self._lexemes[start], self._lexemes[end - 1]
        if self._found.ends and self._found.ends[-1] > first.start:
            numbers = count(1 + sum(lexeme.text == "?" for lexeme in self._lexemes[:start]))
            self._found.items[last.end] = with_parameters_replaced(
                self._sql[first.start : last.end], lambda name: None if name else f"${next(numbers)}"
            )

    def _word(self, at: int) -> str:
        """Return the text at an index in uppercase, or "" beyond the ends."""
        return text_at(self._lexemes, at).upper()
