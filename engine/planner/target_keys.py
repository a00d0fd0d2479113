"""Semi-join reduction finds the rows that can match the target of an UPDATE or DELETE.

The target's own filters select its rows, and each equality propagates that selection to one more table. A row that a
resulting condition rejects has no effect on the statement.
"""

from __future__ import annotations

from collections.abc import Collection, Iterator

from sqlglot import exp

from ..catalog.model import Catalog
from ..parser.dml import parse_dml
from ..parser.lexer import significant
from ..types import fold, quote_identifier
from .analysis import Analysis, TableRef, analyse, conjuncts, source_count
from .binder import Binder
from .conditions import has_column, is_position_sensitive
from .fallback import scan_filter
from .sqlglot_parser import DIALECT

_ARITHMETIC = (exp.Add, exp.Sub, exp.Mul, exp.Neg, exp.Paren, exp.Literal, exp.Column, exp.Identifier)
"""sqlglot regenerates these nodes without changing their meaning."""


def target_ref(analysis: Analysis) -> TableRef | None:
    """Return the reference to the table that a DML statement writes, or None if it is not a catalog table."""
    return next((ref for ref in analysis.refs if ref.node is analysis.root.this), None)


def semi_join_filters(
    analysis: Analysis, catalog: Catalog, binder: Binder, hidden: Collection[str]
) -> dict[TableRef, str]:
    """Map each table of an UPDATE or DELETE to an SQL condition that keeps all rows that can affect the write.

    `hidden` names are shadowed by temporary tables.
    """
    refs = [ref for ref in analysis.refs if ref.node.db or fold(ref.table.name) not in hidden]
    needed = {ref: _own_filter(analysis, ref, catalog, binder) for ref in refs}
    sources = [ref for ref in refs if ref is target_ref(analysis)]
    # No other local table may propagate keys: the write rereads it at a later snapshot, and has not locked it.
    for source in sources:  # The list grows, by each table at most once.
        for ref in (ref for ref in refs if ref not in sources and ref.table.is_distributed):
            for column, other in _equalities(analysis, source, ref):
                condition = _semi_join_sql(source, needed[source], column, other)
                # DuckDB casts between more types for `=` than for IN.
                if binder.describe(f"SELECT 1 FROM {_relation(ref)} WHERE {condition}") is None:
                    continue
                needed[ref] += f" AND {condition}"
                if ref not in sources and _scope_of(ref) is analysis.root:
                    sources.append(ref)
    return needed


def member_condition(
    analysis: Analysis, catalog: Catalog, binder: Binder, start: int, end: int, column: str
) -> str | None:
    """For a write's `WHERE x IN (subquery)`, return `column IN (SELECT x FROM target WHERE …)` to filter the subquery.

    Return None unless the text span is such a subquery, and x is a column of the written table.
    """
    target = target_ref(analysis)
    if target is None or significant(analysis.text[:start])[-2].upper != "IN":
        return None
    for condition in _where(analysis.root):
        query = condition.args.get("query")
        if isinstance(condition, exp.In) and query is not None and _is_column_of(condition.this, target):
            places = [name.meta.get("start", -1) for name in query.find_all(exp.Identifier)]
            if places and all(start <= place < end for place in places):
                rows = _own_filter(analysis, target, catalog, binder)
                return _semi_join_sql(target, rows, column, condition.this)
    return None


def _own_filter(analysis: Analysis, ref: TableRef, catalog: Catalog, binder: Binder) -> str:
    """Return the SQL of the conditions that concern one table alone, or `true` if there are none.

    A write's WHERE is wrapped in a query, since DuckDB compares only queries.
    """
    root = analysis.root
    is_filtered = ref.node is root.this or (_join_conditions(root) and not ref.node.args.get("pivots"))
    if _scope_of(ref) is not root or not isinstance(root, exp.Update | exp.Delete):
        return scan_filter(analysis, ref, binder) or "true"
    parts = parse_dml(analysis.text) if is_filtered and not is_position_sensitive(ref, root) else None
    if parts is None or parts.condition is None:
        return "true"
    query = analyse(f"SELECT 1 FROM {_relation(ref)} WHERE {parts.condition.text}", catalog)
    scans = query.refs_of(query.root) if query else ()
    return (scan_filter(query, scans[0], binder) if query and scans else "") or "true"


