"""SQL expressions can be built with Python operators, as in `ColumnExpression("price") * 2 > 10`.

An expression is immutable: its SQL, plus an alias for select lists and a direction for ORDER BY. Any other operand,
including a str, is a constant. DuckDB checks whether the expression binds.
"""

# ruff: noqa: N802  (the names of the functions are DuckDB's)

from __future__ import annotations

import sys
from collections.abc import Callable, Iterable
from dataclasses import replace
from typing import TYPE_CHECKING, Any, NoReturn

from ...adapter.type_constructors import DuckDBPyType
from ...lazy import dataclass
from ...parser.lexer import Kind, significant
from ...types import quote_identifier
from ..exceptions import InvalidInputException
from ..missing import Missing
from . import snippets
from .literals import literal

_BY_NAME = 'Call the function by name: fn("upper", col("name")).'
_IN_SQL = "Write it in SQL with SQLExpression()."


def _operator(symbol: str, *, is_reflected: bool = False) -> Callable[[Expression, Any], Expression]:
    """Return an `Expression` method for a binary SQL operator. `is_reflected` swaps the operands."""

    def apply(self: Expression, other: Any) -> Expression:
        left, right = (other, self) if is_reflected else (self, other)
        return Expression(f"({operand(left)} {symbol} {operand(right)})")

    return apply


def _call(function: str) -> Callable[..., Expression]:
    """Return an `Expression` method that calls an SQL function with the expression as its first argument."""

    def apply(self: Expression, *arguments: Any) -> Expression:
        return FunctionExpression(function, self, *arguments)

    apply.__doc__ = f"Apply `{function}` to this expression and the arguments."
    return apply


