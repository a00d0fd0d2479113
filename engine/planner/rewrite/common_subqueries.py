"""This rule evaluates a repeated aggregating subquery only once.

DuckDB detects common subplans over tables, but not always over unions. The rule turns them into one CTE, which DuckDB
materializes or inlines like any other. On the snowflake schema of `tests/bench`, `best_and_worst` goes from 2.2 to 1.2
times plain DuckDB's time. Only uncorrelated subqueries with identical SQL are shared.
"""

from __future__ import annotations

from sqlglot import exp

from ..analysis import Analysis
from ..binder import Binder
from ..sqlglot_parser import DIALECT
from .names import accepts_ctes, fresh_name, is_self_contained, prepend_ctes


def share_subqueries(analysis: Analysis, binder: Binder) -> bool:
    """Turn repeated subqueries into CTEs in place, and return whether anything changed."""
    root = analysis.root
    if not accepts_ctes(root):
        return False
    equal: dict[str, list[exp.Select]] = {}
    for select in root.find_all(exp.Select):  # This visits outer queries first.
        if _may_be_shared(select):
            equal.setdefault(select.sql(dialect=DIALECT), []).append(select)
    shared: list[exp.CTE] = []
    for selects in equal.values():
        left = [select for select in selects if select.root() is root]
        if len(left) < 2 or not all(is_self_contained(select, binder) for select in left):
            continue
        name = fresh_name(root, f"equal_{len(shared) + 1}")
        shared.append(exp.CTE(this=left[0].copy(), alias=exp.TableAlias(this=exp.to_identifier(name))))
        for select in left:
            select.replace(exp.select("*").from_(name))
    if shared:
        prepend_ctes(root, shared)
    return bool(shared)


def _may_be_shared(select: exp.Select) -> bool:
    """Return whether a SELECT is a grouping subquery with no order to preserve and no arbitrary choice of rows."""
    if not isinstance(select.parent, exp.Subquery) or select.args.get("group") is None:
        return False
    return select.find(exp.Order, exp.Limit, exp.Fetch, exp.Offset, exp.TableSample, exp.Pivot) is None
