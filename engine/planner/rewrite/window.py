"""This rule rewrites a correlated aggregate as a window over rows that the outer query has already joined.

`… FROM lineitem, part WHERE l_partkey = p_partkey AND p_brand = 'Brand#23' AND l_quantity < (SELECT 0.2 *
avg(l_quantity) FROM lineitem WHERE l_partkey = p_partkey)` scans lineitem twice. For each part, the subquery sees
exactly the rows that the join has, so `avg(l_quantity) OVER (PARTITION BY p_partkey)` is the same value. This is known
as WinMagic (Zuzarte et al., SIGMOD 2003). On four shards, TPC-H query 17 improves from 1.1 to 0.6 times the run time of
a single DuckDB, and query 2 from 2.3 to 1.5.

The join may repeat these rows, but all equally often. That preserves `min`, `max` and `avg`, but not sums and counts. A
window sorts all rows of the join, so the rule applies only if a filter on another table keeps the join small.
"""

from __future__ import annotations

import re

from sqlglot import exp

from ...lazy import dataclass
from ...types import fold
from ..aggregate import is_aggregate
from ..analysis import Analysis, TableRef
from ..binder import Binder
from ..block import SELECT_PARTS
from ..conditions import has_column
from ..sqlglot_parser import DIALECT
from .eager_select import select_of
from .join import OPAQUE, are_inner, conditions_of, joins_two_tables, tables_of, tables_used
from .names import fresh_name, is_relation, owning_table, present_args

_COMPARISONS = (exp.EQ, exp.NEQ, exp.LT, exp.LTE, exp.GT, exp.GTE)
_SUBQUERY_CLAUSES = frozenset({"expressions", "from_", "joins", "where"})
_EXACT_MEAN = re.compile(r"U?(?:TINY|SMALL)INT|U?INTEGER|DECIMAL\((?:\d|1[0-8]),\d+\)")
"""The mean of these types is a quotient of two integers, however often each row is repeated."""


@dataclass(frozen=True, slots=True)
class _Candidate:
    """A candidate is a comparison with a correlated aggregate `subquery`.

    `others` are the outer query's remaining conditions. `moved` maps each table of the subquery to the same table in
    the outer query. `keys` are the outer columns by which the subquery is correlated.
    """

    condition: exp.Expr
    subquery: exp.Select
    others: list[exp.Expr]
    moved: dict[TableRef, TableRef]
    keys: list[exp.Column]


def correlated_as_windows(analysis: Analysis, binder: Binder) -> bool:
    """Rewrite eligible correlated aggregates as windows, in place. Return whether anything changed."""
    changed = False
    for select in list(analysis.root.find_all(exp.Select)):
        candidate = _candidate(analysis, select, binder) if _is_eligible_outer_query(select) else None
        written = None if candidate is None else _rewrite_with_window(analysis, select, candidate, binder)
        if written is not None:
            for name in SELECT_PARTS:
                select.set(name, written.args.get(name))
            changed = True
    return changed


def _is_eligible_outer_query(select: exp.Select) -> bool:
    """Return whether a SELECT is used as a relation, with only inner joins, ordinary clauses and no DISTINCT ON."""
    if (
        not is_relation(select)
        or present_args(select) - SELECT_PARTS
        or not are_inner(select.args.get("joins") or [])
    ):
        return False
    distinct = select.args.get("distinct")
    return distinct is None or distinct.args.get("on") is None


def _candidate(analysis: Analysis, select: exp.Select, binder: Binder) -> _Candidate | None:
    """Return the SELECT's comparison with a correlated aggregate if a window can replace it profitably, or None."""
    tables = tables_of(analysis, select)
    conditions = conditions_of(select)
    compared = [condition for condition in conditions if condition.find(exp.Query) is not None]
    if not tables or len(compared) != 1:
        return None
    subquery = _compared_subquery(compared[0])
    others = [condition for condition in conditions if condition is not compared[0]]
    known = {id(condition): tables_used(analysis, select, condition) for condition in others}
    if subquery is None or not all(known.values()) or not _is_windowable_aggregate(subquery, binder):
        return None
    moved = _same_tables(analysis, subquery, tables)
    keys = None if moved is None else _correlation_keys(analysis, select, subquery, moved, others)
    if moved is None or keys is None:
        return None
    inside = set(moved.values())
    # Without a filter on another table, the window would sort too many rows.
    if not any(refs and not refs & inside for refs in known.values()):
        return None
    return _Candidate(compared[0], subquery, others, moved, keys)


