"""Compiles a small subset of SQL expressions to Python functions, for the fast path.

A function returns DuckDB's result or raises UnsupportedError, for example on overflow. It evaluates all operands, so
that it does not miss an error that DuckDB finds by constant folding.
"""

from __future__ import annotations

import operator
import re
from collections.abc import Callable, Mapping, Sequence
from datetime import datetime
from decimal import Decimal
from functools import partial
from typing import Any

from sqlglot import exp

from ...lazy import dataclass
from ...parser.fingerprint import literal_value
from ...storage.failures import UnsupportedError
from ...storage.row_writes import type_name
from ...types import Row, fold
from .syntax import CALL_PREFIX, Verbatim
from .values import EXACT, SIGNED, UTC, cast_to, checked, decimal_size

Arguments = Sequence[Any]
"""The arguments are a statement's parameters, then the values of its literals, and finally its time."""
IS_UTC = -2
"""The argument of a write at this position, before the time, says whether the session's time zone is UTC."""
Evaluate = Callable[[Arguments, Row], Any]

_COMPARISONS = {
    exp.EQ: operator.eq,
    exp.NEQ: operator.ne,
    exp.LT: operator.lt,
    exp.LTE: operator.le,
    exp.GT: operator.gt,
    exp.GTE: operator.ge,
}
_ARITHMETIC = {exp.Add: operator.add, exp.Sub: operator.sub, exp.Mul: operator.mul}
_DECIMAL_ARITHMETIC = {exp.Add: EXACT.add, exp.Sub: EXACT.subtract}
_NARROW_WIDTH, _SMALL_SCALE = 18, 12
"""Decimals within these bounds have a common type of at most 38 digits, also after additions have widened them."""


@dataclass(frozen=True, slots=True)
class Term:
    """A `Term` is a compiled expression.

    `type` is None for a literal or parameter, which takes the type of its context and is the argument at `slot`.
    `is_constant` means that the term is an argument, or a function of a single argument.
    """

    evaluate: Evaluate
    type: str | None = None
    slot: int | None = None
    is_constant: bool = False


NULL = Term(lambda _arguments, _row: None)


