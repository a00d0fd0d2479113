"""A comparison is a condition that compares one column with constants.

Constants are literals or parameters, so a `Comparison` can be reevaluated for new values without parsing. It follows
SQL semantics, including NULL, and reports uncertain cases as unknown. `conditions.py` selects the relevant conditions,
and `sharding` maps them to shards.
"""

from __future__ import annotations

from collections.abc import Sequence
from decimal import Decimal
from enum import StrEnum
from typing import Any

from sqlglot import exp

from ..lazy import dataclass
from ..parser.fingerprint import literal_value
from ..sharding import UNDECIDED, Interval, OneOf, Predicate, coerce
from ..types import Parameters, fold


@dataclass(frozen=True, slots=True)
class Constant:
    """A `Constant` is a `literal` value, or a `parameter` identified by name or 1-based number.

    `slot` is the literal's index in the statement's fingerprint, if known. `as_type` is its explicit cast, if any.
    """

    literal: Any = None
    parameter: int | str | None = None
    slot: int | None = None
    negated: bool = False
    as_type: str | None = None

    def value(self, parameters: Parameters, literals: Sequence[str] | None) -> Any:
        """Evaluate the constant, with its sign and cast, for one execution's parameters and literals.

        Return UNDECIDED if the value is missing or cannot be determined.
        """
        if self.parameter is not None:
            value = _parameter(parameters, self.parameter)
        elif literals is not None and self.slot is not None:
            value = literal_value(literals[self.slot])
        else:
            value = self.literal
        if self.negated:
            if isinstance(value, bool) or not isinstance(value, (int, float, Decimal)):
                return UNDECIDED
            # Unary minus would round a Decimal to 28 digits.
            value = value.copy_negate() if isinstance(value, Decimal) and value else -value
        if self.as_type is None or value is UNDECIDED:
            return value
        return coerce(value, _TYPE_ALIASES[self.as_type] if self.as_type in ("INT", "TEXT") else self.as_type)


def _parameter(parameters: Parameters, which: int | str) -> Any:
    """Return a parameter's value by name or 1-based number, or UNDECIDED if none was supplied."""
    if parameters is None:
        return UNDECIDED
    if isinstance(parameters, Sequence):
        return parameters[which - 1] if isinstance(which, int) and which <= len(parameters) else UNDECIDED
    return parameters.get(str(which), UNDECIDED)


_TYPE_ALIASES = {"INT": "INTEGER", "TEXT": "VARCHAR", "LONG": "BIGINT", "REAL": "FLOAT"}


def is_comparable(as_type: str | None, key_type: str) -> bool:
    """Return whether a constant of `as_type` compares with the key without a cast that could affect equality."""
    if as_type is None or _TYPE_ALIASES.get(as_type, as_type) == key_type:
        return True
    return as_type == "DATE" and key_type == "TIMESTAMP"


class Operator(StrEnum):
    """These are the supported comparison operators."""

    IN = "in"
    BETWEEN = "between"
    LESS = "<"
    LESS_EQUAL = "<="
    GREATER = ">"
    GREATER_EQUAL = ">="
    IS_NULL = "is null"
    IS_NOT_DISTINCT = "is not distinct from"


@dataclass(frozen=True, slots=True)
class Comparison:
    """A `Comparison` is one condition `column operator constants`. `text` is its SQL, for EXPLAIN."""

    column: str
    operator: Operator
    constants: tuple[Constant, ...]
    text: str

    def predicate(
        self, key_type: str, parameters: Parameters, literals: Sequence[str] | None
    ) -> Predicate | None:
        """Return the set or interval of `key_type` values that satisfy the comparison, or None if that is uncertain."""
        if self.operator is Operator.IS_NULL:
            return OneOf((None,))
        values = []
        for constant in self.constants:
            if not is_comparable(constant.as_type, key_type):
                return None
            value = constant.value(parameters, literals)
            value = value if value is UNDECIDED else coerce(value, key_type)
            if value is UNDECIDED:
                return None
            values.append(value)
        if self.operator is Operator.IS_NOT_DISTINCT:
            return OneOf(tuple(values))
        if self.operator is Operator.IN:
            # `k = NULL` is never true.
            return OneOf(tuple(value for value in values if value is not None))
        if any(value is None for value in values):
            return OneOf(())
        return {
            Operator.BETWEEN: lambda: Interval(values[0], values[1]),
            Operator.LESS: lambda: Interval(None, values[0], upper_inclusive=False),
            Operator.LESS_EQUAL: lambda: Interval(None, values[0]),
            Operator.GREATER: lambda: Interval(values[0], None, lower_inclusive=False),
            Operator.GREATER_EQUAL: lambda: Interval(values[0], None),
        }[self.operator]()


