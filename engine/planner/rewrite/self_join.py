"""This rule replaces a self-join that finds keys with two different values by a GROUP BY.

`k IN (SELECT a.k FROM t a, t b WHERE a.k = b.k AND a.x <> b.x)` produces n × (n − 1) rows for a key with n rows,
although `GROUP BY k HAVING min(x) <> max(x)` gives the same answer. DuckDB recognizes this for a table, but not for a
union. On the snowflake schema of `tests/bench`, `split_and_refunded` improves from 8.8 to 1.4 times the run time of a
single DuckDB.

The rule applies only where duplicates are irrelevant: in an IN or EXISTS subquery, or in a CTE that only such
subqueries read.
"""

from __future__ import annotations

from sqlglot import exp

from ...types import fold
from ..aggregate import is_aggregate
from ..analysis import REF, Analysis, type_of
from ..binder import Binder
from .eager_select import select_of
from .join import Join, join_of
from .names import is_exact, is_plain_source, owning_table, present_args, sources_of

_PLAIN = frozenset({"expressions", "from_", "joins", "where", "distinct"})


def self_joins_as_groups(analysis: Analysis, binder: Binder) -> bool:
    """Rewrite self-joins on `a.k = b.k AND a.x <> b.x` as GROUP BY, in place. Return whether anything changed."""
    if any(binder.functions()[name].kind == "macro" for name in ("min", "max")):
        return False
    changed = False
    for select in list(analysis.root.find_all(exp.Select)):
        join = join_of(analysis, select) if _only_joins(select, binder) else None
        compared = None if join is None else _compared_columns(join, binder)
        if join is None or compared is None:
            continue
        key, value = (exp.column(name, table=join.refs[0].name, quoted=True) for name in compared)
        items = _items_read(analysis, select, binder)
        if not items or not all(_is_column(analysis, select, item.unalias(), key.name) for item in items):
            continue
        named = [exp.alias_(key, item.alias_or_name, quoted=True) for item in items]
        grouped = select_of(join.refs[:1], named, [key.is_(exp.null()).not_()]).group_by(key.copy())
        select.replace(grouped.having(exp.Min(this=value.copy()).neq(exp.Max(this=value.copy()))))
        changed = True
    return changed


def _only_joins(select: exp.Select, binder: Binder) -> bool:
    """Return whether each result row of a SELECT depends on just one row of each source."""
    distinct = select.args.get("distinct")
    if present_args(select) - _PLAIN or (distinct is not None and distinct.args.get("on")):
        return False
    nodes = [node for item in select.expressions for node in item.walk()]
    if any(isinstance(node, (exp.Window, exp.Query)) or is_aggregate(node, binder) for node in nodes):
        return False
    joins = select.args.get("joins") or []
    return all(map(is_plain_source, sources_of(select))) and not any(
        join.method or join.args.get("using") for join in joins
    )


def _compared_columns(join: Join, binder: Binder) -> tuple[str, str] | None:
    """Return the columns `k` and `x` of a self-join on exactly `a.k = b.k AND a.x <> b.x`, or else None."""
    first, *others = join.refs
    if join.optional is not None or len(others) != 1 or others[0].table is not first.table:
        return None
    if len(join.conditions) != 2 or first.table.is_reference or binder.is_collated(first.table):
        return None
    found: dict[type[exp.Expr], str] = {}
    for condition, refs in join.conditions:
        sides = [side.unnest() for side in condition.iter_expressions()]
        names = {fold(side.name) if isinstance(side, exp.Column) else "" for side in sides}
        if len(refs) == 2 and len(names) == 1 and is_exact(type_of(first, name := names.pop())):
            found[type(condition)] = name
    return (found[exp.EQ], found[exp.NEQ]) if found.keys() == {exp.EQ, exp.NEQ} else None


def _is_column(analysis: Analysis, select: exp.Select, node: exp.Expr, name: str) -> bool:
    """Return whether `node` is certainly the column `name` of one of the SELECT's own tables."""
    return (
        isinstance(node, exp.Column)
        and fold(node.name) == name
        and owning_table(analysis, select, node) is not None
    )


def _items_read(analysis: Analysis, select: exp.Select, binder: Binder) -> list[exp.Expr] | None:
    """Return the result columns of a SELECT that may be read, or None if duplicate rows may matter."""
    if _is_membership_subquery(select):
        return list(select.expressions)
    cte = select.parent
    if (
        not isinstance(cte, exp.CTE)
        or cte.args["alias"].columns
        or (cte.parent and cte.parent.args.get("recursive"))
    ):
        return None
    names: set[str] = set()
    for table in analysis.root.find_all(exp.Table):
        if REF not in table.meta and fold(table.name) == fold(cte.alias):
            read = _names_read(table, binder)
            if read is None:
                return None
            names |= read
    if not all(isinstance(item.unalias(), exp.Column) and not item.is_star for item in select.expressions):
        return None
    if len({fold(item.alias_or_name) for item in select.expressions}) < len(select.expressions):
        return None  # DuckDB would number the duplicate names.
    return [item for item in select.expressions if fold(item.alias_or_name) in names]


def _names_read(table: exp.Table, binder: Binder) -> set[str] | None:
    """Return the names that may refer to a table's columns, or None if whole rows or duplicates may matter."""
    reader = table.parent_select
    if reader is None or not _is_membership_subquery(reader) or not _only_joins(reader, binder):
        return None
    if not any(table is source for source in sources_of(reader)) or table.alias_column_names:
        return None
    columns = list(reader.find_all(exp.Column))
    if reader.find(exp.Star, exp.Columns) or any(
        fold(column.name) == fold(table.alias_or_name) for column in columns
    ):
        return None
    return {fold(part.name) for column in columns for part in column.parts}


def _is_membership_subquery(select: exp.Select) -> bool:
    """Return whether a SELECT is the subquery of an IN or an EXISTS."""
    around = select.parent
    is_among = (
        isinstance(around, exp.Subquery) and around.arg_key == "query" and present_args(around) == {"this"}
    )
    return isinstance(around, exp.Exists) or (
        is_among and around is not None and isinstance(around.parent, exp.In)
    )