class Compiler:
    """A `Compiler` compiles the expressions of one statement or table.

    `columns` maps a folded (qualifier, name) to its position in the row and its type. `slots` maps each literal's
    marker to its position among the arguments, and is None if literals are constants. `written` maps markers to the
    original literals.
    """

    def __init__(
        self,
        columns: Mapping[tuple[str, str], tuple[int, str]],
        slots: Mapping[str, int] | None = None,
        written: Mapping[str, str] | None = None,
    ) -> None:
        self.columns = columns
        self.is_zoned = False
        """This is true if a result is correct only in UTC."""
        self.used: set[int] = set()
        """These slots are read at run time, and so may have any value."""
        self.is_lazy = False
        """This is true if an operand may go unevaluated, as in a branch of CASE."""
        self.constants: list[Evaluate] = []
        """These argument conversions in lazy code always run, since DuckDB may reject even an unused argument."""
        self._slots = slots
        self._written = written or {}

    def value(self, node: exp.Expr, kind: str) -> Evaluate:
        """Compile an SQL expression into a Python function whose result is cast to `kind`. Raises UnsupportedError."""
        return self._cast(self._term(node), kind).evaluate

    def condition(self, node: exp.Expr) -> Evaluate:
        """Compile a Boolean expression. Raises UnsupportedError."""
        return self._boolean(node).evaluate

    def operand(self, node: exp.Expr, kind: str) -> Evaluate:
        """Compile an expression that is compared with a column of type `kind`. Raises UnsupportedError."""
        term = self._term(node)
        _common_type([term, Term(NULL.evaluate, kind)])
        return self._cast(term, kind).evaluate

    def column(self, node: exp.Expr) -> tuple[int, str]:
        """Return the position and type of a column. Raises UnsupportedError."""
        is_name = isinstance(node, exp.Identifier | exp.Column) and not node.text("db") and not node.is_star
        found = self.columns.get((fold(node.text("table")), fold(node.name))) if is_name else None
        if found is None:
            raise self._unsupported(node)
        return found

    def written(self, node: exp.Expr) -> str:
        """Return the SQL of an expression with its original literals."""
        sql = re.sub(f"(?i){CALL_PREFIX}", "", node.sql(dialect=Verbatim))
        for marker, literal in reversed(list(self._written.items())):
            sql = sql.replace(marker, literal)
        return sql

    def _unsupported(self, node: exp.Expr) -> UnsupportedError:
        """Return the UnsupportedError which says that only DuckDB can evaluate this expression."""
        return UnsupportedError(f"only DuckDB can evaluate {self.written(node)}")

    def _term(self, node: exp.Expr) -> Term:
        """Compile any expression with the handler for its node type, or raise UnsupportedError."""
        compile_node = _NODES.get(type(node))
        extra = {name for name, value in node.args.items() if value} - _PLAIN_PARTS
        if compile_node is None or extra:
            raise self._unsupported(node)
        return compile_node(self, node)

    def _column(self, node: exp.Expr) -> Term:
        """Compile a column reference into a term that reads its position in the row."""
        at, kind = self.column(node)
        return Term(lambda _, row: row[at], kind)

    def _literal(self, node: exp.Expr) -> Term:
        """Compile a literal into a read of its argument slot, or into a constant if there are no slots."""
        if self._slots is None:
            return _constant(node.name if node.is_string else literal_value(node.name))
        if node.name not in self._slots:
            raise self._unsupported(node)
        self.used.add(at := self._slots[node.name])
        return _argument(at)

    def _parameter(self, node: exp.Expr) -> Term:
        """Compile `$n` into a read of that argument. Raises UnsupportedError for a named parameter."""
        if not node.name.isdigit():
            raise UnsupportedError("it has named parameters")
        return _argument(int(node.name) - 1)

    def _now(self, node: exp.Expr) -> Term:
        """Compile `now()` or CURRENT_TIMESTAMP into the statement's time. Other calls raise UnsupportedError."""
        if fold(str(node.this or "now")) != "now" or node.expressions:
            raise self._unsupported(node)
        return Term(lambda arguments, _: datetime.fromtimestamp(arguments[-1], UTC), "TIMESTAMPTZ")

    def _cast(self, term: Term, kind: str) -> Term:
        """Return a term cast to the type `kind`. Raises UnsupportedError if only DuckDB can do that cast."""
        if term.type == kind:
            return term
        if (term.type, kind) == ("TIMESTAMPTZ", "TIMESTAMP"):
            self.is_zoned = True
            return unary(lambda value: value.replace(tzinfo=None), term, kind)
        if (term.type, kind) == ("JSON", "VARCHAR"):
            return Term(term.evaluate, kind)
        if (cast := cast_to(kind)) is None or term.type == "JSON":
            raise UnsupportedError(f"only DuckDB can cast to {kind}")
        return self._converted(cast, term, kind)

    def _converted(self, convert: Callable[[Any], Any], term: Term, kind: str) -> Term:
        """Return a compiled expression whose non-NULL values pass through the function `convert`.

        In a branch that may be skipped, a constant is still converted on every run, since DuckDB may reject it.
        """
        converted = unary(convert, term, kind)
        if self.is_lazy and term.is_constant:
            if self.constants and self.constants[-1] is term.evaluate:
                self.constants.pop()
            self.constants.append(converted.evaluate)
        return converted

    def _unified(self, *nodes: exp.Expr) -> list[Term]:
        """Compile the operands of a comparison, and cast them to their common type."""
        for node in nodes:
            if isinstance(
                node, exp.Predicate | exp.Not
            ):  # sqlglot and DuckDB group `a = b IS NULL` differently.
                raise self._unsupported(node)
        terms = [self._term(node) for node in nodes]
        if all(node.is_number for node in nodes):
            return [self._cast(term, "INTEGER") for term in terms]
        return [self._operand(term, _common_type(terms)) for term in terms]

    def _operand(self, term: Term, kind: str) -> Term:
        """Cast an operand to the common type, rejecting a literal or parameter that exceeds a DECIMAL's scale."""
        if term.type is None and kind.startswith("DECIMAL"):
            term = unary(partial(_within_scale, decimal_size(kind)[1]), term, None)
        return self._cast(term, kind)

    def _boolean(self, node: exp.Expr) -> Term:
        """Compile an expression, and raise UnsupportedError unless its type is BOOLEAN."""
        if (term := self._term(node)).type != "BOOLEAN":
            raise self._unsupported(node)
        return term

    def _comparison(self, node: Any) -> Term:
        """Compile `=`, `<>`, `<`, `<=`, `>` or `>=`, which is NULL if an operand is."""
        return binary(_COMPARISONS[type(node)], self._unified(node.left, node.right), "BOOLEAN")

    def _between(self, node: exp.Expr) -> Term:
        """Compile BETWEEN as the three-valued AND of two comparisons."""
        value, low, high = self._unified(node.this, node.args["low"], node.args["high"])
        return _and_or(
            [binary(operator.le, pair, "BOOLEAN") for pair in ((low, value), (value, high))], False
        )

    def _in(self, node: exp.Expr) -> Term:
        """Compile an IN list as the three-valued OR of equalities."""
        value, *listed = self._unified(node.this, *node.expressions)
        return _and_or([binary(operator.eq, (value, item), "BOOLEAN") for item in listed], True)

    def _is(self, node: exp.Expr) -> Term:
        """Compile IS NULL, IS TRUE or IS FALSE."""
        if isinstance(node.this, exp.Predicate | exp.Not) or not isinstance(
            node.expression, exp.Null | exp.Boolean
        ):
            raise self._unsupported(node)
        wanted = node.expression.to_py()
        term = self._term(node.this) if wanted is None else self._boolean(node.this)
        if term.type is None:  # DuckDB's client binds NaN as NULL.
            term = unary(lambda value: checked(value, type(value) in (str, int)), term, None)
        value = term.evaluate
        return Term(lambda arguments, row: value(arguments, row) is wanted, "BOOLEAN")

    def _coalesce(self, node: exp.Expr) -> Term:
        """Compile COALESCE into a term that evaluates all operands and returns the first that is not NULL."""
        nodes = [node.this, *node.expressions]
        terms = [*map(self._term, nodes)]
        if any(term.type != "JSON" for term in terms):
            terms = [self._operand(term, _common_type(terms)) for term in terms]

        def first(arguments: Arguments, row: Row) -> Any:
            values = [term.evaluate(arguments, row) for term in terms]
            return next((value for value in values if value is not None), None)

        return Term(first, terms[0].type)

    def _length(self, node: exp.Expr) -> Term:
        """Compile `length()` of a VARCHAR, which counts characters."""
        if (term := self._term(node.this)).type != "VARCHAR":
            raise self._unsupported(node)
        return unary(len, term, "BIGINT")

    def _negated(self, node: exp.Expr) -> Term:
        """Compile the minus sign of a numeric literal. Any other negation raises UnsupportedError."""
        if not (isinstance(node.this, exp.Literal) and node.this.is_number):
            raise self._unsupported(node)
        return unary(negated, self._term(node.this), None)

    def _arithmetic(self, node: exp.Expr) -> Term:
        """Compile `+`, `-` or `*` of numbers. A result that overflows their common type falls back to DuckDB."""
        terms = [self._term(node.this), self._term(node.expression)]
        if isinstance(node, exp.Add) and [term.type for term in terms] == ["INTEGER", "UBIGINT"]:
            return binary(operator.add, terms, "HUGEINT")
        kind = _common_type(terms)
        is_decimal, cast = kind.startswith("DECIMAL"), cast_to(kind)
        functions: Mapping[Any, Callable[[Any, Any], Any]] = (
            _DECIMAL_ARITHMETIC if is_decimal else _ARITHMETIC
        )
        function = functions.get(type(node))
        if function is None or cast is None or not (is_decimal or kind in (*SIGNED, "DOUBLE")):
            raise self._unsupported(node)
        terms = [self._operand(term if term.type else unary(_number, term, None), kind) for term in terms]
        return binary(lambda left, right: cast(function(left, right)), terms, kind)


