"""Follows a column of a subquery or CTE down to the table that it comes from.

Reporting tools put their filters around the query that defines a data set. A comparison with such a column holds for
the table too, if rows that fail it cannot affect any others on their way up. In any doubt, no table is found.
"""

from __future__ import annotations

from sqlglot import exp

from ..lazy import regex
from ..types import fold
from .analysis import Analysis, TableRef, is_cte, resolve

_CLAUSES = frozenset(
    {"expressions", "from_", "joins", "where", "group", "having", "order", "distinct", "with_"}
)
"""With any other clause, such as LIMIT, a row may displace another."""
_PLAIN_SOURCE = frozenset({"this", "alias"})
_RENAMED = regex(r"[_:][0-9]+\Z")
"""DuckDB gives such a name to the second of two columns that have the same one."""


def origin_of(analysis: Analysis, select: exp.Select, column: exp.Column) -> tuple[TableRef, str] | None:
    """Return the table and its column for a column of a subquery or CTE that a query reads in its WHERE clause."""
    source = _source_of(select, column)
    inner = None if source is None else _query_of(analysis, source)
    if (
        inner is None
        or not _treats_rows_alike(inner)
        or (passed := _passed_column(inner, column.name)) is None
    ):
        return None
    if (ref := resolve(analysis, inner, passed)) is None:
        return origin_of(analysis, inner, passed)
    is_visible = fold(passed.name) in ref.column_names and not _only_filters(ref.node)
    return (ref, passed.name) if is_visible else None


def _only_filters(source: exp.Expr) -> bool:
    """Return whether a relation is the right side of a SEMI or ANTI join, whose columns the query does not see."""
    return isinstance(source.parent, exp.Join) and source.parent.kind.upper() in ("SEMI", "ANTI")


def _sources(select: exp.Select) -> list[exp.Expr]:
    """Return the relations of a FROM clause, or none if the position or the sample of rows matters in it."""
    first, joins = select.args.get("from_"), select.args.get("joins") or []
    sources = [] if first is None else [first.this, *(join.this for join in joins)]
    is_plain = not any(
        part.args.get("sample") or part.args.get("pivots") for part in (select, *joins, *sources)
    ) and not any(join.method.upper() in ("ASOF", "POSITIONAL") for join in joins)
    return sources if is_plain else []


def _source_of(select: exp.Select, column: exp.Column) -> exp.Expr | None:
    """Return the relation that a column names, or without a qualifier the only one."""
    named = [one for one in _sources(select) if fold(column.table) in ("", fold(one.alias_or_name))]
    return named[0] if len(named) == 1 and not column.db and not _only_filters(named[0]) else None


def _query_of(analysis: Analysis, source: exp.Expr) -> exp.Select | None:
    """Return the SELECT behind a subquery, or behind a CTE that nothing else reads, if its columns keep their names."""
    definition: exp.Expr | None = source if isinstance(source, exp.Subquery) else None
    if isinstance(source, exp.Table) and not analysis.others and is_cte(source, source.name):
        name = fold(source.name)
        uses = [table for table in analysis.root.find_all(exp.Table) if fold(table.name) == name]
        ctes = [cte for cte in analysis.root.find_all(exp.CTE) if fold(cte.alias) == name]
        definition = ctes[0] if len(uses) == len(ctes) == 1 else None
    if definition is None or source.alias_column_names or definition.alias_column_names:
        return None
    is_plain = {part for part, value in source.args.items() if value} <= _PLAIN_SOURCE
    return definition.this if is_plain and isinstance(definition.this, exp.Select) else None


def _treats_rows_alike(select: exp.Select) -> bool:
    """Return whether a filter on a column of a query's result may as well be applied to its input."""
    distinct, group = select.args.get("distinct"), select.args.get("group")
    return (
        {part for part, value in select.args.items() if value} <= _CLAUSES
        and bool(_sources(select))
        and not (distinct and distinct.args.get("on"))
        and not (group and group.find(exp.Rollup, exp.Cube, exp.GroupingSets))
        and select.find(exp.Window) is None
    )


def _passed_column(select: exp.Select, name: str) -> exp.Column | None:
    """Return the input column that a query gives this name, or None if that is an expression or uncertain."""
    items = select.expressions
    places = [at for at, item in enumerate(items) if fold(item.alias_or_name) == fold(name) or _expands(item)]
    if len(places) != 1 or _RENAMED.search(name):
        return None
    # The first column of a name keeps it, and DuckDB makes up the name of an expression without an alias.
    if not all(isinstance(earlier, exp.Alias | exp.Column) for earlier in items[: places[0]]):
        return None
    if not _expands(item := items[places[0]]):
        passed = item.unalias()
        return passed if isinstance(passed, exp.Column) else None
    star = item.this if isinstance(item, exp.Column) and not item.db else item
    if not isinstance(star, exp.Star) or any(star.args.values()):
        return None
    return exp.column(name, item.table) if isinstance(item, exp.Column) else exp.column(name)


def _expands(item: exp.Expr) -> bool:
    """Return whether an item of a select list may yield several columns, with names that it does not show."""
    return any(
        isinstance(node, exp.Columns | exp.Explode | exp.Unnest)
        or (isinstance(node, exp.Star) and not isinstance(node.parent, exp.Count))
        or (isinstance(node, exp.Anonymous) and fold(node.name) in ("unlist", "unnest"))
        for node in item.walk()
    )
