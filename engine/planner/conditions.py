"""The planner collects the filters and join equalities that apply to each table reference.

A condition applies to a reference only if a row that fails it cannot affect the result, taking outer joins into
account. Missing a condition costs time, never rows.

`comparison.py` parses single comparisons, `route.py` selects shards, and `colocation.py` checks alignment.
"""

from __future__ import annotations

from collections.abc import Callable
from dataclasses import replace
from itertools import takewhile

from sqlglot import exp

from ..catalog.objects import Table
from ..lazy import dataclass
from ..types import INTEGER_TYPES, fold
from .analysis import Analysis, TableRef, conjuncts, resolve, source_count
from .comparison import Comparison, Operator, comparison_of
from .derived_tables import origin_of
from .sqlglot_parser import DIALECT


@dataclass(frozen=True, slots=True)
class JoinEquality:
    """A `JoinEquality` is a directed column equality: a row of `target` matters only if it matches a row of
    `source`."""

    source: TableRef
    source_column: str
    target: TableRef
    target_column: str
    text: str


@dataclass(slots=True)
class Conditions:
    """`Conditions` holds the comparisons on each table reference, and the links between references."""

    comparisons: dict[TableRef, list[Comparison]]
    links: list[JoinEquality]


def collect(
    analysis: Analysis, is_collated: Callable[[Table], bool], calls_macro: Callable[[str], bool] | None = None
) -> Conditions:
    """Collect each table's constant filters and the join equalities, and propagate the filters across the joins.

    `is_collated` returns whether a table may have a column with a collation. Filters on subqueries count only if
    `calls_macro` rules out a macro, which may hide a window function or read a CTE.
    """
    conditions = Conditions({ref: [] for ref in analysis.refs}, [])
    seen: set[int] = set()
    for ref in analysis.refs:
        if id(ref.scope) not in seen:
            seen.add(id(ref.scope))
            _collect_scope(analysis, ref.scope, conditions)
    if calls_macro is not None and not calls_macro(analysis.text):
        for select in analysis.root.find_all(exp.Select):
            if source_count(select) > len(analysis.refs_of(select)):
                _collect_derived(analysis, select, conditions)
    _propagate(conditions, is_collated)
    return conditions


def _collect_derived(analysis: Analysis, select: exp.Select, conditions: Conditions) -> None:
    """Add the filters that a query has on its subqueries and CTEs to the tables that these read."""
    where = select.args.get("where")
    for column, comparison in filter(None, map(comparison_of, conjuncts(where and where.this))):
        # An outer join on the way may supply the NULL that such a condition accepts.
        accepts_null = comparison.operator in (Operator.IS_NULL, Operator.IS_NOT_DISTINCT)
        if not accepts_null and (origin := origin_of(analysis, select, column)) is not None:
            ref, name = origin
            if not is_position_sensitive(ref, ref.scope):
                conditions.comparisons[ref].append(replace(comparison, column=name))


def _collect_scope(analysis: Analysis, scope: exp.Expr, conditions: Conditions) -> None:
    """Add the filters and join equalities in one SELECT's or write's WHERE and joins to `conditions`."""
    refs = analysis.refs_of(scope)
    nullable = {ref for ref in refs if null_supplying(ref, scope)}
    allowed = {ref for ref in refs if not is_position_sensitive(ref, scope)}
    where = scope.args.get("where")
    for condition in conjuncts(where.this if where is not None else None):
        _collect_condition(analysis, scope, condition, conditions, allowed, nullable)
    for join in scope.args.get("joins") or []:
        _collect_join(analysis, scope, join, conditions)


def _collect_condition(
    analysis: Analysis,
    scope: exp.Expr,
    condition: exp.Expr,
    conditions: Conditions,
    allowed: set[TableRef],
    nullable: set[TableRef],
) -> None:
    """Record a condition as a constant filter or a join equality of the `allowed` references, if it is either.

    An outer join may NULL-extend the references in `nullable`.
    """
    found = comparison_of(condition)
    if found is not None:
        ref = resolve(analysis, scope, found[0])
        # A condition that accepts NULL cannot filter the nullable side of an outer join.
        accepts_null = found[1].operator in (Operator.IS_NULL, Operator.IS_NOT_DISTINCT)
        if ref in allowed and not (ref in nullable and accepts_null):
            conditions.comparisons[ref].append(found[1])
        return
    if isinstance(condition, exp.In):
        _collect_membership(analysis, scope, condition, conditions, allowed)
    if isinstance(condition, exp.EQ):
        left, right = condition.left.unnest(), condition.right.unnest()
        if isinstance(left, exp.Column) and isinstance(right, exp.Column):
            _record_equality(analysis, scope, (left, right), condition, conditions, allowed)