def negated(value: Any) -> Any:
    """Negate the value of a numeric literal exactly."""
    return EXACT.minus(value) if isinstance(value, Decimal) else -value


def _number(value: Any) -> Any:
    """Return an arithmetic operand unchanged, or raise UnsupportedError if it is a string."""
    if type(value) is str:  # DuckDB may interpret a string as a date.
        raise UnsupportedError("an operand is a string")
    return value


def _within_scale(scale: int, value: Any) -> Any:
    """Return a value unchanged, or raise UnsupportedError if it has more than `scale` decimal places."""
    if type(value) is Decimal and value.is_finite() and -int(value.as_tuple().exponent) > scale:
        raise UnsupportedError("an operand raises the scale, at which another may overflow")
    return value


def _common_type(terms: Sequence[Term]) -> str:
    """Return the SQL type to which operands are cast to give DuckDB's result. Raises UnsupportedError if unsure."""
    kinds = {term.type for term in terms if term.type}
    others = kinds.difference(SIGNED)
    if kinds and not others:
        return max(kinds, key=SIGNED.index)
    if others and all(kind.startswith("DECIMAL") for kind in others):
        # DuckDB takes the largest scale, and may not add to the largest width.
        widths, scales = zip(*map(decimal_size, others), strict=True)
        if len(set(scales)) > 1:
            may_round = max(widths) > _NARROW_WIDTH or max(scales) > _SMALL_SCALE
        else:  # A literal's type depends on how it is written: that of 0.5 has an integer digit.
            may_round = scales[0] > _NARROW_WIDTH and any(term.type is None for term in terms)
        if may_round:
            raise UnsupportedError(
                "DuckDB may round an operand to leave room for the integer digits of another"
            )
        return f"DECIMAL({max(widths)},{max(scales)})"
    if len(kinds) != 1 or "JSON" in kinds or not all(map(cast_to, kinds)):
        raise UnsupportedError("the types of two operands differ, or are unknown")
    return kinds.pop()


