"""Rewrites a statement by rule before it is gathered.

Over a union of shards DuckDB loses some of what it does for a table: shared scans of correlated subqueries, distinct
counts, aggregates moved below joins. Statements that need these are written so that they do not.
Promises: a rewritten statement gives the same rows, with the same names and types, but for the last bits of sums of
floating-point numbers. It may fail on a value that the original one never looks at; then the original is to be run.
Leaves to others: when to rewrite at all (`planner.py`); what each rule asks (its module).
"""

from __future__ import annotations

from collections.abc import Callable
from functools import partial

from sqlglot import exp

from ...catalog.model import Catalog
from ...lazy import dataclass
from ..analysis import Analysis, analyse
from ..binder import Binder
from ..parsing import DIALECT
from ..statistics import Statistics
from .eager import aggregate_before_joins
from .equal import share_subqueries
from .flattening import aggregate_without_subquery
from .names import hides_names, is_repeatable
from .reduction import reduce_largest
from .self_join import self_joins_as_groups
from .semijoin import exists_as_joins
from .sharing import share_joins
from .star_parts import aggregate_facts_first
from .totals import fuse_totals
from .window import correlated_as_windows


@dataclass(frozen=True, slots=True)
class Rewritten:
    """A statement that means the same as another one. reason: what was done to it, in words."""

    analysis: Analysis
    reason: str


@dataclass(frozen=True, slots=True)
class _Rule:
    """change: edits the tree of an analysis, and says whether it touched it. needs: what must be in the tree."""

    change: Callable[[Analysis, Binder], bool]
    needs: type[exp.Expr]
    reason: str


_MOVING_RULES = (
    _Rule(
        aggregate_without_subquery,
        exp.Subquery,
        "a join-only subquery is flattened into the outer query",
    ),
)
"""Those that gain something only where rows cost something to move."""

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
    if moves:
        return (*_MOVING_RULES, *_RULES)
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
    """The statement after every rule that fits; None if none does. `analysis` itself stays as it is.

    moves: whether rows cost something to move. statistics: of the shards; without them no rule is used that needs them.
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
        # Parsed again, because a rule that fits edits the tree, and the caller still needs its own.
        draft = draft or analyse(current.text, catalog)
        if draft is None or not rule.change(draft, binder):
            continue
        changed, draft = _checked(current, draft, catalog, binder), None
        if changed is not None:
            current = changed
            reasons.append(rule.reason)
    return Rewritten(current, "; ".join(reasons)) if reasons else None


def _checked(analysis: Analysis, draft: Analysis, catalog: Catalog, binder: Binder) -> Analysis | None:
    """The statement that a rule has made of `analysis`; None if it is not certain to mean the same."""
    unchanged = analysis.root.sql(dialect=DIALECT)
    if not binder.same_meaning(analysis.text, unchanged):
        return None
    text = draft.root.sql(dialect=DIALECT)
    columns = binder.describe(analysis.text)
    if columns is None or columns != binder.describe(text):
        return None
    return analyse(text, catalog)