_ORDER: dict[type[exp.Expr], Operator] = {
    exp.LT: Operator.LESS,
    exp.LTE: Operator.LESS_EQUAL,
    exp.GT: Operator.GREATER,
    exp.GTE: Operator.GREATER_EQUAL,
}
_MIRRORED = {
    Operator.LESS: Operator.GREATER,
    Operator.LESS_EQUAL: Operator.GREATER_EQUAL,
    Operator.GREATER: Operator.LESS,
    Operator.GREATER_EQUAL: Operator.LESS_EQUAL,
}


def constant_of(node: exp.Expr | None) -> Constant | None:
    """Convert a literal or parameter node, with any minus sign or cast, to a `Constant`. Other nodes give None."""
    if node is None:
        return None
    node = node.unnest()
    if isinstance(node, exp.Literal):
        if node.is_string:
            return Constant(node.this)
        return Constant(literal_value(str(node.this)))
    if isinstance(node, exp.Neg):
        inner = constant_of(node.this)
        if inner is None or inner.negated or inner.as_type is not None or isinstance(inner.literal, str):
            return None
        return Constant(inner.literal, inner.parameter, negated=True)
    if isinstance(node, exp.Boolean):
        return Constant(bool(node.this))
    if isinstance(node, exp.Null):
        return Constant(None)
    if isinstance(node, exp.Placeholder) and node.this is not None:
        name = str(node.this)
        return Constant(parameter=int(name) if name.isascii() and name.isdigit() else name)
    if isinstance(node, exp.Cast) and not isinstance(node, exp.TryCast):
        inner, kind = constant_of(node.this), node.to.sql(dialect="duckdb")
        # Against a numeric column, '1010'::BIT means 10 and not the digits in the string.
        if inner is None or inner.as_type is not None or kind == "BIT":
            return None
        return Constant(inner.literal, inner.parameter, negated=inner.negated, as_type=kind)
    return None


def comparison_of(condition: exp.Expr) -> tuple[exp.Column, Comparison] | None:
    """Parse a condition such as `k = 1`, `k IN (…)` or `k < $1` into its column and `Comparison` with constants.

    Return None for any other form.
    """
    if isinstance(condition, (exp.EQ, exp.NullSafeEQ, exp.LT, exp.LTE, exp.GT, exp.GTE)):
        column, other, mirrored = condition.left.unnest(), condition.right, False
        if not isinstance(column, exp.Column):
            column, other, mirrored = condition.right.unnest(), condition.left, True
        constant = constant_of(other)
        if not isinstance(column, exp.Column) or constant is None:
            return None
        operator = _ORDER.get(type(condition))
        if operator is None:
            operator = Operator.IN if isinstance(condition, exp.EQ) else Operator.IS_NOT_DISTINCT
        elif mirrored:
            operator = _MIRRORED[operator]
        return _comparison(column, operator, (constant,), condition)
    if isinstance(condition, exp.In) and isinstance(condition.this, exp.Column):
        found = _constants(condition.expressions)
        if found and not condition.args.get("query") and not condition.args.get("unnest"):
            return _comparison(condition.this, Operator.IN, found, condition)
    if isinstance(condition, exp.Between) and isinstance(condition.this, exp.Column):
        found = _constants([condition.args.get("low"), condition.args.get("high")])
        if found and not condition.args.get("symmetric"):
            return _comparison(condition.this, Operator.BETWEEN, found, condition)
    is_null = isinstance(condition, exp.Is) and isinstance(condition.expression, exp.Null)
    if is_null and isinstance(condition.this, exp.Column):
        return _comparison(condition.this, Operator.IS_NULL, (), condition)
    if isinstance(condition, exp.Or):
        return _or_to_in_list(condition)
    return None


def _comparison(
    column: exp.Column, operator: Operator, constants: tuple[Constant, ...], condition: exp.Expr
) -> tuple[exp.Column, Comparison]:
    """Return a column with the `Comparison` of it to constants, keeping the condition's SQL for EXPLAIN."""
    return column, Comparison(column.name, operator, constants, condition.sql(dialect="duckdb"))


def _constants(nodes: Sequence[exp.Expr | None]) -> tuple[Constant, ...] | None:
    """Convert expressions to `Constant`s, or return None if any is not a literal or parameter."""
    found = [constant for node in nodes if (constant := constant_of(node)) is not None]
    return tuple(found) if len(found) == len(nodes) else None


def _or_to_in_list(condition: exp.Or) -> tuple[exp.Column, Comparison] | None:
    """Convert `k = 1 OR k = 2 OR k IN (3, 4)` to `k IN (1, 2, 3, 4)`, or return None."""
    parts = [comparison_of(part) for part in condition.flatten()]
    constants: list[Constant] = []
    columns: list[exp.Column] = []
    for part in parts:
        if part is None or part[1].operator is not Operator.IN:
            return None
        columns.append(part[0])
        constants += part[1].constants
    if len({fold(column.sql(dialect="duckdb")) for column in columns}) != 1:
        return None
    return _comparison(columns[0], Operator.IN, tuple(constants), condition)
