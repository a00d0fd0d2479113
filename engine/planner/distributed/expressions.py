"""Scalar expressions are DuckDB's own text, with only the columns and a few operators made explicit.

An expression is written back as DuckDB exported it, so an unknown construct never prevents planning.
"""

from __future__ import annotations

import re
from collections.abc import Callable, Iterable, Mapping
from enum import IntFlag

from ...lazy import dataclass
from ...types import fold


class Trait(IntFlag):
    """Traits restrict where and how often an expression may be evaluated."""

    NONE = 0
    VOLATILE = 1
    """Each evaluation may give another value."""
    PINNED = 2
    """The expression needs the coordinator's session, as `nextval` does."""
    FALLIBLE = 4
    """The expression fails on some values, which a subquery's filter may be there to exclude."""
    SWOLLEN = 8
    """Substitution has made the expression large, and pushing it into more subqueries could multiply its size."""


@dataclass(frozen=True, eq=False)
class Column:
    """A `Column` of a plan is compared by identity, and its `number` is unique within the plan.

    For an aggregate state, whose type has no name, `sample` is an expression of that type.
    """

    number: int
    name: str
    type: str
    collation: str = ""
    sample: str = ""

    traits = Trait.NONE
    size = 1

    def __hash__(self) -> int:
        return self.number  # Sets of columns then iterate in the same order in every process.

    @property
    def columns(self) -> frozenset[Column]:
        """Return a set of just this column."""
        return frozenset((self,))


@dataclass(frozen=True, slots=True)
class Term:
    """A `Term` is SQL text with embedded subexpressions.

    `op` is an operator, `CAST`, `literal`, a function name, or empty if the term is opaque. `type` is empty if the text
    does not show it. `columns` and `traits` cover the whole expression, and `size` counts its terms and columns.
    """

    op: str
    pieces: tuple[str | Expr, ...]
    type: str
    collation: str
    columns: frozenset[Column]
    traits: Trait
    size: int

    @property
    def arguments(self) -> list[Expr]:
        """Return the subexpressions in text order."""
        return [piece for piece in self.pieces if not isinstance(piece, str)]


Expr = Column | Term

EQUAL, NOT_DISTINCT, NOT_NULL = "=", "IS NOT DISTINCT FROM", "IS NOT NULL"
COMPARISONS = frozenset({EQUAL, "!=", "<", "<=", ">", ">="})
BOOLEAN = "BOOLEAN"

_INTEGER = re.compile(r"U?(?:TINYINT|SMALLINT|INTEGER|BIGINT|HUGEINT)")
_DECIMAL = re.compile(r"DECIMAL\((\d+), ?(\d+)\)")
_STRICT = frozenset({"CAST", "+", "-", "*", "/", "~~", "!~~", *COMPARISONS})
"""These operators return NULL if any argument is NULL."""
_ARITHMETIC = frozenset({"+", "-", "*", "<<", "abs", "add", "subtract", "multiply", "factorial", "lcm"})
_WIDTHS = (
    (re.compile(r"BOOLEAN|U?TINYINT"), 1),
    (re.compile(r"U?SMALLINT"), 2),
    (re.compile(r"U?INTEGER|DATE|FLOAT"), 4),
    (re.compile(r"JSON|.*\]|(?:MAP|STRUCT)\(.*"), 48),
    (re.compile(r"U?HUGEINT|UUID|INTERVAL|DECIMAL.*"), 16),
    (re.compile(r"U?BIGINT|DOUBLE|TIME.*"), 8),
)
_TEXT_BYTES = 20
_MAX_GROWTH = 2000
"""A substitution that adds more terms than this marks the expression as too large to push down further."""


class ColumnFactory:
    """This factory creates the uniquely numbered columns of one plan."""

    def __init__(self) -> None:
        self._count = 0

    def new(self, name: str, sql_type: str, collation: str = "", sample: str = "") -> Column:
        """Create a uniquely numbered plan column of a type. `name` is any text that helps a reader of EXPLAIN."""
        self._count += 1
        stem = re.sub(r"[^a-z0-9]+", "_", fold(name)).strip("_").lstrip("0123456789_")[:24] or "c"
        return Column(self._count, stem, sql_type, collation, sample)

    def like(self, expression: Expr) -> Column:
        """Create a column for the value of an expression whose type is known."""
        name = expression.name if isinstance(expression, Column) else expression.op
        return self.new(name, expression.type, expression.collation)


