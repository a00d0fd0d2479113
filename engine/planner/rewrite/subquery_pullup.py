"""This rule pulls a subquery that only joins up into the aggregating query above it.

`SELECT y, sum(v) FROM (SELECT … AS y, … AS v FROM a, b WHERE …) GROUP BY y` is equivalent without the subquery. The
shards can then aggregate their joins instead of sending every row. The subquery must be the statement's whole FROM
clause, and may only join, filter and project.
"""

from __future__ import annotations

from sqlglot import exp

from ...types import fold
from ..aggregate import is_aggregate
from ..analysis import Analysis, conjuncts
from ..binder import Binder
from ..block import SELECT_PARTS
from .names import is_plain_source, present_args, sources_of

_SUBQUERY_CLAUSES = frozenset({"expressions", "from_", "joins", "where"})
_OPAQUE = (exp.Query, exp.Lambda, exp.Comprehension, exp.Star, exp.Window, exp.Columns)
"""Inside these nodes, a name need not be a subquery column, or a value may depend on several rows."""
_SIMPLE = (exp.Column, exp.Literal, exp.Paren)


def pull_up_subquery(analysis: Analysis, binder: Binder) -> bool:
    """Flatten the FROM subquery of an aggregating SELECT into it, in place. Return whether anything changed."""
    select = analysis.root
    if not isinstance(select, exp.Select) or present_args(select) - SELECT_PARTS or select.args.get("joins"):
        return False
    sources = sources_of(select)
    if len(sources) != 1 or not isinstance(sources[0], exp.Subquery) or not is_plain_source(sources[0]):
        return False
    inner, name = sources[0].this, fold(sources[0].alias)
    if (
        not isinstance(inner, exp.Select)
        or present_args(inner) - _SUBQUERY_CLAUSES
        or not inner.args.get("from_")
    ):
        return False
    if sources[0].alias_column_names:
        return False
    outputs = _subquery_outputs(inner, binder)
    columns = binder.describe(analysis.text)
    if outputs is None or columns is None or len(columns) != len(select.expressions):
        return False
    if not select.args.get("group") and not any(is_aggregate(node, binder) for node in select.walk()):
        return False
    parts = [
        *select.expressions,
        *(select.args[part] for part in ("where", "group", "having") if select.args.get(part)),
    ]
    if not all(_can_inline(part, name, outputs) for part in parts):
        return False
    names = [column.name for column in columns]
    order = select.args.get("order")
    if order is not None and not _orders_by_results(order, names):
        return False
    for part in parts:
        _inline_columns(part, outputs)
    select.set(
        "expressions",
        [
            exp.alias_(projection.unalias(), called, quoted=True)
            for projection, called in zip(select.expressions, names, strict=True)
        ],
    )
    conditions = [
        condition
        for part in (inner.args.get("where"), select.args.get("where"))
        if part is not None
        for condition in conjuncts(part.this)
    ]
    select.set("from_", inner.args["from_"])
    select.set("joins", inner.args.get("joins"))
    select.set("where", exp.Where(this=exp.and_(*conditions)) if conditions else None)
    return True


def _subquery_outputs(inner: exp.Select, binder: Binder) -> dict[str, exp.Expr] | None:
    """Return the subquery's outputs by folded name, or None unless all are uniquely named per-row values."""
    outputs: dict[str, exp.Expr] = {}
    for projection in inner.expressions:
        value, name = projection.unalias(), fold(projection.alias_or_name)
        if not name or name in outputs:
            return None
        if any(isinstance(node, _OPAQUE) or is_aggregate(node, binder) for node in value.walk()):
            return None
        outputs[name] = value
    return outputs


def _can_inline(part: exp.Expr, name: str, outputs: dict[str, exp.Expr]) -> bool:
    """Return whether every column in `part` is an output of the subquery `name`."""
    if any(isinstance(node, _OPAQUE) and not isinstance(node.parent, exp.Count) for node in part.walk()):
        return False
    return all(
        fold(column.table) in ("", name) and not column.args.get("db") and fold(column.name) in outputs
        for column in part.find_all(exp.Column)
    )


def _orders_by_results(order: exp.Expr, names: list[str]) -> bool:
    """Return whether ORDER BY uses only output column names and ordinals."""
    known = {fold(name) for name in names}
    return all(
        isinstance(item.this, exp.Literal)
        or (isinstance(item.this, exp.Column) and not item.this.table and fold(item.this.name) in known)
        for item in order.expressions
    )


def _inline_columns(part: exp.Expr, outputs: dict[str, exp.Expr]) -> None:
    """Replace each column in `part` by the subquery expression that defines it, in place."""
    for column in list(part.find_all(exp.Column)):
        value = outputs[fold(column.name)].copy()
        column.replace(value if isinstance(value, _SIMPLE) else exp.Paren(this=value))