def _compared_subquery(condition: exp.Expr) -> exp.Select | None:
    """Return the subquery that a condition compares with a plain expression, or None."""
    if not isinstance(condition, _COMPARISONS):
        return None
    sides = [condition.left, condition.right]
    queries = [
        side.this for side in sides if isinstance(side, exp.Subquery) and not present_args(side) - {"this"}
    ]
    if len(queries) != 1 or not isinstance(queries[0], exp.Select):
        return None
    other = next(side for side in sides if side is not queries[0].parent)
    return None if other.find(*OPAQUE) is not None else queries[0]


def _is_windowable_aggregate(subquery: exp.Select, binder: Binder) -> bool:
    """Return whether a SELECT yields one row with a single expression over `min`, `max` and `avg`."""
    if present_args(subquery) - _SUBQUERY_CLAUSES or len(subquery.expressions) != 1:
        return False
    item = subquery.expressions[0].unalias()
    found = [node for node in item.walk() if is_aggregate(node, binder)]
    plain = all(
        isinstance(node, (exp.Min, exp.Max, exp.Avg)) and not present_args(node) - {"this"} for node in found
    )
    apart = [column for column in item.find_all(exp.Column) if column.find_ancestor(exp.AggFunc) is None]
    opaque = item.find(*OPAQUE, exp.Distinct, exp.Filter, exp.Order) is not None
    return bool(found) and plain and not apart and not opaque


def _same_tables(
    analysis: Analysis, subquery: exp.Select, tables: list[TableRef]
) -> dict[TableRef, TableRef] | None:
    """Map the subquery's tables to the outer query's. Return None unless each occurs there exactly once."""
    own = tables_of(analysis, subquery)
    if not own or not are_inner(subquery.args.get("joins") or []):
        return None
    moved: dict[TableRef, TableRef] = {}
    for ref in own:
        same = [other for other in tables if other.table is ref.table]
        if len(same) != 1 or same[0] in moved.values():
            return None
        moved[ref] = same[0]
    return moved


def _correlation_keys(
    analysis: Analysis,
    select: exp.Select,
    subquery: exp.Select,
    moved: dict[TableRef, TableRef],
    others: list[exp.Expr],
) -> list[exp.Column] | None:
    """Return the correlation keys, or None unless the outer query joins exactly the subquery's rows for each."""
    inside = set(moved.values())
    needed: list[exp.Expr] = []
    keys: list[exp.Column] = []
    for condition in conditions_of(subquery):
        around = _outer_columns(analysis, select, subquery, condition, inside)
        if around is None:
            return None
        needed.append(_qualify_columns(analysis, select, subquery, condition, moved))
        if around:
            if len(around) != 1 or not joins_two_tables(condition, None):
                return None
            keys.append(around[0])
    there = [
        _qualify_columns(analysis, select, select, condition, {})
        for condition in others
        if (tables_used(analysis, select, condition) or set()) & inside
    ]
    if not keys or not all(_is_among(condition, there) for condition in needed):
        return None
    return keys if all(_is_among(condition, needed) for condition in there) else None


def _outer_columns(
    analysis: Analysis, select: exp.Select, subquery: exp.Select, condition: exp.Expr, inside: set[TableRef]
) -> list[exp.Column] | None:
    """Return the outer columns in a condition of the subquery, or None if any name is uncertain."""
    if condition.find(*OPAQUE) is not None:
        return None
    found: list[exp.Column] = []
    for column in condition.find_all(exp.Column):
        if owning_table(analysis, subquery, column) is not None:
            continue
        # A table or column of the subquery would shadow the outer name.
        if any(has_column(ref, column.name) for ref in analysis.refs_of(subquery)) and not column.table:
            return None
        if any(fold(ref.name) == fold(column.table) for ref in analysis.refs_of(subquery)):
            return None
        ref = owning_table(analysis, select, column)
        if ref is None or ref in inside:
            return None
        found.append(column)
    return found


def _qualify_columns(
    analysis: Analysis,
    select: exp.Select,
    scope: exp.Select,
    expression: exp.Expr,
    moved: dict[TableRef, TableRef],
) -> exp.Expr:
    """Return an expression of `scope` with every column qualified by its table in the outer query."""

    def located(node: exp.Expr) -> exp.Expr:
        if not isinstance(node, exp.Column):
            return node
        ref = owning_table(analysis, scope, node) or owning_table(analysis, select, node)
        if ref is None:
            return node
        return exp.column(fold(node.name), table=moved.get(ref, ref).name, quoted=True)

    return expression.copy().transform(located)


def _is_among(condition: exp.Expr, others: list[exp.Expr]) -> bool:
    """Return whether `others` contains the condition. The sides of an equality may be swapped."""
    turned = (
        exp.EQ(this=condition.right, expression=condition.left) if isinstance(condition, exp.EQ) else None
    )
    return any(other in (condition, turned) for other in others)


