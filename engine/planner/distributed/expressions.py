"""Scalar expressions: DuckDB's own text, with the columns and the few operators that planning needs made explicit.

Promises: an expression is written back as DuckDB exported it, so an unknown construct is never an obstacle.
"""

from __future__ import annotations

import re
from collections.abc import Callable, Iterable, Mapping
from enum import IntFlag

from ...lazy import dataclass


class Trait(IntFlag):
    """What restricts where and how often an expression may be evaluated."""

    NONE = 0
    VOLATILE = 1
    """Each evaluation may give another value."""
    PINNED = 2
    """It needs the coordinator's session, as `nextval` does."""
    FALLIBLE = 4
    """It fails on some values, which a subquery's filter may be there to exclude."""
    SWOLLEN = 8
    """Substitution has made it large. Each further subquery that it enters could multiply its size."""


@dataclass(frozen=True, eq=False)
class Column:
    """A column of a plan, identified by the object. number: unique within the plan.

    sample: for the state of an aggregate, whose type has no name, an expression of that type.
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
        """Itself."""
        return frozenset((self,))


@dataclass(frozen=True, slots=True)
class Term:
    """SQL text with subexpressions in it.

    op: the operator, `CAST`, `literal`, a function's name, or empty if planning does not look inside. type: empty if
    the text does not tell it. columns, traits: of the whole expression. size: its terms and columns.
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
        """The subexpressions, in the order of the text."""
        return [piece for piece in self.pieces if not isinstance(piece, str)]


Expr = Column | Term

EQUAL, NOT_DISTINCT, NOT_NULL = "=", "IS NOT DISTINCT FROM", "IS NOT NULL"
COMPARISONS = frozenset({EQUAL, "!=", "<", "<=", ">", ">="})
BOOLEAN = "BOOLEAN"

_INTEGER = re.compile(r"U?(?:TINYINT|SMALLINT|INTEGER|BIGINT|HUGEINT)")
_STRICT = frozenset({"CAST", "+", "-", "*", "/", "~~", "!~~", *COMPARISONS})
"""Operators whose value is NULL if an argument is."""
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
_MOST_GROWTH = 2000
"""The terms that one substitution may add to an expression before it counts as swollen."""


class Columns:
    """Makes the columns of one plan."""

    def __init__(self) -> None:
        self._count = 0

    def new(self, name: str, sql_type: str, collation: str = "", sample: str = "") -> Column:
        """Another one. name: any text that helps a reader of EXPLAIN."""
        self._count += 1
        stem = re.sub(r"[^a-z0-9]+", "_", name.lower()).strip("_").lstrip("0123456789_")[:24] or "c"
        return Column(self._count, stem, sql_type, collation, sample)

    def like(self, expression: Expr) -> Column:
        """Another one for the value of an expression whose type is known."""
        name = expression.name if isinstance(expression, Column) else expression.op
        return self.new(name, expression.type, expression.collation)


def term(
    op: str, *pieces: str | Expr, sql_type: str = "", collation: str = "", traits: Trait = Trait.NONE
) -> Term:
    """An expression of these pieces. traits: its own, beside those of its subexpressions."""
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
    """DuckDB takes `error` for volatile, and refuses it in TRY."""
    return isinstance(piece, Term) and (piece.op == "error" or any(map(_calls_error, piece.pieces)))


TRUE = term("literal", "TRUE", sql_type=BOOLEAN)


def separated(separator: str, expressions: Iterable[Expr]) -> list[str | Expr]:
    """The pieces of a list."""
    return [piece for expression in expressions for piece in (separator, expression)][1:]


def compare(left: Expr, op: str, right: Expr) -> Term:
    """A comparison."""
    return term(op, "(", left, f" {op} ", right, ")", sql_type=BOOLEAN)


def is_not_null(expression: Expr) -> Term:
    """The test for a value."""
    return term(NOT_NULL, "(", expression, " IS NOT NULL)", sql_type=BOOLEAN)


def connect(op: str, conditions: Iterable[Expr]) -> Expr:
    """The AND or the OR of one condition or more."""
    parts = list(dict.fromkeys(part for condition in conditions for part in operands(op, condition)))
    return parts[0] if len(parts) == 1 else term(op, "(", *separated(f" {op} ", parts), ")", sql_type=BOOLEAN)


def operands(op: str, condition: Expr) -> list[Expr]:
    """The operands of an AND or an OR; any other condition is its own operand."""
    return condition.arguments if isinstance(condition, Term) and condition.op == op else [condition]