def _relation(ref: TableRef) -> str:
    """Return a table reference as SQL for a FROM clause: `"schema"."table" AS "alias"`."""
    schema, table, alias = map(quote_identifier, (ref.table.schema, ref.table.name, ref.name))
    return f"{schema}.{table} AS {alias}"


def _semi_join_sql(source: TableRef, rows: str, column: str, value: exp.Expr) -> str:
    """Return the condition that `column` equals `value` in some row of `source` that satisfies `rows`."""
    text = value.sql(dialect=DIALECT)
    if not isinstance(value, exp.Column):
        text = f"TRY({text})"  # The statement may never evaluate it for a row that overflows.
    return f"{quote_identifier(column)} IN (SELECT {text} FROM {_relation(source)} WHERE {rows})"


def _equalities(analysis: Analysis, source: TableRef, ref: TableRef) -> Iterator[tuple[str, exp.Expr]]:
    """Yield the columns of `ref` that a join or correlated subquery equates with an expression over `source`."""
    root, scope = analysis.root, _scope_of(ref)
    if (
        scope is None
        or is_position_sensitive(ref, scope)
        or ref.node.args.get("pivots")
        or fold(ref.name) == fold(source.name)
    ):
        return
    if isinstance(root, exp.Merge) or ref.node.find_ancestor(exp.Returning):
        return  # These see keys that the target does not have yet.
    if scope is root:
        conditions = _join_conditions(root)
    elif source_count(scope) == 1 and not scope.find_ancestor(exp.Select, exp.CTE, exp.From, exp.Join):
        conditions = _where(scope)
    else:
        return
    hidden = {fold(ref.name), *ref.column_names, *(fold(item.alias) for item in scope.expressions)}
    for condition in conditions:
        sides = [side.unnest() for side in condition.iter_expressions()]
        for own, other in (sides, sides[::-1]) if isinstance(condition, exp.EQ) else ():
            columns = list(other.find_all(exp.Column))
            if (
                _is_column_of(own, ref)
                and columns
                and all(isinstance(node, _ARITHMETIC) for node in other.walk())
                and all(
                    _is_column_of(column, source) and fold(column.table or column.name) not in hidden
                    for column in columns
                )
            ):
                yield own.name, other


def _scope_of(ref: TableRef) -> exp.Expr | None:
    """Return the nearest SELECT, subquery, PIVOT, UPDATE or DELETE around a table reference, or None."""
    return ref.node.find_ancestor(exp.Select, exp.Subquery, exp.Pivot, exp.Update, exp.Delete)


def _join_conditions(root: exp.Expr) -> list[exp.Expr]:
    """Return the conditions on every joined row of a write, or none unless all its joins are inner joins."""
    joins = list(root.find_all(exp.Join))
    if any(join.side or join.kind.upper() not in ("", "INNER", "CROSS") or join.method for join in joins):
        return []
    own = [join for join in joins if join.find_ancestor(exp.Select, exp.Subquery, exp.Pivot) is None]
    on = [condition for join in own for condition in conjuncts(join.args.get("on"))]
    # A bare name in ON means a column of that join, even if the target has one of the same name.
    return _where(root) + [
        condition for condition in on if all(column.table for column in condition.find_all(exp.Column))
    ]


def _where(scope: exp.Expr) -> list[exp.Expr]:
    """Return the ANDed conditions of a statement's WHERE clause, which are none if it has no WHERE."""
    where = scope.args.get("where")
    return conjuncts(where and where.this)


def _is_column_of(node: exp.Expr, ref: TableRef) -> bool:
    """Return whether a node is a column of the referenced table, unqualified or qualified by its alias."""
    return (
        isinstance(node, exp.Column)
        and not node.db
        and fold(node.table) in ("", fold(ref.name))
        and has_column(ref, node.name)
    )