def term(
    op: str, *pieces: str | Expr, sql_type: str = "", collation: str = "", traits: Trait = Trait.NONE
) -> Term:
    """Build an expression node from SQL strings and subexpressions, collecting the columns that they read.

    It gets the flags in `traits`, such as volatile, and those of its subexpressions. TRY clears FALLIBLE unless it
    contains `error()`.
    """
    columns: frozenset[Column] = frozenset()
    size = 1
    for piece in pieces:
        if not isinstance(piece, str):
            columns |= piece.columns
            size += piece.size
            traits = traits | piece.traits if piece.traits else traits
    if op == "TRY" and not any(map(_calls_error, pieces)):
        traits &= ~Trait.FALLIBLE
    return Term(op, pieces, sql_type, collation, columns, traits, size)


def _calls_error(piece: str | Expr) -> bool:
    """Return whether an expression calls `error`, which DuckDB treats as volatile and rejects inside TRY."""
    return isinstance(piece, Term) and (piece.op == "error" or any(map(_calls_error, piece.pieces)))


TRUE = term("literal", "TRUE", sql_type=BOOLEAN)


def separated(separator: str, expressions: Iterable[Expr]) -> list[str | Expr]:
    """Return the expressions with `separator` between them."""
    return [piece for expression in expressions for piece in (separator, expression)][1:]


def compare(left: Expr, op: str, right: Expr) -> Term:
    """Build the comparison `left op right`."""
    return term(op, "(", left, f" {op} ", right, ")", sql_type=BOOLEAN)


def is_not_null(expression: Expr) -> Term:
    """Build `expression IS NOT NULL`."""
    return term(NOT_NULL, "(", expression, " IS NOT NULL)", sql_type=BOOLEAN)


def combine_conditions(op: str, conditions: Iterable[Expr]) -> Expr:
    """Combine one or more conditions with AND or OR."""
    parts = list(dict.fromkeys(part for condition in conditions for part in operands(op, condition)))
    return parts[0] if len(parts) == 1 else term(op, "(", *separated(f" {op} ", parts), ")", sql_type=BOOLEAN)


def operands(op: str, condition: Expr) -> list[Expr]:
    """Return the operands of an AND or OR. Any other condition is its own operand."""
    return condition.arguments if isinstance(condition, Term) and condition.op == op else [condition]


def cast(expression: Expr, sql_type: str) -> Expr:
    """Cast an expression to a type, unless the cast is redundant."""
    is_literal = op_of(expression) == "literal"
    if expression.type == sql_type and not expression.collation and not is_literal:
        return expression
    traits = Trait.FALLIBLE if expression.columns and _cast_can_fail(expression, sql_type) else Trait.NONE
    return term("CAST", "CAST(", expression, f" AS {sql_type})", sql_type=sql_type, traits=traits)


def _cast_can_fail(expression: Expr, sql_type: str) -> bool:
    """Return whether a cast is treated as fallible: from text, from float to integer or DECIMAL, or numeric narrowing.

    Text is VARCHAR or JSON, cast to anything but VARCHAR. An unknown source type counts as text, except for operators
    such as `+` and `=`. Narrowing includes a change of signedness that loses values. All other casts count as safe.
    """
    source = expression.type
    if source in ("VARCHAR", "JSON", ""):
        return sql_type != "VARCHAR" and (bool(source) or op_of(expression) not in _STRICT)
    if source in ("FLOAT", "DOUBLE"):
        return bool(_INTEGER.fullmatch(sql_type)) or sql_type.startswith("DECIMAL")
    given, allowed = _range(source), _range(sql_type)
    return given is not None and allowed is not None and (given[0] < allowed[0] or given[1] > allowed[1])


def _range(sql_type: str) -> tuple[int, int] | None:
    """Return the least and greatest value of an integer or DECIMAL type in units of 1e-38, or None for other types."""
    if found := _DECIMAL.fullmatch(sql_type):
        greatest = (10 ** int(found[1]) - 1) * 10 ** (38 - int(found[2]))
        return -greatest, greatest
    if not _INTEGER.fullmatch(sql_type):
        return None
    count = 1 << 8 * width(sql_type)
    least = 0 if sql_type.startswith("U") else -count // 2
    return least * 10**38, (least + count - 1) * 10**38