@dataclass(frozen=True, slots=True, eq=False, repr=False)
class Expression:
    """An `Expression` is an SQL expression. Its methods and operators return new expressions."""

    _sql: str
    _alias: str = ""
    _direction: str = ""
    _nulls: str = ""
    _cases: str = ""
    """These are the WHEN and THEN clauses of a CASE that can still be extended."""

    __array_ufunc__ = None
    """This makes a NumPy number leave `number + expression` to the expression."""

    __add__, __radd__ = _operator("+"), _operator("+", is_reflected=True)
    __sub__, __rsub__ = _operator("-"), _operator("-", is_reflected=True)
    __mul__, __rmul__ = _operator("*"), _operator("*", is_reflected=True)
    __truediv__, __rtruediv__ = _operator("/"), _operator("/", is_reflected=True)
    __floordiv__, __rfloordiv__ = _operator("//"), _operator("//", is_reflected=True)
    __mod__, __rmod__ = _operator("%"), _operator("%", is_reflected=True)
    __and__, __rand__ = _operator("AND"), _operator("AND", is_reflected=True)
    __or__, __ror__ = _operator("OR"), _operator("OR", is_reflected=True)
    __lt__, __le__, __gt__, __ge__ = _operator("<"), _operator("<="), _operator(">"), _operator(">=")
    __eq__, __ne__ = _operator("="), _operator("!=")  # type: ignore[assignment]  # They give no bool.
    __pow__ = _call("pow")
    like, ilike, concat = _operator("LIKE"), _operator("ILIKE"), _operator("||")

    sum, min, max, count, product = _call("sum"), _call("min"), _call("max"), _call("count"), _call("product")
    avg, mean, median, mode = _call("avg"), _call("avg"), _call("median"), _call("mode")
    std, var, quantile = _call("stddev_samp"), _call("var_samp"), _call("quantile_disc")
    first, last, any_value = _call("first"), _call("last"), _call("any_value")
    arg_min, arg_max, quantile_cont = _call("arg_min"), _call("arg_max"), _call("quantile_cont")
    array_agg, string_agg = _call("array_agg"), _call("string_agg")
    bool_and, bool_or, bit_and, bit_or = (
        _call("bool_and"),
        _call("bool_or"),
        _call("bit_and"),
        _call("bit_or"),
    )

    entropy, kurtosis, skewness = _call("entropy"), _call("kurtosis"), _call("skewness")

    dt, json, where, order_by = Missing(_BY_NAME), Missing(_BY_NAME), Missing(_IN_SQL), Missing(_IN_SQL)
    ignore_nulls, fragment = Missing(_IN_SQL), Missing("Use str(expression).")

    def __rpow__(self, other: Any) -> Expression:
        return FunctionExpression("pow", other, self)

    def __neg__(self) -> Expression:
        return Expression(f"(-({self}))")

    def __invert__(self) -> Expression:
        return Expression(f"(NOT {self})")

    def __getitem__(self, key: Any) -> Expression:
        return Expression(f"{self}[{operand(key)}]")

    __iter__ = None
    """Without this, Python would iterate forever through `__getitem__`."""

    def __bool__(self) -> NoReturn:
        raise TypeError("an expression has no truth value: use &, | and ~ instead of and, or and not")

    def __hash__(self) -> int:
        return id(self)

    def __repr__(self) -> str:
        return self._sql

    def show(self) -> None:
        """Print the expression's SQL."""
        sys.stdout.write(f"{self}\n")

    def get_name(self) -> str:
        """Return the alias, or else the column name, or else the SQL."""
        return self._alias or (snippets.bare_names(self._sql) or [self._sql])[0]

    def alias(self, name: str) -> Expression:
        """Return the expression with a column alias."""
        return replace(self, _alias=name)

    def asc(self) -> Expression:
        """Return the expression as an ascending sort key."""
        return replace(self, _direction=" ASC")

    def desc(self) -> Expression:
        """Return the expression as a descending sort key."""
        return replace(self, _direction=" DESC")

    def nulls_first(self) -> Expression:
        """Return the expression as a sort key with NULLs first."""
        return replace(self, _nulls=" NULLS FIRST")

    def nulls_last(self) -> Expression:
        """Return the expression as a sort key with NULLs last."""
        return replace(self, _nulls=" NULLS LAST")

    def as_select(self) -> str:
        """Return the expression's SQL as a select item, with `AS alias` if it has one."""
        return f"{self} AS {quote_identifier(self._alias)}" if self._alias else self._sql

    def as_order(self) -> str:
        """Return the expression's SQL as an ORDER BY item, with its direction and NULLS order."""
        return self._sql + self._direction + self._nulls

    def cast(self, type: Any) -> Expression:  # noqa: A002  (the name is DuckDB's)
        """Cast the expression to a type, given as a name, a member of `sqltypes` or a Python class."""
        return Expression(f"CAST({self} AS {type_text(type)})")

    def try_cast(self, type: Any) -> Expression:  # noqa: A002
        """Cast the expression to a type with TRY_CAST, which yields NULL for a value that cannot be converted."""
        return Expression(f"TRY_CAST({self} AS {type_text(type)})")

    def collate(self, collation: str) -> Expression:
        """Apply a collation to the expression."""
        return Expression(f"({self} COLLATE {snippets.quoted(collation)})")

    def between(self, lower: Any, upper: Any) -> Expression:
        """Test whether the expression is between two bounds, inclusive."""
        return Expression(f"({self} BETWEEN {operand(lower)} AND {operand(upper)})")

    def isin(self, *values: Any) -> Expression:
        """Test whether the expression equals one of the values."""
        return Expression(f"({self} IN ({_operands(values)}))")

    def isnotin(self, *values: Any) -> Expression:
        """Test whether the expression equals none of the values."""
        return ~self.isin(*values)

    def isnull(self) -> Expression:
        """Test whether the expression is NULL."""
        return Expression(f"({self} IS NULL)")

    def isnotnull(self) -> Expression:
        """Test whether the expression is not NULL."""
        return Expression(f"({self} IS NOT NULL)")

    is_null, is_not_null = isnull, isnotnull

    def n_unique(self) -> Expression:
        """Count the distinct values of the expression."""
        return Expression(f"count(DISTINCT {self})")

    def over(self, partition_by: Any = (), order_by: Any = ()) -> Expression:
        """Apply the function over a window. Each argument is a column name, an expression, or a list of those."""
        partition = ", ".join(str(column) for column in _columns(partition_by))
        order = ", ".join(column.as_order() for column in _columns(order_by))
        clauses = (partition and f"PARTITION BY {partition}", order and f"ORDER BY {order}")
        return Expression(f"{self} OVER ({' '.join(filter(None, clauses))})")

    def when(self, condition: Any, value: Any) -> Expression:
        """Add a WHEN branch to a `CaseExpression`."""
        return _case(self._open_cases(), condition, value)

    def otherwise(self, value: Any) -> Expression:
        """Add the ELSE value to a `CaseExpression`."""
        return Expression(f"(CASE{self._open_cases()} ELSE {operand(value)} END)")

    def _open_cases(self) -> str:
        """Return the WHEN clauses so far. Raises InvalidInputException unless this is an extensible CASE."""
        if not self._cases:
            raise InvalidInputException(
                f"when() and otherwise() must follow CaseExpression() or when(), not {self}"
            )
        return self._cases

    if not TYPE_CHECKING:  # These names would hide the builtins from the annotations above.
        list, str = Missing(_BY_NAME), Missing(_BY_NAME)