def cast(expression: Expr, sql_type: str) -> Expr:
    """The expression as a value of this type."""
    is_literal = op_of(expression) == "literal"
    if expression.type == sql_type and not expression.collation and not is_literal:
        return expression
    traits = Trait.FALLIBLE if expression.columns and _cast_can_fail(expression, sql_type) else Trait.NONE
    return term("CAST", "CAST(", expression, f" AS {sql_type})", sql_type=sql_type, traits=traits)


def _cast_can_fail(expression: Expr, sql_type: str) -> bool:
    """Whether it may parse a text, or take a number to a type that lacks some values."""
    source = expression.type
    if source in ("VARCHAR", "JSON", ""):
        return sql_type != "VARCHAR" and (bool(source) or op_of(expression) not in _STRICT)
    if source in ("FLOAT", "DOUBLE"):
        return bool(_INTEGER.fullmatch(sql_type)) or sql_type.startswith("DECIMAL")
    if not (_INTEGER.fullmatch(source) and _INTEGER.fullmatch(sql_type)):
        return False
    if source.startswith("U") == sql_type.startswith("U"):
        return width(sql_type) < width(source)
    return sql_type.startswith("U") or width(sql_type) <= width(source)


def can_overflow(expression: Expr) -> bool:
    """Whether it has arithmetic on columns that fails if the result is too large for its type."""
    if isinstance(expression, Column) or not expression.columns:
        return False
    arguments = expression.arguments
    is_checked = expression.op in _ARITHMETIC and not any(
        one.type in ("FLOAT", "DOUBLE") for one in arguments
    )
    return is_checked or any(map(can_overflow, arguments))


def op_of(expression: Expr) -> str:
    """Its operator; empty for a column."""
    return expression.op if isinstance(expression, Term) else ""


def arguments_of(expression: Expr) -> list[Expr]:
    """Its subexpressions; none for a column."""
    return expression.arguments if isinstance(expression, Term) else []


def columns_of(expressions: Iterable[Expr]) -> frozenset[Column]:
    """The columns that any of them reads."""
    return frozenset(column for expression in expressions for column in expression.columns)


def substitute(expression: Expr, values: Mapping[Column, Expr]) -> Expr:
    """The expression with these values in the place of columns."""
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
        traits=expression.traits | Trait.SWOLLEN if growth > _MOST_GROWTH else expression.traits,
    )


def sql_of(expression: Expr, name_of: Callable[[Column], str]) -> str:
    """Its text, with each column as `name_of` calls it."""
    if isinstance(expression, Column):
        return name_of(expression)
    return "".join(piece if isinstance(piece, str) else sql_of(piece, name_of) for piece in expression.pieces)


def typed_null(column: Column) -> str:
    """An expression with the type of a column."""
    return column.sample or f"CAST(NULL AS {column.type})"


def over_nulls(expression: Expr, template: str = "SELECT {} FROM {}") -> str:
    """A query with the type of an expression, whose text does not depend on the names of its columns."""
    names: dict[Column, str] = {}
    text = sql_of(expression, lambda column: names.setdefault(column, f"__c{len(names)}"))
    row = ", ".join(f"{typed_null(column)} AS {name}" for column, name in names.items()) or "1"
    return template.format(text, f"(SELECT {row})")


def uncast(expression: Expr) -> Expr:
    """The expression without casts between integer types, which keep different values different."""
    while op_of(expression) == "CAST" and _INTEGER.fullmatch(expression.type):
        (inner,) = arguments_of(expression)
        if not _INTEGER.fullmatch(inner.type):
            break
        expression = inner
    return expression


def is_key(expression: Expr) -> bool:
    """Whether rows can be partitioned by it: values that compare as equal have the same hash."""
    return bool(expression.columns) and not expression.collation and not expression.traits & Trait.VOLATILE


def rejects_nulls(condition: Expr, columns: frozenset[Column]) -> bool:
    """Whether a condition is never true for a row in which all these columns are NULL."""
    op, arguments = op_of(condition), arguments_of(condition)
    if op in ("AND", "OR"):
        return (any if op == "AND" else all)(rejects_nulls(one, columns) for one in arguments)
    if op in (NOT_NULL, "IN", "BETWEEN"):
        return _is_null_with(arguments[0], columns)
    return _is_null_with(condition, columns)


def _is_null_with(expression: Expr, columns: frozenset[Column]) -> bool:
    if isinstance(expression, Column):
        return expression in columns
    return expression.op in _STRICT and any(_is_null_with(one, columns) for one in expression.arguments)


def width(sql_type: str) -> int:
    """About how many bytes a value of this type takes in Arrow."""
    return next((size for pattern, size in _WIDTHS if pattern.fullmatch(sql_type)), _TEXT_BYTES)
