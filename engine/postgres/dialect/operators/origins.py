"""Two of DuckDB's types each stand for two of PostgreSQL's, which only the origin of a value tells apart.

- A DOUBLE is a float if a float went into it, and otherwise a `numeric`, such as a quotient or a power.
- A sum of BIGINT is a `numeric` if a `bigint` went into it. Lengths and series are `integer` in PostgreSQL.

The evidence is lexical: the columns, casts and functions that an expression names, also through column aliases.
"""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Iterator, Mapping
from functools import cached_property

from ....parser.lexer import Kind
from ....types import fold
from .operand_types import Names
from .parser import Expressions, Node

_FLOAT_WORDS = frozenset(
    {
        "float",
        "float4",
        "float8",
        "real",
        "double",
        "random",
        "pi",
        "date_part",
        "percentile_cont",
        "corr",
        "epoch",
    }
)
_BIGINT_WORDS = frozenset({"bigint", "int8", "count", "sum", "row_number", "rank", "dense_rank", "nextval"})


class Origins:
    """This class traces the expressions of one statement. `types` has the known types of its parameters."""

    def __init__(self, expressions: Expressions, names: Names, types: Mapping[str, str]) -> None:
        self._expressions, self._names, self._types = expressions, names, types

    def is_float(self, node: Node) -> bool:
        """Return whether a DOUBLE may be a float in PostgreSQL. One from a view counts as such."""
        words = _FLOAT_WORDS | self._names.columns_of_types("DOUBLE", "FLOAT")
        inside = self._expressions.lexemes[node.first : node.last]
        if {"DOUBLE", "FLOAT"} & {*self._types.values()} and any(
            one.kind is Kind.PARAMETER for one in inside
        ):
            return True
        return self._names_any(node, words, in_doubt=self._names.has_hidden_columns)

    def is_bigint(self, node: Node) -> bool:
        """Return whether a BIGINT is a `bigint` in PostgreSQL."""
        words = _BIGINT_WORDS | self._names.columns_of_types("BIGINT")
        return self._names_any(node, words, in_doubt=self._names.has_views)

    def summed(self, node: Node) -> Iterator[Node]:
        """Yield the argument of each `sum` that goes into an expression."""
        return (part.operands[0] for part in self._parts(node) if part.operator == "sum()" and part.operands)

    def _names_any(self, node: Node, words: frozenset[str], *, in_doubt: bool) -> bool:
        """Return whether an expression names one of these words.

        For a column of unknown origin, the whole statement counts, and `in_doubt`.
        """
        parts = list(self._parts(node))
        columns = {
            self._words[part.last - 1]
            for part in parts
            if part.operator == "NAME" and part.clause not in ("FROM", "JOIN")
        }
        if not columns <= self._definitions.keys() | self._names.columns_of_types(""):
            return in_doubt or not words.isdisjoint(self._words)
        return any(not words.isdisjoint(self._words[part.first : part.last]) for part in parts)

    def _parts(self, node: Node) -> Iterator[Node]:
        """Yield an expression, its subexpressions, and those of the select items that define its columns."""
        waiting, seen = [node], {node}
        while waiting:
            yield (part := waiting.pop())
            defining = (
                self._definitions.get(self._words[part.last - 1], []) if part.operator == "NAME" else []
            )
            waiting += (new := [inner for inner in (*part.children, *defining) if inner not in seen])
            seen.update(new)

    @cached_property
    def _words(self) -> list[str]:
        """Return the statement's lexemes as folded names."""
        return [fold(lexeme.identifier) for lexeme in self._expressions.lexemes]

    @cached_property
    def _definitions(self) -> dict[str, list[Node]]:
        """Map each column alias to the select items that have it. An unaliased call is named after its function."""
        found = defaultdict(list)
        for node in self._expressions.nodes:
            if node.clause == "SELECT":
                name = fold(self._expressions.alias(node.last)) or node.operator.removesuffix("()")
                found[name].append(node)
        return found
