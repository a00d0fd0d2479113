"""Usage analysis finds the columns and decomposable aggregates that a SELECT needs from its star join.

It handles only a SELECT that aggregates or whose duplicates are irrelevant, and only if every name in it can be
resolved with certainty. `star_parts.py` does the rewrite.
"""

from __future__ import annotations

import re
from collections.abc import Iterator

from sqlglot import exp

from ...lazy import dataclass
from ...types import fold
from ..aggregate import is_aggregate
from ..analysis import Analysis, TableRef, type_of
from ..binder import Binder
from ..block import SELECT_PARTS
from ..conditions import has_column
from ..mergeable import plain_call
from .join import tables_used
from .names import owning_table, present_args
from .star import Star

_POST_JOIN_CLAUSES = ("expressions", "group", "having", "qualify", "order")
"""These clauses see the joined rows."""
_UNCERTAIN = (exp.Query, exp.Lambda, exp.Comprehension, exp.Columns, exp.Star)
_MERGEABLE = (exp.Sum, exp.Count, exp.Min, exp.Max, exp.Avg)
_ARITHMETIC = (exp.Add, exp.Sub, exp.Mul, exp.Div, exp.Neg)
_HARMLESS = (exp.Column, exp.Identifier, exp.Literal, exp.Paren, exp.Coalesce, *_ARITHMETIC)
_FRACTIONS = re.compile(r"FLOAT|DOUBLE|DECIMAL\((?:\d|1[0-8]),\d+\)")


@dataclass(frozen=True, slots=True)
class Gate:
    """A gate is a condition on one dimension that filters an aggregate's input. `otherwise` is its ELSE value."""

    ref: TableRef
    condition: exp.Expr
    otherwise: exp.Expr | None

    def around(self, value: exp.Expr) -> exp.Expr:
        """Return a CASE expression that yields `value` for the rows that meet the condition."""
        case = exp.Case().when(self.condition, value)
        return case if self.otherwise is None else case.else_(self.otherwise)


@dataclass(frozen=True, slots=True)
class Aggregate:
    """`node` is an aggregate as written, `call` the same without its gate, and `refs` the tables that `call` uses."""

    node: exp.Expr
    call: exp.Expr
    refs: set[TableRef]
    gate: Gate | None


@dataclass(frozen=True, slots=True)
class Uses:
    """`columns` lists the columns that are used outside aggregates or in gates, each with its table."""

    columns: list[tuple[exp.Column, TableRef]]
    aggregates: list[Aggregate]
    is_grouped: bool


def uses_of(analysis: Analysis, select: exp.Select, star: Star, binder: Binder) -> Uses | None:
    """Return the columns and aggregates that a SELECT reads from its star join.

    Return None if it cannot be pre-aggregated, because it needs individual rows or a name or aggregate is uncertain.
    """
    names = [name for item in select.expressions if (name := _result_name(item))]
    if present_args(select) - SELECT_PARTS - {"qualify"} or len(set(names)) < len(names):
        return None
    columns: list[tuple[exp.Column, TableRef]] = []
    aggregates: list[Aggregate] = []
    for clause in select.iter_expressions():
        for node in _leaves(clause, binder) if clause.arg_key in _POST_JOIN_CLAUSES else ():
            if not isinstance(node, exp.Column):
                aggregate = _aggregate(analysis, select, star, node)
                if aggregate is None:
                    return None
                aggregates.append(aggregate)
                if (gate := aggregate.gate) is not None:
                    columns += [(column, gate.ref) for column in gate.condition.find_all(exp.Column)]
            elif not _is_result(analysis, select, node, names):
                ref = owning_table(analysis, select, node)
                if ref is None or (clause.arg_key != "expressions" and _is_also_alias(select, node)):
                    return None
                columns.append((node, ref))
    is_grouped = select.args.get("group") is not None
    distinct = select.args.get("distinct")
    if (distinct is not None and distinct.args.get("on")) or not (
        is_grouped or aggregates or _ignores_duplicates(select)
    ):
        return None
    return Uses(columns, aggregates, is_grouped)


def _leaves(node: exp.Expr, binder: Binder) -> Iterator[exp.Expr]:
    """Yield an expression's columns, aggregates, subqueries, lambdas and stars, without descending into them."""
    if isinstance(node, (exp.Column, *_UNCERTAIN)) or (
        is_aggregate(node, binder) and not isinstance(node, exp.Grouping) and not _is_window_call(node)
    ):
        yield node
    elif not isinstance(node, exp.Count) or not isinstance(node.this, exp.Star):
        for child in node.iter_expressions():
            yield from _leaves(child, binder)


