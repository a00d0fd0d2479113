"""If DuckDB cannot export a distributed query's plan, the fallback runs its SQL over copies of the tables.

One copy serves all scans of a table, including those in views and macros. It has the columns that they mention, and the
rows that pass any scan's filters. If a scan is not understood, the whole table is copied, so every query that DuckDB
accepts works.
"""

from __future__ import annotations

import re
from collections.abc import Iterable, Sequence
from functools import partial

from sqlglot import exp

from ..catalog.model import Catalog
from ..catalog.objects import Table
from ..lazy import dataclass
from ..parser.lexer import significant
from ..types import Parameters, fold
from .analysis import Analysis, TableRef, analyse, receivers
from .binder import Binder
from .conditions import collect
from .filters import pushable_filters
from .gather import mentioned_names, star_needs_no_columns, table_fragment
from .plan import Fragment, Plan, TableRoute
from .portability import condition_translator
from .route import routers
from .sqlglot_parser import DIALECT
from .tier import Tier

_NEEDS_STATISTICS = re.compile(r"\bbitstring_agg\b", re.IGNORECASE)
"""Without explicit bounds, its result depends on the minimum and maximum of the whole stored column."""


@dataclass(frozen=True, slots=True)
class Source:
    """A `Source` is the text of a query, view or macro. `scans` has a table's catalog key for each possible scan."""

    text: str
    scans: Sequence[tuple[str, str]]


Sources = tuple[Sequence[Source], Catalog]
"""These are the texts that a query uses, its own first, and the catalog of the tables that they scan."""


def plan_fallback(used: Sources, parameters: Parameters, binder: Binder, reason: str) -> Plan:
    """Return a plan that copies each table's needed rows and columns to the gateway, and runs the query there."""
    sources, catalog = used
    analyses = [_analysed(source, catalog) for source in sources]
    everywhere = _names_used_through_stars(analyses)
    needs_all_rows = any(_NEEDS_STATISTICS.search(source.text) for source in sources)
    copies: list[Fragment] = []
    for key in dict.fromkeys(key for source in sources for key in source.scans):
        table = catalog.tables[key]
        readers = [
            analysis for source, analysis in zip(sources, analyses, strict=True) if key in source.scans
        ]
        names = everywhere or _union(mentioned_names(analysis) if analysis else None for analysis in readers)
        scans = [
            (analysis, ref) for analysis in readers if analysis for ref in analysis.refs if ref.table is table
        ]
        route, where = _covering_scan(
            table, [] if needs_all_rows or None in readers else scans, parameters, binder
        )
        copies.append(table_fragment(f"copy_{len(copies) + 1}", route, names, where))
    routes, merge = tuple(copy.routes[0] for copy in copies), (sources[0].text,)
    return Plan(
        Tier.GATHER, reason, routes, catalog.version, merge=merge, reads_more=True, copies=tuple(copies)
    )


def _analysed(source: Source, catalog: Catalog) -> Analysis | None:
    """Parse the SQL of a query, view or macro; return None unless it is a query whose table scans are all found."""
    analysis = analyse(source.text, catalog, must=True)
    if analysis is None or not isinstance(analysis.root, exp.Query | exp.Pivot):
        return None
    found = [ref.table for ref in analysis.refs]
    is_whole = all(found.count(catalog.tables[key]) >= source.scans.count(key) for key in source.scans)
    return analysis if is_whole else None


def _covering_scan(
    table: Table, scans: Sequence[tuple[Analysis, TableRef]], parameters: Parameters, binder: Binder
) -> tuple[TableRoute, str]:
    """Return the shards and WHERE clause that cover all of a query's scans of one table; without scans, all rows."""
    if not scans:
        return TableRoute(
            table, table.name, tuple(range(table.strategy.shard_count)), "any row may be used"
        ), ""
    routes = [
        routers(analysis, collect(analysis, binder.is_collated, binder.calls_macro))[ref].route(parameters)
        for analysis, ref in scans
    ]
    shards = tuple(sorted({shard for route in routes for shard in route.shards}))
    route = TableRoute(table, table.name, shards, "; ".join(dict.fromkeys(route.reason for route in routes)))
    filters = dict.fromkeys(scan_filter(analysis, ref, binder) for analysis, ref in scans)
    return route, "" if "" in filters else f" WHERE {' OR '.join(filters)}"


def scan_filter(analysis: Analysis, ref: TableRef, binder: Binder) -> str:
    """Return a scan's filters as one condition without the table alias, or an empty string."""
    filters = pushable_filters(analysis, ref, condition_translator(analysis, binder))
    text = " AND ".join(f"({condition.sql(dialect=DIALECT)})" for condition in filters)
    lexemes = significant(text)
    for at in reversed(range(1, len(lexemes) - 3)):
        before, alias, dot, _, following = lexemes[at - 1 : at + 4]
        if dot.text == "." and fold(alias.identifier) == fold(ref.name):
            if before.text == "." or following.text == "(" or fold(ref.name) in ref.column_names:
                return ""  # The qualifier may be a struct.
            text = text[: alias.start] + text[dot.end :]
    return text


def _union(sets: Iterable[frozenset[str] | None]) -> frozenset[str] | None:
    """Return the union of sets of column names, or None, which means all columns, if any set is None."""
    found = list(sets)
    return None if None in found else frozenset(name for names in found for name in names or ())


def _names_used_through_stars(analyses: Sequence[Analysis | None]) -> frozenset[str] | None:
    """Return every name in a query and its views, as a superset of the columns needed, or None if all may be needed.

    A `*` counts as harmless if it only feeds queries that select by name.
    """
    return _union(
        mentioned_names(analysis, partial(_is_pass_through_star, is_view=at > 0))
        if analysis and _reads_by_name(analysis.root)
        else None
        for at, analysis in enumerate(analyses)
    )


def _reads_by_name(root: exp.Expr) -> bool:
    """Return whether no relation is used as a whole row or by column position."""
    if root.find(exp.Pivot, exp.Summarize, exp.Describe) or any(
        alias.columns for alias in root.find_all(exp.TableAlias)
    ):
        return False
    relations = {"unnamed_subquery"} | {
        fold(node.name or node.this.name) for node in root.find_all(exp.Table, exp.TableAlias) if node.this
    }
    return relations.isdisjoint(
        [*(fold(column.name) for column in root.find_all(exp.Column)), *receivers(root)]
    )


def _is_pass_through_star(star: exp.Star, *, is_view: bool) -> bool:
    """Return whether a star needs no columns, or is the whole select list of a simple CTE, view or subquery."""
    select = star.parent
    if star_needs_no_columns(star):
        return True
    if not isinstance(select, exp.Select) or len(select.expressions) > 1:
        return False
    if not {name for name, value in select.args.items() if value} <= {"expressions", "from_", "where"}:
        return False
    around = select.parent
    if isinstance(around, exp.Subquery):
        return isinstance(around.parent, exp.From | exp.Join) and around.arg_key == "this"
    return isinstance(around, exp.CTE) or (is_view and around is None)
