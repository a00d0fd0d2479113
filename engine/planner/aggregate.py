"""A block is analyzed for its grouping keys and aggregates, and whether each group is confined to one shard.

`mergeable.py` merges partial aggregates.
"""

from __future__ import annotations

from sqlglot import exp

from ..lazy import dataclass
from ..types import fold
from .analysis import TableRef
from .binder import Binder
from .block import Block, function_name
from .conditions import has_column
from .estimates import CardinalitySource
from .mergeable import merge_obstacle, plain_call


@dataclass(frozen=True, slots=True)
class Grouping:
    """A `Grouping` holds a block's distinct GROUP BY expressions and aggregates, in order of appearance."""

    groups: tuple[exp.Expr, ...]
    aggregates: tuple[exp.Expr, ...]

    @property
    def is_aggregated(self) -> bool:
        """Return whether the SELECT has grouping keys or aggregate calls."""
        return bool(self.groups or self.aggregates)


def grouping_of(block: Block, binder: Binder) -> Grouping | str:
    """Return a SELECT's GROUP BY expressions and aggregate calls, or why two-phase aggregation is impossible."""
    select = block.select
    group = select.args.get("group")
    if group is not None and any(
        value for name, value in group.args.items() if name not in ("expressions", "all")
    ):
        return "grouping sets need all rows in one place"
    several = (exp.Tuple, exp.Rollup, exp.Cube, exp.GroupingSets)
    if group is not None and any(isinstance(item, several) for item in group.expressions):
        return "grouping sets need all rows in one place"
    aggregates: list[exp.Expr] = []
    scope = [*select.expressions, select.args.get("having"), select.args.get("order")]
    for part in scope:
        if part is not None:
            if _has_outer_aggregate(part, block, binder):
                return "a subquery aggregates rows of the outer query"
            _collect_aggregates(part, binder, aggregates)
    groups: list[exp.Expr] = []
    if group is not None and group.args.get("all"):
        for item in select.expressions:
            found: list[exp.Expr] = []
            _collect_aggregates(item, binder, found)
            if not found:
                groups.append(item.unalias())
        if groups and not any(
            group.find(exp.Column, exp.Star, exp.Columns, exp.PositionalColumn) for group in groups
        ):
            return "GROUP BY ALL ignores constants"
    elif group is not None:
        groups += [_group_expression(item, block) for item in group.expressions]
    return Grouping(tuple(dict.fromkeys(groups)), tuple(dict.fromkeys(aggregates)))


def _has_outer_aggregate(part: exp.Expr, block: Block, binder: Binder) -> bool:
    """Return whether a subquery may aggregate only outer columns, which SQL assigns to the outer query."""
    for subquery in part.find_all(exp.Select):
        own = [ref for ref in block.refs if ref.scope is subquery]
        found: list[exp.Expr] = []
        for child in subquery.iter_expressions():
            _collect_aggregates(child, binder, found)
        for aggregate in found:
            columns = list(aggregate.find_all(exp.Column))
            if columns and not any(
                fold(column.table) in ("", fold(ref.name)) and has_column(ref, column.name)
                for column in columns
                for ref in own
            ):
                return True
    return False


def _collect_aggregates(node: exp.Expr, binder: Binder, found: list[exp.Expr]) -> None:
    """Append this query level's outermost aggregates to `found`, skipping subqueries."""
    if isinstance(node, (exp.Subquery, exp.Select)):
        return
    if is_aggregate(node, binder):
        if isinstance(logical := plain_call(node), (exp.LogicalAnd, exp.LogicalOr)):
            # sqlglot writes a cast around an argument that it does not know to be a boolean.
            logical.this.type = "BOOLEAN"
        found.append(node)
        return
    for child in node.iter_expressions():
        _collect_aggregates(child, binder, found)


def is_aggregate(node: exp.Expr, binder: Binder) -> bool:
    """Return whether a node is an aggregate call, possibly wrapped in FILTER."""
    if isinstance(node, (exp.Filter, exp.WithinGroup, exp.IgnoreNulls, exp.AggFunc)):
        return True
    if isinstance(node, exp.Func):
        name = function_name(node)
        known = binder.functions().get(name) if name is not None else None
        return known is not None and known.kind == "aggregate"
    return False


def _group_expression(item: exp.Expr, block: Block) -> exp.Expr:
    """Resolve a GROUP BY item, which may be an ordinal or an output alias, to its expression."""
    projections = block.select.expressions
    if isinstance(item, exp.Literal) and item.is_int:
        position = int(str(item.this))
        if 1 <= position <= len(projections):
            return _unaliased(projections[position - 1])
    # A table column takes precedence over an alias of the same name.
    is_name = isinstance(item, exp.Column) and not item.table
    if is_name and not any(has_column(ref, item.name) for ref in block.own_refs):
        for projection in projections:
            if isinstance(projection, exp.Alias) and fold(projection.alias) == fold(item.name):
                return _unaliased(projection)
    return item


def _unaliased(projection: exp.Expr) -> exp.Expr:
    """Return a select list item's expression without its alias."""
    plain: exp.Expr = projection.unalias()
    return plain


def cardinality_source(select: exp.Select, grouping: Grouping) -> CardinalitySource | None:
    """Return where a SELECT's actual group or row count can be observed: in its RESULT, its PROFILE, or None."""
    parts = {name for name, part in select.args.items() if part}
    if select.parent is not None or parts & {"distinct", "qualify"} or select.find(exp.Explode, exp.Unnest):
        return None
    if not parts & {"having", "limit", "offset"}:
        return CardinalitySource.RESULT
    return CardinalitySource.PROFILE if grouping.groups else None


def unmergeable_reason(grouping: Grouping) -> str | None:
    """Return why the aggregates cannot be merged from partial results, or None if they can."""
    return next((reason for aggregate in grouping.aggregates if (reason := merge_obstacle(aggregate))), None)


def anchor_grouped_by_shard_key(block: Block, grouping: Grouping) -> TableRef | None:
    """Return a table whose whole shard key is in the GROUP BY, so that no group spans shards; or None.

    Only a sharded table that contributes a row to every joined row qualifies.
    """
    grouped = {
        (fold(column.table), fold(column.name))
        for column in grouping.groups
        if isinstance(column, exp.Column)
    }
    own = block.own_refs

    def is_grouped(ref: TableRef, name: str) -> bool:
        if (fold(ref.name), fold(name)) in grouped:
            return True
        alone = sum(has_column(other, name) for other in own) == 1
        return alone and ("", fold(name)) in grouped

    for ref in block.anchors:
        if ref.table.shard_key and all(is_grouped(ref, name) for name in ref.table.shard_key):
            return ref
    return None