_IN_SUBQUERY_CLAUSES = frozenset({"expressions", "from_", "joins", "where", "group", "having", "distinct"})


def _collect_membership(
    analysis: Analysis, scope: exp.Expr, condition: exp.In, conditions: Conditions, allowed: set[TableRef]
) -> None:
    """Record `x IN (SELECT y …)` as a join equality of x and y, if rows with another y cannot affect the result."""
    subquery = condition.args.get("query")
    inner = subquery.unnest() if subquery is not None else None
    if (
        not isinstance(inner, exp.Select)
        or {name for name, value in inner.args.items() if value} - _IN_SUBQUERY_CLAUSES
    ):
        return
    given, distinct, group = inner.expressions, inner.args.get("distinct"), inner.args.get("group")
    if len(given) != 1 or not isinstance(given[0], exp.Column) or (distinct and distinct.args.get("on")):
        return
    if given[0] not in group.expressions if group is not None else inner.args.get("having") is not None:
        return
    inner_ref, outer_column = resolve(analysis, inner, given[0]), condition.this.unnest()
    outer_ref = resolve(analysis, scope, outer_column) if isinstance(outer_column, exp.Column) else None
    if inner_ref is None or outer_ref is None or outer_ref not in allowed or null_supplying(inner_ref, inner):
        return
    text = condition.sql(dialect=DIALECT)
    conditions.links.append(JoinEquality(outer_ref, outer_column.name, inner_ref, given[0].name, text))
    conditions.links.append(JoinEquality(inner_ref, given[0].name, outer_ref, outer_column.name, text))


def _record_equality(
    analysis: Analysis,
    scope: exp.Expr,
    columns: tuple[exp.Column, exp.Column],
    condition: exp.Expr,
    conditions: Conditions,
    targets: set[TableRef],
) -> None:
    """Record a join equality of two tables' columns, so that filters can propagate to the tables in `targets`."""
    owners = [_resolve_outwards(analysis, scope, column) for column in columns]
    text = condition.sql(dialect=DIALECT)
    for source, target in ((0, 1), (1, 0)):
        origin, destination = owners[source], owners[target]
        if origin is None or destination is None or destination not in targets or origin is destination:
            continue
        conditions.links.append(
            JoinEquality(origin, columns[source].name, destination, columns[target].name, text)
        )


def _resolve_outwards(analysis: Analysis, scope: exp.Expr, column: exp.Column) -> TableRef | None:
    """Return the table reference that owns a column, or None. A qualified column is also sought in outer queries."""
    found = resolve(analysis, scope, column)
    if found is not None or not column.table:
        return found
    if any(fold(source) == fold(column.table) for source in _source_names(scope)):
        return None
    outer = scope.parent
    while outer is not None and not isinstance(outer, exp.Select):
        outer = outer.parent
    return None if outer is None else _resolve_outwards(analysis, outer, column)


def _joined(scope: exp.Expr) -> list[exp.Expr | None]:
    """Return the FROM source of `scope` (None without one), followed by the source of each join."""
    from_clause = scope.args.get("from_")
    joins = scope.args.get("joins") or []
    return [None if from_clause is None else from_clause.this, *(join.this for join in joins)]


def _source_names(scope: exp.Expr) -> list[str]:
    """Return the alias or name of each relation in a statement's FROM clause and joins."""
    return [source.alias_or_name for source in _joined(scope) if source is not None]


def _collect_join(analysis: Analysis, scope: exp.Expr, join: exp.Join, conditions: Conditions) -> None:
    """Record a join's ON or USING conditions for the sides that they filter."""
    here = next((ref for ref in analysis.refs_of(scope) if ref.node is join.this), None)
    earlier = set(refs_before(analysis, scope, join))
    side, kind, method = join.side.upper(), join.kind.upper(), join.method.upper()
    if side == "FULL" or method in ("POSITIONAL", "NATURAL", "ASOF"):
        return
    filtered_right = {here} if here is not None and side != "RIGHT" else set()
    filtered_left = earlier if (not side and kind != "ANTI") or side == "RIGHT" else set()
    filtered_left = {ref for ref in filtered_left if not is_position_sensitive(ref, scope)}
    allowed = filtered_right | filtered_left
    nullable = {ref for ref in allowed if null_supplying(ref, scope)}
    for condition in conjuncts(join.args.get("on")):
        _collect_condition(analysis, scope, condition, conditions, allowed, nullable)
    for name in join.args.get("using") or []:
        owners = [ref for ref in earlier if has_column(ref, name.name)]
        if here is None or len(owners) != 1 or len(earlier) != len(_sources_before(scope, join)):
            continue
        column = name.name
        text = f"USING ({column})"
        if here in filtered_right:
            conditions.links.append(JoinEquality(owners[0], column, here, column, text))
        if owners[0] in filtered_left:
            conditions.links.append(JoinEquality(here, column, owners[0], column, text))


