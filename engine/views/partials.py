"""Derives a count, sum or extreme that a view does not store from those that it does.

The result is SQL over one stored group. A sum is meaningful only where the count of the same value is positive.
"""

from __future__ import annotations

import re

from .core_builder import GROUPS, CoreBuilder
from .flattening import is_column
from .syntax import Node, literal, signature, unsupported_error

_WIDENED = re.compile(r"U?(?:TINY|SMALL|BIG)INT|U?INTEGER|DECIMAL\((?:[12]?\d),\d+\)")
"""Where CASE or `coalesce` casts one of these types to another, no value changes."""
_ROWS = f"{GROUPS}.n"


class Partials:
    """`Partials` serves one `function` of values of the type `kind`, whose partial aggregates have `total_type`."""

    def __init__(self, builder: CoreBuilder, function: str, kind: str, total_type: str) -> None:
        self._builder = builder
        self._select = builder.select
        self._parser = builder.select.parser
        self._function, self._kind, self._total_type = function, kind, total_type

    def of(self, value: Node) -> str:
        """Return the partial aggregate of a value. Raises NotSupportedError."""
        if (constant := self._builder.over_keys(value)) is not None:
            return self._of_copies(constant, _ROWS)
        if (kind := self._select.type_of(value)) != self._kind:
            if self._function != "count" and not all(map(_WIDENED.fullmatch, (kind, self._kind))):
                raise unsupported_error("a value that is cast")
            return Partials(self._builder, self._function, kind, self._total_type).of(value)
        if (stored := self._builder.stored_partial(self._function, value)) is not None:
            return f"CAST({stored} AS {self._total_type})"
        if self._function == "count" and self._is_never_null(value):
            return _ROWS
        if value["type"] == "OPERATOR_COALESCE" and len(value["children"]) == 2:
            first, default = value["children"]
            return self._with_default(first, self._count(first), default)
        if value["class"] == "CASE":
            return self._of_case(value)
        raise unsupported_error("a value that it does not store")

    def _of_case(self, case: Node) -> str:
        """Derive a CASE whose first condition is decided by the keys, or is that of a stored FILTER."""
        first, *others = case["case_checks"]
        condition, value = first["when_expr"], first["then_expr"]
        rest = case | {"case_checks": others} if others else case["else_expr"]
        if (decided := self._builder.over_keys(condition)) is not None:
            # On their own, the later branches might have another type.
            later = self._of_case(rest) if others else self.of(rest)
            return f"CASE WHEN {self._parser.sql(decided)} THEN {self.of(value)} ELSE {later} END"
        if others:
            raise unsupported_error("several conditions that it does not store")
        filtered, marked = (
            self._parser.case_when(condition, operand) for operand in (value, self._parser.expression("1"))
        )
        stored = (
            self._builder.stored_partial("count", operand)
            for operand in (marked, filtered)[: 1 + self._is_never_null(value)]
        )
        if (passing := next(filter(None, stored), None)) is None:
            raise unsupported_error("a condition that it does not store")
        if signature(filtered) != signature(case):
            return self._with_default(filtered, passing, rest)
        if self._function == "count" and self._is_never_null(value):
            return passing
        return self._of_copies(self._constant(value), passing)

    def _with_default(self, value: Node, count: str, default: Node) -> str:
        """Derive what is `value` for `count` rows of a group, and a constant for the others."""
        some, others = self.of(value), self._of_copies(self._constant(default), f"({_ROWS} - {count})")
        if self._function in ("min", "max"):
            return f"{'least' if self._function == 'min' else 'greatest'}({some}, {others})"
        return f"(coalesce({some}, 0) + coalesce({others}, 0))"

    def _of_copies(self, constant: Node, count: str) -> str:
        """Return the partial aggregate of so many copies of an expression of the keys."""
        value = self._parser.sql(constant)
        if self._function == "count":
            return f"CASE WHEN ({value}) IS NULL THEN 0 ELSE {count} END"
        total = f"CAST(CAST({value} AS {self._kind}) AS {self._total_type})"
        return f"CASE WHEN {count} > 0 THEN {total}{f' * {count}' * (self._function == 'sum')} END"

    def _constant(self, value: Node) -> Node:
        """Return a value as an expression of the keys. Raises NotSupportedError."""
        if (constant := self._builder.over_keys(value)) is None:
            raise unsupported_error("a value that it does not store")
        return constant

    def _count(self, value: Node) -> str:
        """Return the number of a group's rows in which a value is not NULL."""
        return Partials(self._builder, "count", self._kind, "BIGINT").of(value)

    def _is_never_null(self, value: Node) -> bool:
        """Return whether a value is a literal, or a column that cannot be NULL."""
        return (
            self._select.is_required(value)
            if is_column(value)
            else bool(literal(value, "INTEGER", "NUMERIC", "STRING"))
        )
