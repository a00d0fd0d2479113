"""The split tier pushes work down to the shards, and builds the SQL that merges their results.

Four shapes of block are pushed down:

- *Local groups*: the block groups by the shard key, so each shard finishes its groups and the gateway collects them.
- *Partial aggregates*: each shard aggregates its rows, and the gateway merges the partial results by group.
- *Top rows*: each shard sorts and limits, or deduplicates, and the gateway repeats that step.
- *All rows*: each shard joins its own rows, if they would otherwise be copied to the gateway first.

sqlglot generates the pushed SQL, so it is used only if DuckDB parses sqlglot's version of the statement the same as the
original.
"""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from enum import Enum
from typing import Any

from sqlglot import exp

from ..lazy import dataclass
from ..types import Column, fold, quote_identifier
from .aggregate import (
    Grouping,
    anchor_grouped_by_shard_key,
    cardinality_source,
    grouping_of,
    unmergeable_reason,
)
from .analysis import TableRef
from .binder import Binder
from .block import Block, as_block, render
from .mergeable import AggregateTypes, TwoPhaseAggregate, two_phase_aggregate, type_sensitive_arguments
from .plan import Fragment, FragmentSlot, Piece, Plan
from .query import Query
from .sqlglot_parser import DIALECT
from .tier import Tier

MAX_GROUPS = 4096
"""Above this many groups, two-phase aggregation costs more than it saves.

On TPC-H's lineitem, split takes 0.86 times as long as gather for 4 groups, 1.03 for 2,500, and 1.26 for 10,000.
"""

MAX_REPEATED_ROWS = 4096
"""Pushdown may be skipped if the shards would redundantly process more reference table rows than this.

On star joins with a calendar over four shards, split takes 1.2 to 2.3 times as long as gather.
"""
_REPEATED_ROW_WEIGHT = 100

_ALIAS = "merged"
"""This is the fragment's alias in its block's merge SQL."""


@dataclass(frozen=True, slots=True)
class PushedBlock:
    """This is a pushed-down block, whose merge SQL is `before`, then the fragment, then `after`."""

    before: str
    fragment: Fragment
    after: str

    def pieces(self) -> tuple[str | FragmentSlot, ...]:
        """Return the gateway's merge query as (leading SQL, placeholder for the shards' rows, trailing SQL)."""
        return self.before, FragmentSlot(self.fragment, _ALIAS), self.after


def split(query: Query, version: int, binder: Binder) -> Plan | str:
    """Return the plan that pushes a query down to the shards, or the reason why it is not pushed."""
    analysis = query.analysis
    pushed = push_block(query, analysis.root, analysis.text, "fragment_1", binder)
    if isinstance(pushed, str):
        return pushed
    merge = pushed.pieces()
    return Plan(Tier.SPLIT, pushed.fragment.reason, pushed.fragment.routes, version, merge=merge)


def push_block(query: Query, select: exp.Expr, text: str, name: str, binder: Binder) -> PushedBlock | str:
    """Split one SELECT into a per-shard query and the SQL that merges its results, or return the reason why not.

    `text` is the SELECT's SQL, and `name` names the per-shard fragment.
    """
    block = as_block(query, select, binder)
    if isinstance(block, str):
        return block
    grouping = grouping_of(block, binder)
    if isinstance(grouping, str):
        return grouping
    shape = _shape_of(block, grouping, copies_rows=query.copies_rows)
    if isinstance(shape, str):
        return shape
    if not query.copies_rows and _repeats_reference_work(block, binder):
        return "each shard would read and hash the same reference tables"
    if not binder.same_meaning(text, block.select.sql(dialect=DIALECT)):
        return "the statement cannot be rewritten without changing its meaning"
    columns = binder.describe(text)
    if columns is None:
        return "it cannot be bound on its own"
    if shape is Shape.PARTIAL_AGGREGATES:
        if not query.copies_rows and _has_many_groups(block, grouping, binder):
            return "it has too many groups to benefit from partial aggregation"
        pushed = _push_partial_aggregates(block, grouping, columns, binder)
    else:
        pushed = _push_whole(block, grouping, columns)
    if isinstance(pushed, str):
        return pushed
    pieces, before, after, states = pushed
    because = _reason(shape, anchor_grouped_by_shard_key(block, grouping))
    used = tuple(query.routes[ref] for ref in block.refs)
    fragment = Fragment(name, pieces, block.shards, used, because, states)
    return PushedBlock(before, fragment, after)