def can_overflow(expression: Expr) -> bool:
    """Return whether an expression has arithmetic on columns that can raise an overflow error."""
    if isinstance(expression, Column) or not expression.columns:
        return False
    arguments = expression.arguments
    is_checked = expression.op in _ARITHMETIC and not any(
        argument.type in ("FLOAT", "DOUBLE") for argument in arguments
    )
    return is_checked or any(map(can_overflow, arguments))


def op_of(expression: Expr) -> str:
    """Return an expression's operator, or an empty string for a column."""
    return expression.op if isinstance(expression, Term) else ""


def arguments_of(expression: Expr) -> list[Expr]:
    """Return an expression's subexpressions. A column has none."""
    return expression.arguments if isinstance(expression, Term) else []


def columns_of(expressions: Iterable[Expr]) -> frozenset[Column]:
    """Return all columns that the expressions read."""
    return frozenset(column for expression in expressions for column in expression.columns)


def substitute(expression: Expr, values: Mapping[Column, Expr]) -> Expr:
    """Replace columns in an expression with the given values."""
    if isinstance(expression, Column):
        return values.get(expression, expression)
    if not any(column in values for column in expression.columns):
        return expression
    pieces = [piece if isinstance(piece, str) else substitute(piece, values) for piece in expression.pieces]
    growth = sum(piece.size for piece in pieces if not isinstance(piece, str)) - expression.size
    return term(
        expression.op,
        *pieces,
        sql_type=expression.type,
        collation=expression.collation,
        traits=expression.traits | Trait.SWOLLEN if growth > _MAX_GROWTH else expression.traits,
    )


def sql_of(expression: Expr, name_of: Callable[[Column], str]) -> str:
    """Render an expression as SQL, naming its columns with `name_of`."""
    if isinstance(expression, Column):
        return name_of(expression)
    return "".join(piece if isinstance(piece, str) else sql_of(piece, name_of) for piece in expression.pieces)


def typed_null(column: Column) -> str:
    """Return SQL for a NULL of a column's type or, for an aggregate state, a sample expression of that type."""
    return column.sample or f"CAST(NULL AS {column.type})"


def type_probe_sql(expression: Expr, template: str = "SELECT {} FROM {}") -> str:
    """Return a query that evaluates an expression over typed NULLs, independent of its column names."""
    names: dict[Column, str] = {}
    text = sql_of(expression, lambda column: names.setdefault(column, f"__c{len(names)}"))
    row = ", ".join(f"{typed_null(column)} AS {name}" for column, name in names.items()) or "1"
    return template.format(text, f"(SELECT {row})")


def uncast(expression: Expr) -> Expr:
    """Strip outer casts between integer types, which preserve distinctness."""
    while op_of(expression) == "CAST" and _INTEGER.fullmatch(expression.type):
        (inner,) = arguments_of(expression)
        if not _INTEGER.fullmatch(inner.type):
            break
        expression = inner
    return expression


def can_partition_by(expression: Expr) -> bool:
    """Return whether an expression can be a partitioning key, for which equal values must hash equally."""
    return bool(expression.columns) and not expression.collation and not expression.traits & Trait.VOLATILE


def rejects_nulls(condition: Expr, columns: frozenset[Column]) -> bool:
    """Return whether a condition is never true when all these columns are NULL."""
    op, arguments = op_of(condition), arguments_of(condition)
    if op in ("AND", "OR"):
        return (any if op == "AND" else all)(rejects_nulls(argument, columns) for argument in arguments)
    if op in (NOT_NULL, "IN", "BETWEEN"):
        return _is_null_with(arguments[0], columns)
    return _is_null_with(condition, columns)


def _is_null_with(expression: Expr, columns: frozenset[Column]) -> bool:
    """Return whether an expression is certainly NULL when all these columns are NULL."""
    if isinstance(expression, Column):
        return expression in columns
    return expression.op in _STRICT and any(
        _is_null_with(argument, columns) for argument in expression.arguments
    )


def width(sql_type: str) -> int:
    """Estimate the bytes that a value of this type takes in Arrow."""
    return next((size for pattern, size in _WIDTHS if pattern.fullmatch(sql_type)), _TEXT_BYTES)
