"""Rewrite rules are applied to a statement before it is gathered.

Over a union of shards DuckDB loses some optimizations that it has for a table: shared scans of correlated subqueries,
distinct counts, and aggregates pushed below joins. The rules rewrite statements so that they do not depend on these.

A rewritten statement returns the same rows, names and types, except for the last bits of floating-point sums. It may
fail on a value that the original never evaluates, in which case the caller must run the original. `planner.py` decides
when to rewrite, and each rule's module states its preconditions.
"""

from __future__ import annotations

from collections.abc import Callable
from functools import partial

from sqlglot import exp

from ...catalog.model import Catalog
from ...lazy import dataclass
from ..analysis import Analysis, analyse
from ..binder import Binder
from ..sqlglot_parser import DIALECT
from ..statistics import Statistics
from .common_joins import share_joins
from .common_subqueries import share_subqueries
from .eager_aggregation import aggregate_before_joins
from .names import hides_names, is_repeatable
from .reduction import reduce_largest
from .self_join import self_joins_as_groups
from .semijoin import exists_as_joins
from .star_parts import aggregate_facts_first
from .subquery_pullup import pull_up_subquery
from .totals import fuse_totals
from .window import correlated_as_windows


@dataclass(frozen=True, slots=True)
class Rewritten:
    """This is the equivalent statement that the rules produced. `reason` describes the rewrites."""

    analysis: Analysis
    reason: str


@dataclass(frozen=True, slots=True)
class _Rule:
    """A rule applies to trees that contain a `needs` node. `change` edits the tree and returns whether it did."""

    change: Callable[[Analysis, Binder], bool]
    needs: type[exp.Expr]
    reason: str


_SHUFFLE_RULES = (
    _Rule(
        pull_up_subquery,
        exp.Subquery,
        "a join-only subquery is flattened into the outer query",
    ),
)
"""These rules pay off only where moving rows has a cost."""

_RULES = (
    _Rule(share_subqueries, exp.Subquery, "a repeated subquery is run once"),
    _Rule(fuse_totals, exp.Subquery, "aggregates over the same tables are computed in one pass"),
    _Rule(self_joins_as_groups, exp.NEQ, "a self-join is rewritten as GROUP BY"),
    _Rule(
        correlated_as_windows,
        exp.Subquery,
        "a correlated aggregate is computed from the rows already joined",
    ),
    _Rule(share_joins, exp.Join, "a repeated join is run once"),
    _Rule(exists_as_joins, exp.Exists, "EXISTS is rewritten as a semi or anti join"),
    _Rule(aggregate_before_joins, exp.Group, "rows are aggregated by the join key before they are joined"),
    _Rule(reduce_largest, exp.Join, "the largest table is reduced by the join keys of a filtered table"),
)


def _rules(statistics: Statistics | None, *, moves: bool) -> tuple[_Rule, ...]:
    """Return the query rewrite rules to try, in order.

    Subquery pull-up is added if shuffling rows has a cost (`moves`), or else star-join pre-aggregation if there are
    statistics.
    """
    if moves:
        return (*_SHUFFLE_RULES, *_RULES)
    if statistics is None:
        return _RULES
    because = "facts are aggregated by their keys before dimensions are joined"
    return (*_RULES, _Rule(partial(aggregate_facts_first, statistics=statistics), exp.Join, because))


def rewrite(
    analysis: Analysis,
    catalog: Catalog,
    binder: Binder,
    *,
    moves: bool = False,
    statistics: Statistics | None = None,
) -> Rewritten | None:
    """Return an equivalent query optimized for sharded tables, with the rewrites used, or None if no rule applies.

    The original is unchanged. `moves` says whether shuffling rows has a cost. Without the shards' `statistics`, rules
    that need them are skipped.
    """
    if (
        not isinstance(analysis.root, exp.Query)
        or not is_repeatable(analysis.root, binder)
        or hides_names(analysis.root)
    ):
        return None
    current, draft = analysis, None
    reasons: list[str] = []
    for rule in _rules(statistics, moves=moves):
        if current.root.find(rule.needs) is None:
            continue
        # Parse again, because a matching rule edits the tree and the caller still needs the original.
        draft = draft or analyse(current.text, catalog)
        if draft is None or not rule.change(draft, binder):
            continue
        changed, draft = _validate_rewrite(current, draft, catalog, binder), None
        if changed is not None:
            current = changed
            reasons.append(rule.reason)
    return Rewritten(current, "; ".join(reasons)) if reasons else None


def _validate_rewrite(
    analysis: Analysis, draft: Analysis, catalog: Catalog, binder: Binder
) -> Analysis | None:
    """Return the analysis of the rewritten `draft`, or None if it might not be equivalent to `analysis`."""
    unchanged = analysis.root.sql(dialect=DIALECT)
    if not binder.same_meaning(analysis.text, unchanged):
        return None
    text = draft.root.sql(dialect=DIALECT)
    columns = binder.describe(analysis.text)
    if columns is None or columns != binder.describe(text):
        return None
    return analyse(text, catalog)