class Shape(Enum):
    """These are the shapes of block that can be pushed down."""

    GROUPS_APART = "groups apart"
    PARTIAL_AGGREGATES = "partial aggregates"
    TOP_ROWS = "top rows"
    ALL_ROWS = "all rows"


def _reason(shape: Shape, grouped_table: TableRef | None) -> str:
    """Return EXPLAIN's explanation of the work that each shard does for a pushed-down SELECT."""
    if shape is Shape.GROUPS_APART and grouped_table is not None:
        return f"grouped by the shard key of {grouped_table.name}: no group spans shards"
    if shape is Shape.PARTIAL_AGGREGATES:
        return "each shard computes partial aggregates, which are then merged"
    if shape is Shape.ALL_ROWS:
        return "each shard joins its own rows, so fewer are sent to the gateway"
    return "each shard sorts, limits or deduplicates its own rows first"


def _shape_of(block: Block, grouping: Grouping, *, copies_rows: bool) -> Shape | str:
    """Return how a SELECT can run on the shards, such as by partial aggregates or top rows, or why it cannot."""
    select = block.select
    distinct = select.args.get("distinct")
    if distinct is not None and distinct.args.get("on"):
        return "DISTINCT ON needs all rows in one place"
    if grouping.is_aggregated:
        if grouping.groups and anchor_grouped_by_shard_key(block, grouping) is not None:
            return Shape.GROUPS_APART
        if distinct is not None:
            return "DISTINCT of aggregates is merged at the gateway"
        return unmergeable_reason(grouping) or Shape.PARTIAL_AGGREGATES
    if select.args.get("having") is not None:
        return "HAVING without aggregates treats all rows as one group"
    if distinct is not None:
        return Shape.TOP_ROWS
    if select.args.get("limit") is not None:
        return Shape.TOP_ROWS
    if copies_rows and len(block.own_refs) > 1:
        return Shape.ALL_ROWS
    return "all rows are part of the result: there is nothing to push down"


Pushed = tuple[tuple[Piece, ...], str, str, tuple[tuple[str, str], ...]]
"""This holds the fragment's SQL, the merge SQL before and after it, and its aggregate state columns."""


def _push_partial_aggregates(
    block: Block, grouping: Grouping, columns: Sequence[Column], binder: Binder
) -> Pushed | str:
    """Return the SQL for partial aggregation on each shard and for merging it at the gateway, or why that fails."""
    select = block.select
    steps = _two_phase_aggregates(block, grouping, binder)
    if steps is None:
        return "the types of the aggregates cannot be determined"
    key, value = _unused_prefix("g", select), _unused_prefix("a", select)
    names: dict[exp.Expr, exp.Expr] = {}
    projections: list[Piece] = []
    for number, group in enumerate(grouping.groups, start=1):
        names[group] = exp.column(f"{key}{number}", table=_ALIAS)
        projections += [*render(group, block), f" AS {key}{number}, "]
    known: dict[str, str] = {}
    states: dict[str, str] = {}
    for aggregate, step in zip(grouping.aggregates, steps, strict=True):
        given: list[str] = []
        for part in step.parts:
            text = f"{part.sql(dialect=DIALECT)}{' EXPORT_STATE' if step.exported else ''}"
            if text not in known:
                known[text] = f"{value}{len(known) + 1}"
                exported = " EXPORT_STATE" if step.exported else ""
                projections += [*render(part, block), f"{exported} AS {known[text]}, "]
            if step.restored is not None:
                states[known[text]] = step.restored
            given.append(f"{_ALIAS}.{known[text]}")
        names[aggregate] = step.merged(given)
    projections.append(str(projections.pop()).removesuffix(", "))
    source = render(_source(select), block)
    text_of: list[Piece] = ["SELECT ", *projections, *_without_star(source)]
    if grouping.groups:
        # Group by position, because a name would resolve to a table column first.
        text_of.append(f" GROUP BY {', '.join(map(str, range(1, len(grouping.groups) + 1)))}")
    merge = _final_aggregate_sql(select, grouping, names, columns)
    return merge if isinstance(merge, str) else (tuple(text_of), *merge, tuple(states.items()))