def has_column(ref: TableRef, name: str) -> bool:
    """Return whether the table of `ref` has a column of this name."""
    return fold(name) in ref.column_names


def refs_before(analysis: Analysis, scope: exp.Expr, join: exp.Join) -> list[TableRef]:
    """Return the table references to the left of a join in a statement's FROM clause."""
    nodes = _sources_before(scope, join)
    return [ref for ref in analysis.refs_of(scope) if any(ref.node is node for node in nodes)]


def _sources_before(scope: exp.Expr, join: exp.Join) -> list[exp.Expr]:
    """Return the relations to the left of a join in its FROM clause, whether or not they are tables."""
    before = takewhile(lambda source: source is not join.this, _joined(scope))
    return [source for source in before if source is not None]


def _join_position(ref: TableRef, scope: exp.Expr) -> int | None:
    """Return 0 if `ref` is the FROM source of `scope`, n if it is the n-th join's, and otherwise None."""
    return next((index for index, source in enumerate(_joined(scope)) if source is ref.node), None)


def null_supplying(ref: TableRef, scope: exp.Expr) -> bool:
    """Return whether an outer join in `scope` can fill the columns of `ref` with NULL."""
    joins, position = scope.args.get("joins") or [], _join_position(ref, scope)
    if position is None:
        # The table is in parentheses or an unknown position, so assume the worst.
        return True
    own_side = joins[position - 1].side.upper() if position else ""
    return own_side in ("LEFT", "FULL") or any(
        join.side.upper() in ("RIGHT", "FULL") for join in joins[position:]
    )


def is_position_sensitive(ref: TableRef, scope: exp.Expr) -> bool:
    """Return whether filtering `ref` early could change which other rows are selected.

    This holds for sampled tables, the inputs of a POSITIONAL join, and the right side of an ASOF join, where removing
    the nearest row promotes another. Even rows absent from the result must then be read.
    """
    if scope.args.get("sample") is not None or ref.node.args.get("sample") is not None:
        return True
    if not any(join.method.upper() in ("ASOF", "POSITIONAL") for join in scope.find_all(exp.Join)):
        return False
    joins, position = scope.args.get("joins") or [], _join_position(ref, scope)
    if position is None:
        return True  # The table is in parentheses, so assume the worst.
    own_method = joins[position - 1].method.upper() if position else ""
    return own_method == "ASOF" or any(
        join.method.upper() == "POSITIONAL" for join in joins[max(position - 1, 0) :]
    )


def _propagate(conditions: Conditions, is_collated: Callable[[Table], bool]) -> None:
    """Copy each column's constant filters to the columns that joins equate with it, until nothing changes."""
    changed = True
    while changed:
        changed = False
        for link in conditions.links:
            source_filters = [
                comparison
                for comparison in conditions.comparisons[link.source]
                if fold(comparison.column) == fold(link.source_column)
                and comparison.operator not in (Operator.IS_NULL, Operator.IS_NOT_DISTINCT)
            ]
            if not source_filters or not _compare_alike(link, is_collated):
                continue
            for comparison in source_filters:
                propagated = Comparison(
                    link.target_column,
                    comparison.operator,
                    comparison.constants,
                    f"{comparison.text} and {link.text}"
                    if link.text not in comparison.text
                    else comparison.text,
                )
                known = conditions.comparisons[link.target]
                if not any(
                    (other.column, other.operator, other.constants)
                    == (propagated.column, propagated.operator, propagated.constants)
                    for other in known
                ):
                    known.append(propagated)
                    changed = True


def _compare_alike(link: JoinEquality, is_collated: Callable[[Table], bool]) -> bool:
    """Return whether a constant compares the same way with both columns of a join equality.

    '10' is above '9' as a number but below it as text, and 'A' equals 'a' under the NOCASE collation.
    """
    kinds = {_type_of(link.source, link.source_column), _type_of(link.target, link.target_column)}
    if kinds == {"VARCHAR"}:
        return not is_collated(link.source.table)
    return len(kinds) == 1 or kinds <= INTEGER_TYPES


def _type_of(ref: TableRef, name: str) -> str | None:
    """Return the DuckDB type of a referenced table's column, or None if there is no such column."""
    return next((column.type for column in ref.table.columns if fold(column.name) == fold(name)), None)
