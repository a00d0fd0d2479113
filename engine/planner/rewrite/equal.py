"""An aggregating subquery that stands in a statement more than once is run once.

DuckDB finds equal parts in the plans of tables, but not always in those of unions. They are written as one common table
expression, of which DuckDB decides, as of the user's own, whether it is kept or run in each place. Measured on the
snowflake schema of `tests/bench`: `best_and_worst` goes from 2.2 to 1.2 of one DuckDB.
Promises: only subqueries of the same text are shared, which depend on nothing outside.
"""

from __future__ import annotations

from sqlglot import exp

from ..analysis import Analysis
from ..binder import Binder
from ..parsing import DIALECT
from .names import add_common_tables, fresh_name, is_closed, takes_common_tables


def share_subqueries(analysis: Analysis, binder: Binder) -> bool:
    """Make common table expressions of them, in place. Returns whether anything was changed."""
    root = analysis.root
    if not takes_common_tables(root):
        return False
    equal: dict[str, list[exp.Select]] = {}
    for select in root.find_all(exp.Select):  # The outer ones first.
        if _may_be_shared(select):
            equal.setdefault(select.sql(dialect=DIALECT), []).append(select)
    shared: list[exp.CTE] = []
    for selects in equal.values():
        left = [select for select in selects if select.root() is root]
        if len(left) < 2 or not all(is_closed(select, binder) for select in left):
            continue
        name = fresh_name(root, f"equal_{len(shared) + 1}")
        shared.append(exp.CTE(this=left[0].copy(), alias=exp.TableAlias(this=exp.to_identifier(name))))
        for select in left:
            select.replace(exp.select("*").from_(name))
    if shared:
        add_common_tables(root, shared)
    return bool(shared)


def _may_be_shared(select: exp.Select) -> bool:
    """Whether it is a subquery that makes groups. One that is sorted may be relied on to be, or cuts rows at random."""
    if not isinstance(select.parent, exp.Subquery) or select.args.get("group") is None:
        return False
    return select.find(exp.Order, exp.Limit, exp.Fetch, exp.Offset, exp.TableSample, exp.Pivot) is None