def _repeats_reference_work(block: Block, binder: Binder) -> bool:
    """Return whether repeating the reference table work on each shard costs more than pushdown saves."""
    if len(block.shards) < 2 or not any(ref.table.is_reference for ref in block.refs):
        return False
    rows = {ref: binder.estimated_rows(f"FROM {ref.node.sql(dialect=DIALECT)}") or 0 for ref in block.refs}
    sharded = [count for ref, count in rows.items() if not ref.table.is_reference]
    repeated = (sum(rows.values()) - sum(sharded)) * (len(block.shards) - 1)
    # Only a join between sharded tables is faster shard by shard.
    return repeated > MAX_REPEATED_ROWS and (
        len(sharded) == 1 or repeated * _REPEATED_ROW_WEIGHT > sum(sharded)
    )


def _has_many_groups(block: Block, grouping: Grouping, binder: Binder) -> bool:
    """Return whether the estimated number of groups is too high for partial aggregation to pay off."""
    if not grouping.groups:
        return False
    groups = ", ".join(group.sql(dialect=DIALECT) for group in grouping.groups)
    rows = binder.estimated_rows(
        f"SELECT 1{_source(block.select).sql(dialect=DIALECT)[8:]} GROUP BY {groups}",
        cardinality_source(block.select, grouping),
    )
    return rows is not None and rows > MAX_GROUPS


def _source(select: exp.Select) -> exp.Select:
    """Return `SELECT *` with the FROM and WHERE clauses of `select`."""
    parts = {name: select.args.get(name) for name in ("from_", "joins", "where")}
    return _select_of({"expressions": [exp.Star()], **parts})


def _select_of(parts: Mapping[str, exp.Expr | Sequence[exp.Expr] | None]) -> exp.Select:
    """Build a SELECT from copies of these clauses, because sqlglot would reparent the originals."""
    return exp.Select(
        **{
            name: part.copy() if isinstance(part, exp.Expr) else [node.copy() for node in part]
            for name, part in parts.items()
            if part
        }
    )


def _two_phase_aggregates(block: Block, grouping: Grouping, binder: Binder) -> list[TwoPhaseAggregate] | None:
    """Return the two phases of each aggregate, or None if DuckDB cannot determine their types."""
    arguments = [type_sensitive_arguments(aggregate) for aggregate in grouping.aggregates]
    listed = [aggregate.sql(dialect=DIALECT) for aggregate in grouping.aggregates]
    # `any_value` has the type of its argument.
    listed += [f"any_value({argument.sql(dialect=DIALECT)})" for given in arguments for argument in given]
    if not listed:
        return []
    described = binder.describe(f"SELECT {', '.join(listed)}{_source(block.select).sql(dialect=DIALECT)[8:]}")
    if described is None:
        return None
    kinds = iter([column.type for column in described])
    results = [next(kinds) for _ in grouping.aggregates]
    others, grouped = grouping.aggregates, bool(grouping.groups)
    return [
        two_phase_aggregate(
            aggregate, others, grouped, AggregateTypes(result, tuple(next(kinds) for _ in given))
        )
        for aggregate, result, given in zip(grouping.aggregates, results, arguments, strict=True)
    ]


def _final_aggregate_sql(
    select: exp.Select,
    grouping: Grouping,
    names: dict[exp.Expr, exp.Expr],
    columns: Sequence[Column],
) -> tuple[str, str] | str:
    """Build the query that merges partial aggregates, as its SQL before and after the relation of the shards' rows.

    Return a reason instead if the select list, HAVING or ORDER BY cannot be rewritten.
    """
    if len(columns) != len(select.expressions):
        return "a star in an aggregated query is merged at the gateway"
    aliases = {fold(column.name) for column in columns}
    parts: list[str] = []
    for projection, column in zip(select.expressions, columns, strict=True):
        merged = _renamed(projection.unalias(), names)
        if _has_unmapped_column(merged, set()):
            return "a result column is neither grouped nor aggregated"
        parts.append(f"{merged.sql(dialect=DIALECT)} AS {quote_identifier(column.name)}")
    before = f"SELECT {', '.join(parts)} FROM "
    after = ""
    if grouping.groups:
        after += f" GROUP BY {', '.join(names[group].sql(dialect=DIALECT) for group in grouping.groups)}"
    having, order = select.args.get("having"), select.args.get("order")
    for clause, renamed in (
        (having, _renamed_having(having, select, names) if having is not None else None),
        (order, _renamed_order(order, select, names) if order is not None else None),
    ):
        if clause is None:
            continue
        if renamed is None:
            return f"{clause.key.upper()} uses a name that could be an input or an output column"
        if _has_unmapped_column(renamed, aliases):
            return f"{clause.key.upper()} uses a column that is neither grouped nor aggregated"
        after += f" {renamed.sql(dialect=DIALECT).strip()}"
    return before, after + _limit_offset_sql(select)