def _argument(at: int) -> Term:
    """Return an untyped term that reads the statement's argument at this position."""
    return Term(lambda arguments, _: arguments[at], None, at, is_constant=True)


def _constant(value: Any, kind: str | None = None) -> Term:
    """Return a term that always evaluates to `value`."""
    return Term(lambda _arguments, _row: value, kind)


def unary(function: Callable[[Any], Any], term: Term, kind: str | None) -> Term:
    """Return a term that applies a function to one operand, and is NULL if the operand is."""
    if (at := term.slot) is not None:
        return Term(
            lambda arguments, _: None if arguments[at] is None else function(arguments[at]),
            kind,
            is_constant=True,
        )
    operand = term.evaluate
    return Term(
        lambda arguments, row: None if (value := operand(arguments, row)) is None else function(value),
        kind,
        is_constant=term.is_constant,
    )


def binary(function: Callable[[Any, Any], Any], terms: Sequence[Term], kind: str) -> Term:
    """Return a term that applies a function to two operands, and is NULL if either is."""
    first, second = (term.evaluate for term in terms)

    def evaluate(arguments: Arguments, row: Row) -> Any:
        left, right = first(arguments, row), second(arguments, row)
        return None if left is None or right is None else function(left, right)

    return Term(evaluate, kind)


def _and_or(terms: Sequence[Term], decisive: bool) -> Term:
    """Combine terms with a three-valued OR if `decisive` is True, or AND if it is False."""

    def evaluate(arguments: Arguments, row: Row) -> bool | None:
        values = [term.evaluate(arguments, row) for term in terms]
        return decisive if decisive in values else None if None in values else not decisive

    return Term(evaluate, "BOOLEAN")


_PLAIN_PARTS = frozenset({"this", "expression", "expressions", "table", "is_string", "to", "low", "high"})
_NODES: dict[type, Callable[[Compiler, Any], Term]] = {
    exp.Column: Compiler._column,
    exp.Literal: Compiler._literal,
    exp.Placeholder: Compiler._parameter,
    exp.Parameter: Compiler._parameter,
    exp.CurrentTimestamp: Compiler._now,
    exp.Anonymous: Compiler._now,
    exp.Between: Compiler._between,
    exp.In: Compiler._in,
    exp.Is: Compiler._is,
    exp.Coalesce: Compiler._coalesce,
    exp.Length: Compiler._length,
    exp.Neg: Compiler._negated,
    exp.Null: lambda _self, _node: NULL,
    exp.Boolean: lambda _, node: _constant(node.this, "BOOLEAN"),
    exp.Paren: lambda self, node: self._term(node.this),
    exp.Cast: lambda self, node: self._cast(self._term(node.this), type_name(self.written(node.to))),
    exp.Not: lambda self, node: unary(operator.not_, self._boolean(node.this), "BOOLEAN"),
    exp.And: lambda self, node: _and_or([self._boolean(node.left), self._boolean(node.right)], False),
    exp.Or: lambda self, node: _and_or([self._boolean(node.left), self._boolean(node.right)], True),
    **dict.fromkeys(_COMPARISONS, Compiler._comparison),
    **dict.fromkeys(_ARITHMETIC, Compiler._arithmetic),
}
