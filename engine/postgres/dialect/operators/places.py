"""Some translations depend on the text around an expression, such as its alias or its clause."""

from __future__ import annotations

from ....lazy import dataclass
from ....planner.mergeable import AGGREGATES
from ....types import fold
from .parser import Expressions, Node

_CONDITIONAL = frozenset({"CASE", "coalesce()", "if()", "ifnull()", ""})
_AFTER_CONDITIONS = frozenset({"AND", "OR", "IS"})


@dataclass(frozen=True, slots=True)
class Place:
    """A `Place` is where an expression stands in its statement."""

    expressions: Expressions
    node: Node

    @property
    def position(self) -> int:
        """Return the expression's 1-based position."""
        return self.expressions.span(self.node)[0] + 1

    @property
    def alias(self) -> str:
        """Return the name that follows a FROM item, or ""."""
        return self.expressions.alias(self.node.last + 2 * self.has_ordinality)

    @property
    def has_ordinality(self) -> bool:
        """Return whether WITH ORDINALITY follows a FROM item."""
        return self.expressions.word(self.node.last + 1) == "ORDINALITY"

    @property
    def allows_set(self) -> bool:
        """Return whether PostgreSQL would take a function that returns a set of arrays here."""
        expressions, node = self.expressions, self.node
        around = [
            outer
            for outer in expressions.nodes
            if outer.first <= node.first
            and node.last <= outer.last
            and expressions.blocks[outer.first] == expressions.blocks[node.first]
        ]
        is_condition = (
            self._word_before in ("NOT", "AND", "OR") or expressions.word(node.last) in _AFTER_CONDITIONS
        )
        return (
            not is_condition
            and any(outer.clause in ("SELECT", "FROM", "JOIN") for outer in around)
            and not any(
                outer.operator in _CONDITIONAL or outer.operator[:-2] in AGGREGATES for outer in around
            )
        )

    @property
    def is_negated(self) -> bool:
        """Return whether NOT precedes the expression."""
        return self._word_before == "NOT"

    @property
    def has_negated_operator(self) -> bool:
        """Return whether NOT follows the first operand, as in `a NOT LIKE b`."""
        return self.expressions.word(self.node.operands[0].last) == "NOT"

    @property
    def is_for_all(self) -> bool:
        """Return whether a comparison with an array has ALL rather than ANY."""
        return self.expressions.word(self.node.operands[-1].first - 2) == "ALL"

    @property
    def may_be_grouping_key(self) -> bool:
        """Return whether GROUP BY may list the expression, so that it has to keep its form inside a larger one."""
        words = self.expressions.words
        return "GROUP" in words and {"SUM", "AVG", "COUNT", "MIN", "MAX"}.isdisjoint(
            words[self.node.first : self.node.last]
        )

    def is_mentioned(self, name: str) -> bool:
        """Return whether the statement may use a name as that of a column."""
        lexemes, word = self.expressions.lexemes, self.expressions.word
        return any(
            fold(lexeme.identifier) == fold(name)
            and word(at + 1) != "."
            and not 0 <= at - self.node.last <= 1
            for at, lexeme in enumerate(lexemes)
        )

    @property
    def _word_before(self) -> str:
        """Return the last word before the expression that is no opening parenthesis."""
        return next((word for word in reversed(self.expressions.words[: self.node.first]) if word != "("), "")