def _push_whole(block: Block, grouping: Grouping, columns: Sequence[Column]) -> Pushed | str:
    """Return SQL that runs a whole SELECT on each shard, and SQL that repeats its DISTINCT, ORDER BY and LIMIT.

    The second runs at the gateway, on numbered columns. Return a reason instead if the SELECT cannot be split.
    """
    select = block.select
    if len(columns) != len(select.expressions):
        return "a star with LIMIT or DISTINCT is merged at the gateway"
    distinct = select.args.get("distinct") is not None
    limit, offset = select.args.get("limit"), select.args.get("offset")
    prefix = _unused_prefix("c", select)
    projections = [
        exp.alias_(projection.unalias().copy(), f"{prefix}{number}")
        for number, projection in enumerate(select.expressions, start=1)
    ]
    keys = _order_keys(select, columns)
    if keys is None or (distinct and any(isinstance(key, exp.Expr) for key, _ in keys)):
        return "ORDER BY uses an expression that is not in the select list"
    sorting: list[tuple[int, str]] = []
    for key, item in keys:
        if isinstance(key, int):
            position = key
        else:
            projections.append(exp.alias_(key.copy(), f"{prefix}{len(projections) + 1}"))
            position = len(projections)
        # The settings `default_order` and `default_null_order` decide whatever is unspecified.
        descends = item.args.get("desc")
        direction = "" if descends is None else " DESC" if descends else " ASC"
        nulls = " NULLS FIRST" if item.args.get("nulls_first") else ""
        sorting.append((position, f"{direction}{nulls}"))
    kept: dict[str, Any] = {"expressions": projections}
    for name in ("from_", "joins", "where", "group", "having", "distinct"):
        kept[name] = select.args.get(name)
    if grouping.groups:
        # Use the expressions, because ordinals and aliases would mean other columns in the fragment.
        kept["group"] = exp.Group(expressions=[group.copy() for group in grouping.groups])
    inner = _select_of(kept)
    text = list(render(inner, block))
    bound = _fragment_limit(limit, offset)
    if bound is not None:
        text.append(_order_by("{}", sorting) + f" LIMIT {bound}")
        # Without parentheses, the LIMIT would apply to the whole union.
        text = ["(", *text, ")"]
    listed = ", ".join(
        f"{prefix}{number} AS {quote_identifier(column.name)}"
        for number, column in enumerate(columns, start=1)
    )
    before = f"SELECT {'DISTINCT ' if distinct else ''}{listed} FROM "
    # With DISTINCT, all sort keys are output columns and can be given by position.
    after = _order_by("{}" if distinct else f"{_ALIAS}.{prefix}{{}}", sorting)
    return tuple(text), before, after + _limit_offset_sql(select), ()


def _unused_prefix(letter: str, select: exp.Select) -> str:
    """Return a prefix, based on `letter`, for numbered fragment columns that collide with no name in the SELECT.

    DuckDB lets WHERE, HAVING and later output columns refer to output aliases, so a generated alias could otherwise
    capture such a reference.
    """
    used = {fold(identifier.name) for identifier in select.find_all(exp.Identifier)}
    while any(name.removeprefix(letter).isdigit() and name.startswith(letter) for name in used):
        letter += "_"
    return letter


def _order_by(name: str, sorting: Sequence[tuple[int, str]]) -> str:
    """Build an ORDER BY from column positions. `name` is a template that turns a position into a column."""
    if not sorting:
        return ""
    return " ORDER BY " + ", ".join(f"{name.format(position)}{suffix}" for position, suffix in sorting)


def _order_keys(
    select: exp.Select, columns: Sequence[Column]
) -> list[tuple[int | exp.Expr, exp.Expr]] | None:
    """Pair each ORDER BY item with its output column number or expression; return None if one is unsupported."""
    order = select.args.get("order")
    keys: list[tuple[int | exp.Expr, exp.Expr]] = []
    items = order.expressions if order is not None else []
    if len(items) == 1 and isinstance(items[0].this, exp.Var) and items[0].name.upper() == "ALL":
        return [(number, items[0]) for number in range(1, len(columns) + 1)]
    for item in items:
        key = item.this if isinstance(item, exp.Ordered) else None
        if key is None or item.args.get("with_fill"):
            return None
        if isinstance(key, exp.Literal):
            if not key.is_int or not 1 <= int(str(key.this)) <= len(columns):
                return None
            keys.append((int(str(key.this)), item))
            continue
        if isinstance(key, exp.Column) and fold(key.name) == "all" and not key.table:
            return None
        number = _result_column(select, key)
        if number is None and _uses_output_alias(key, select):
            return None
        keys.append((key if number is None else number, item))
    return keys