def _is_window_call(call: exp.Expr) -> bool:
    """Return whether an aggregate call has an OVER clause, and so is a window function."""
    while call.arg_key == "this" and isinstance(call.parent, (exp.Filter, exp.IgnoreNulls)):
        call = call.parent
    return call.arg_key == "this" and isinstance(call.parent, exp.Window)


def _result_name(item: exp.Expr) -> str:
    """Return the lowercase alias or column name of a select-list item, or "" if it has neither."""
    return fold(item.alias_or_name) if isinstance(item, (exp.Alias, exp.Column)) else ""


def _is_result(analysis: Analysis, select: exp.Select, column: exp.Column, names: list[str]) -> bool:
    """Return whether a name refers to a result column: it is a bare ORDER BY key, or matches no table or column."""
    if column.table or fold(column.name) not in names:
        return False
    order = select.args.get("order")
    if order is not None and any(item.this is column for item in order.expressions):
        return True
    name, refs = fold(column.name), analysis.refs_of(select)
    return not any(has_column(ref, name) or fold(ref.name) == name for ref in refs)


def _is_also_alias(select: exp.Select, column: exp.Column) -> bool:
    """Return whether a table column's name is also the alias of a different expression."""
    return not column.table and any(
        isinstance(item, exp.Alias) and fold(item.alias) == fold(column.name) and item.this != column
        for item in select.expressions
    )


def _ignores_duplicates(select: exp.Select) -> bool:
    """Return whether duplicate rows are irrelevant to a SELECT without aggregates."""
    if select.find(exp.Window) is not None:
        return False
    whole: exp.Expr = select
    while isinstance(whole.parent, exp.SetOperation):
        whole = whole.parent
    # Check all set operations, since sqlglot does not know that INTERSECT binds more tightly than the others.
    is_operand = whole is not select and all(
        operation.args.get("distinct") for operation in whole.find_all(exp.SetOperation)
    )
    return select.args.get("distinct") is not None or (
        is_operand and not present_args(select) & {"limit", "offset"}
    )


def _aggregate(analysis: Analysis, select: exp.Select, star: Star, node: exp.Expr) -> Aggregate | None:
    """Split a SUM, COUNT, MIN, MAX or AVG into its plain call and its FILTER or CASE condition on one dimension.

    Return None if the node cannot safely be computed before the dimensions are joined.
    """
    call = plain_call(node)
    if (
        not isinstance(call, _MERGEABLE)
        or present_args(call) - {"this", "big_int"}
        or node.find(exp.IgnoreNulls)
    ):
        return None
    argument, condition, otherwise = call.this or exp.Star(), None, None  # `count()` is `count(*)`.
    if isinstance(node, exp.Filter):
        condition = node.expression.this
    elif isinstance(argument, exp.Case) and argument.this is None and len(argument.args["ifs"]) == 1:
        (when,), otherwise = argument.args["ifs"], argument.args.get("default")
        argument, condition = when.args["true"], when.this
        is_zero = isinstance(call, exp.Sum) and otherwise == exp.Literal.number(0)
        if otherwise is not None and not isinstance(otherwise, exp.Null) and not is_zero:
            return None
    refs = tables_used(analysis, select, argument)
    if refs is None or not _is_harmless(analysis, select, argument):
        return None
    plain = call.copy()
    plain.set("this", argument.copy())
    if condition is None:
        return Aggregate(node, plain, refs, None)
    deciding = tables_used(analysis, select, condition) or set()
    if len(deciding) != 1 or star.facts in deciding or condition.find(exp.Star, exp.Columns):
        return None
    return Aggregate(node, plain, refs, Gate(deciding.pop(), condition, otherwise))


def _is_harmless(analysis: Analysis, select: exp.Select, argument: exp.Expr) -> bool:
    """Return whether an aggregate's argument is safe to compute even for rows that the join would drop.

    Columns, literals, COALESCE and fractional arithmetic are. Integer arithmetic overflows too easily.
    """
    if isinstance(argument, exp.Star):
        return not present_args(argument)
    if not all(isinstance(node, _HARMLESS) for node in argument.walk()):
        return False

    def has_fraction(node: exp.Expr) -> bool:
        owners = (
            (owning_table(analysis, select, column), column.name) for column in node.find_all(exp.Column)
        )
        return any(ref is not None and _FRACTIONS.fullmatch(type_of(ref, name)) for ref, name in owners)

    return all(map(has_fraction, argument.find_all(*_ARITHMETIC)))