def operand(value: Any) -> str:
    """Return the SQL of an expression or constant."""
    return str(value) if isinstance(value, Expression) else literal(value)


def type_text(kind: Any) -> str:
    """Return a type as SQL. Names are not resolved here, since only the database knows user-defined types."""
    return snippets.checked_fragment(kind) if isinstance(kind, str) else str(DuckDBPyType(kind))


def _operands(values: Iterable[Any]) -> str:
    """Return expressions and constants as a comma-separated SQL list."""
    return ", ".join(map(operand, values))


def _columns(given: Any) -> list[Expression]:
    """Convert a column name, an expression, or a list of those to a list of expressions."""
    several = given if isinstance(given, (list, tuple)) else [given]
    return [column if isinstance(column, Expression) else ColumnExpression(column) for column in several]


def _case(before: str, condition: Any, value: Any) -> Expression:
    """Return a CASE expression with one more WHEN branch after the clauses in `before`."""
    cases = f"{before} WHEN {operand(condition)} THEN {operand(value)}"
    return Expression(f"(CASE{cases} END)", _cases=cases)


def ColumnExpression(*names: str) -> Expression:
    """Return a reference to a column, optionally preceded by the name of its relation."""
    if not names or not all(isinstance(name, str) for name in names):
        raise InvalidInputException(f"a column name must be one or more str values, not {names}")
    return Expression("*" if names == ("*",) else ".".join(map(quote_identifier, names)))


def ConstantExpression(value: Any) -> Expression:
    """Return an expression for a constant."""
    return Expression(literal(value))


def FunctionExpression(function_name: str, *arguments: Any) -> Expression:
    """Return an expression that calls a function."""
    is_word = [lexeme.kind for lexeme in significant(function_name)] == [Kind.WORD]
    name = snippets.checked_fragment(function_name) if is_word else snippets.quoted(function_name)
    return Expression(f"{name}({_operands(arguments)})")


def CaseExpression(condition: Any, value: Any) -> Expression:
    """Return a CASE that yields `value` if `condition` holds, else NULL. `when` and `otherwise` extend it."""
    return _case("", condition, value)


def StarExpression(*, exclude: Iterable[str | Expression] | None = None) -> Expression:
    """Return an expression for all columns except those in `exclude`."""
    left_out = ", ".join(map(str, _columns([exclude] if isinstance(exclude, str) else list(exclude or ()))))
    return Expression(f"* EXCLUDE ({left_out})" if left_out else "*")


def SQLExpression(expression: str) -> Expression:
    """Return an expression from SQL text, which may end in `AS name`."""
    text, alias = snippets.checked_fragment(expression), ""
    lexemes = significant(text)
    if len(lexemes) > 2 and lexemes[-2].upper == "AS":
        text, alias = snippets.checked_fragment(text[: lexemes[-2].start]), lexemes[-1].identifier
    if len(snippets.split_list(text)) != 1:
        raise InvalidInputException(f"expected one expression, got a list: {text}")
    is_closed = len(lexemes) == 1 or any(lexeme.text == "*" for lexeme in lexemes[:1] + lexemes[-1:])
    return Expression(text if is_closed else f"({text})", alias)


def CoalesceOperator(*arguments: Any) -> Expression:
    """Return an expression for the first argument that is not NULL."""
    return Expression(f"COALESCE({_operands(arguments)})")


def LambdaExpression(lhs: str | tuple[str, ...], rhs: Any) -> Expression:
    """Return a lambda with parameters `lhs` and body `rhs`, for list functions."""
    return Expression(f"lambda {_operands(_columns(lhs))}: {operand(rhs)}")


def DefaultExpression() -> Expression:
    """Return the DEFAULT expression, for `insert` and `update`."""
    return Expression("DEFAULT")


def count_all() -> Expression:
    """Return the expression `count(*)`."""
    return Expression("count(*)")


col, lit, fn, sql_expr = ColumnExpression, ConstantExpression, FunctionExpression, SQLExpression
star, coalesce = StarExpression, CoalesceOperator