def _result_column(select: exp.Select, key: exp.Expr) -> int | None:
    """Return the number of the output column that a sort key means, or None. Aliases take precedence."""
    name = fold(key.name) if isinstance(key, exp.Column) and not key.table else None
    projections = list(enumerate(select.expressions, start=1))
    for number, projection in projections:
        if isinstance(projection, exp.Alias) and fold(projection.alias) == name:
            return number
    return next((number for number, projection in projections if projection.unalias() == key), None)


def _uses_output_alias(node: exp.Expr, select: exp.Select) -> bool:
    """Return whether an expression uses a name that is also an output alias, and so is ambiguous."""
    aliases = {fold(item.alias) for item in select.expressions if isinstance(item, exp.Alias)}
    return any(not column.table and fold(column.name) in aliases for column in node.find_all(exp.Column))


def _fragment_limit(limit: exp.Expr | None, offset: exp.Expr | None) -> str | None:
    """Return LIMIT plus OFFSET as the SQL for each shard's row limit, or None if shards must return all rows."""
    if limit is None:
        return None
    count = limit.expression
    if not isinstance(limit, exp.Limit) or limit.args.get("limit_options"):
        return None
    if not isinstance(count, exp.Literal) or count.is_string or not str(count.this).isdigit():
        return None
    skip = offset.expression if offset is not None else None
    if skip is None:
        return str(count.this)
    if not isinstance(skip, exp.Literal) or not str(skip.this).isdigit():
        return None
    return str(int(str(count.this)) + int(str(skip.this)))


def _limit_offset_sql(select: exp.Select) -> str:
    """Return the LIMIT and OFFSET clauses for the merge SQL."""
    parts = [select.args.get("limit"), select.args.get("offset")]
    return "".join(f" {part.sql(dialect=DIALECT).strip()}" for part in parts if part is not None)


def _renamed(node: exp.Expr, names: dict[exp.Expr, exp.Expr]) -> exp.Expr:
    """Replace each grouping key and aggregate in `node` with its merge expression.

    Subqueries are left unchanged, since the same text may mean other columns there. `_has_unmapped_column` then detects
    them.
    """

    def renamed(part: exp.Expr) -> exp.Expr:
        known = names.get(part)
        if known is None or part.find_ancestor(exp.Select, exp.SetOperation, exp.Subquery) is not None:
            return part
        return known.copy()

    return node.copy().transform(renamed)


def _renamed_having(having: exp.Expr, select: exp.Select, names: dict[exp.Expr, exp.Expr]) -> exp.Expr | None:
    """Rewrite HAVING to use the merged partial aggregates and keys, or return None if it uses an output alias."""
    return None if _uses_output_alias(having, select) else _renamed(having, names)


def _renamed_order(order: exp.Expr, select: exp.Select, names: dict[exp.Expr, exp.Expr]) -> exp.Expr | None:
    """Rewrite ORDER BY to use output ordinals or the merged partial aggregates; return None if a name is ambiguous."""
    order = order.copy()
    for item in order.expressions:
        if isinstance(item.this, exp.Literal):
            continue  # A literal here is an ordinal, never an output value.
        number = _result_column(select, item.this)
        if number is not None:
            item.set("this", exp.Literal.number(number))
        elif _uses_output_alias(item.this, select):
            return None
        else:
            item.set("this", _renamed(item.this, names))
    return order


def _has_unmapped_column(node: exp.Expr, aliases: set[str]) -> bool:
    """Return whether an expression still uses a table column that the fragment does not provide."""
    return any(
        column.table != _ALIAS and (column.table or fold(column.name) not in aliases)
        for column in node.find_all(exp.Column)
    )


def _without_star(pieces: Sequence[Piece]) -> list[Piece]:
    """Return the SQL after `SELECT *`."""
    first, *rest = pieces
    return [" " + str(first).removeprefix("SELECT *").lstrip(), *rest]
