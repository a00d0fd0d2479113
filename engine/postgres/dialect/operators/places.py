"""Some translations depend on the text around an expression, such as its alias or whether it is a condition."""

from __future__ import annotations

from ....lazy import dataclass
from ....types import fold
from .parser import Expressions, Node

_BEFORE_CONDITIONS = frozenset(
    {"WHERE", "AND", "OR", "NOT", "WHEN", "ON", "HAVING", "CHECK", "IF", "COUNT_IF"}
)
_AFTER_CONDITIONS = frozenset({"AND", "OR", "IS", "THEN"})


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
    def is_condition(self) -> bool:
        """Return whether the expression stands where only a Boolean can."""
        return (
            self._word_before in _BEFORE_CONDITIONS
            or self.expressions.word(self.node.last) in _AFTER_CONDITIONS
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