def _rewrite_with_window(
    analysis: Analysis, select: exp.Select, candidate: _Candidate, binder: Binder
) -> exp.Select | None:
    """Return a new SELECT in which a window function in a derived table replaces the correlated aggregate.

    Return None if a name cannot be resolved with certainty, or an average might change.
    """
    item = candidate.subquery.expressions[0].unalias()
    for mean in item.find_all(exp.Avg):
        described = binder.describe(select_of(list(candidate.moved), [mean.this], []).sql(dialect=DIALECT))
        if described is None or not _EXACT_MEAN.fullmatch(described[0].type):
            return None
    columns = binder.describe(select.sql(dialect=DIALECT))
    if columns is None or len(columns) != len(select.expressions):
        return None
    derived = _Derived(analysis, select, fresh_name(analysis.root, "window"), {})

    def windowed(node: exp.Expr) -> exp.Expr:
        if not isinstance(node, (exp.Min, exp.Max, exp.Avg)):
            return node
        return exp.Window(this=node, partition_by=[key.copy() for key in candidate.keys])

    value = _qualify_columns(analysis, select, candidate.subquery, item, candidate.moved).transform(windowed)
    bound = exp.column("bound", table=derived.alias)
    query = candidate.subquery.parent
    comparison = candidate.condition.copy()
    side = "this" if candidate.condition.this is query else "expression"
    comparison.set(side, bound)
    written = exp.Select(
        expressions=[
            exp.alias_(derived.outside(item.unalias()), column.name, quoted=True)
            for item, column in zip(select.expressions, columns, strict=True)
        ]
    )
    aliases = {fold(item.alias) for item in select.expressions if isinstance(item, exp.Alias)}
    if not _sorts_by_plain_names(select.args.get("order"), aliases):
        return None
    for clause in ("group", "having", "order", "limit", "offset", "distinct"):
        if (part := select.args.get(clause)) is not None:
            written.set(clause, derived.outside(part, aliases if clause == "order" else frozenset()))
    written.set("where", exp.Where(this=derived.outside(comparison)))
    if derived.columns is None:
        return None
    listed = [exp.alias_(column.copy(), name) for column, name in derived.columns.values()]
    inner = exp.Select(
        expressions=[*listed, exp.alias_(value, "bound")],
        from_=select.args["from_"].copy(),
        joins=[exp.Join(this=join.this.copy()) for join in select.args.get("joins") or []],
        where=exp.Where(this=exp.and_(*(condition.copy() for condition in candidate.others))),
    )
    alias = exp.TableAlias(this=exp.to_identifier(derived.alias))
    written.set("from_", exp.From(this=exp.Subquery(this=inner, alias=alias)))
    return written


def _sorts_by_plain_names(order: exp.Expr | None, aliases: set[str]) -> bool:
    """Return whether ORDER BY uses aliases only as bare keys. In an expression they may mean table columns."""
    items = order.expressions if order is not None else []
    return not any(
        column is not item.this and not column.table and fold(column.name) in aliases
        for item in items
        for column in item.find_all(exp.Column)
    )


@dataclass(slots=True)
class _Derived:
    """This class collects the columns of the derived table `alias`. An uncertain name sets `columns` to None."""

    analysis: Analysis
    select: exp.Select
    alias: str
    columns: dict[tuple[TableRef, str], tuple[exp.Column, str]] | None

    def outside(self, expression: exp.Expr, aliases: set[str] | frozenset[str] = frozenset()) -> exp.Expr:
        """Return a copy of an expression that reads the derived table, and add the columns that it needs to that table.

        Names in `aliases` keep referring to result columns.
        """
        if expression.find(*OPAQUE, exp.Star) is not None and not _counts_only(expression):
            self.columns = None

        def renamed(node: exp.Expr) -> exp.Expr:
            if not isinstance(node, exp.Column) or fold(node.table) == self.alias:
                return node
            if not node.table and fold(node.name) in aliases:
                return node
            ref = owning_table(self.analysis, self.select, node)
            if ref is None or self.columns is None:
                self.columns = None
                return node
            name = f"column_{len(self.columns) + 1}"
            _, name = self.columns.setdefault((ref, fold(node.name)), (node, name))
            return exp.column(name, table=self.alias)

        return expression.copy().transform(renamed)


def _counts_only(expression: exp.Expr) -> bool:
    """Return whether an expression has no subquery, lambda, comprehension or window, and no star but `count(*)`."""
    stars = list(expression.find_all(exp.Star))
    opaque = expression.find(*OPAQUE) is not None
    return not opaque and all(isinstance(star.parent, exp.Count) for star in stars)
