"""Suggests incremental views for the costliest repeated queries of a node.

A view is suggested only after an example of each of its queries has been matched with it, and a scan of the table has
shown that it would be chosen. The values of a WHERE clause never appear in it: their columns become keys.
"""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from contextlib import closing, suppress
from dataclasses import field, replace
from itertools import count
from typing import TYPE_CHECKING

from .. import interruption
from ..access.roles import RELATION
from ..catalog.objects import Definition, Table
from ..errors import DataError, NotSupportedError, ProgrammingError
from ..gateway.services.sessions import Client
from ..gateway.shards.names import user_table
from ..lazy import dataclass
from ..parser.fingerprint import number_parameters, without_terminator
from ..parser.mentions import identifiers
from ..parser.parameters import parameters_in
from ..types import Parameters, Row, fold, quote_identifier
from .analysis import analyze, open_parser, reduces, with_selects
from .costs import Estimate, Size
from .definition import Core
from .flattening import FlatSelect, has_columns, is_column
from .inlining import Inliner
from .matching import Match, match
from .storage import incremental_views
from .substitution import may_aggregate
from .syntax import Node, all_of, arguments, is_aggregate, nodes, non_row_wise_part, replace_expressions
from .templates import Template
from .times.ranges import ZONED

if TYPE_CHECKING:
    from ..gateway.gateway import Gateway
    from ..monitoring.statement_stats import StatementStats

_MAX_QUERIES, _MIN_CALLS = 10, 2
_WIDTHS = ("15 minutes", "1 minute")
"""The first serves every time zone of today."""
_VALUE_BYTES = 8


@dataclass(frozen=True, slots=True)
class _View:
    """A `_View` is a candidate: some keys and aggregates of one table."""

    table: Table = field(compare=False)
    name: str
    keys: tuple[str, ...]
    aggregates: tuple[str, ...] = field(compare=False)

    @property
    def query(self) -> str:
        """Return the query of the view."""
        return (
            f"SELECT {', '.join([*self.keys, *dict.fromkeys(self.aggregates)])} FROM {self.name} GROUP BY ALL"
        )


def suggest_views(gateway: Gateway) -> list[Row]:
    """Return the rows of `duckraft.view_suggestions`. Raises errors.Error."""
    repeated = (
        entry
        for entry in gateway.monitor.statements()
        if entry.calls >= _MIN_CALLS and may_aggregate(entry.example[0])
    )
    found: dict[_View, list[tuple[_View, StatementStats, Size]]] = {}
    for statistics in sorted(repeated, key=lambda entry: -entry.total_s)[:_MAX_QUERIES]:
        sql, parameters = statistics.example
        with suppress(DataError, NotSupportedError, ProgrammingError, RecursionError):
            for view, size in _views_for(gateway, number_parameters(without_terminator(sql)), parameters):
                found.setdefault(view, []).append((view, statistics, size))
    taken = {name for kind, _, name in gateway.catalog.objects() if kind == RELATION}
    return [_row(gateway, served, taken) for served in found.values()]


def _row(gateway: Gateway, served: Sequence[tuple[_View, StatementStats, Size]], taken: set[str]) -> Row:
    """Describe one view for all candidates with the same keys, under a name that is added to those taken."""
    views, queries, sizes = zip(*served, strict=True)
    view = replace(views[0], aggregates=tuple(call for view in views for call in view.aggregates))
    table, size = view.table, max(sizes, key=lambda size: size.groups)
    names = (f"{fold(table.name)}_rollup{number or ''}" for number in count())
    taken.add(name := next(name for name in names if name not in taken))
    return (
        table.schema,
        table.name,
        f"CREATE INCREMENTAL MATERIALIZED VIEW {user_table(replace(table, name=name))} AS {view.query}",
        [query.shape.statement for query in queries],
        sum(query.calls for query in queries),
        1000 * sum(query.total_s for query in queries),
        size.rows,
        size.groups,
        size.groups * len(_core_of(gateway, view).columns) * _VALUE_BYTES,
    )


def _views_for(gateway: Gateway, sql: str, parameters: Parameters) -> Iterator[tuple[_View, Size]]:
    """Yield a view that pays for each SELECT of a query that no existing view answers, with its size."""
    template, selects = Template(sql, (), frozenset(), ()), list[tuple[Node, FlatSelect]]()

    def answers(cores: Sequence[Core]) -> bool:
        return any(isinstance(found, Match) for found in match(gateway, template, parameters, (), cores))

    def collect(select: Node, is_nested: bool) -> None:
        with suppress(NotSupportedError):
            selects.extend(
                [(select, FlatSelect(gateway, parser, select, is_nested=is_nested))]
                if reduces(select)
                else []
            )

    stored = (
        storage.core_for(()) for view in incremental_views(gateway).all().values() for storage in view.cores
    )
    if answers([core for core in stored if core and core.is_grouped]):
        return
    with open_parser(gateway, (), parameters) as parser:
        with_selects(Inliner(gateway, parser, keeps_incremental=True).expand(sql, "main"), collect)
        for select, flat in selects:
            for view in dict.fromkeys(_candidate(gateway, select, flat, width) for width in _WIDTHS):
                if answers([core := _core_of(gateway, view)]):
                    whole, selected = _sizes(gateway, core, flat, parameters)
                    if Estimate(core, selected, 0).saving() > 0:
                        yield view, whole
                    break


def _candidate(gateway: Gateway, select: Node, flat: FlatSelect, width: str) -> _View:
    """Return the view that has a SELECT's aggregates, and all else that it reads of their table as keys."""
    clauses = [select[name] for name in ("group_expressions", "having", "qualify")]
    clauses += [
        order["expression"] for modifier in select["modifiers"] for order in modifier.get("orders", ())
    ]
    parts = [value for _, value in flat.items] + flat.resolve(
        [clause for clause in clauses if not _is_star(clause)], flat.scope
    )
    filters = [flat.conditions, *flat.left_joins.values()]
    calls = [
        aggregate
        for call in filter(is_aggregate, nodes(parts))
        for aggregate in _unconditional(call, filters)
    ]
    alias = min(_aliases(calls) or flat.tables, key=lambda name: flat.tables[name].is_reference)
    others = replace_expressions(
        parts, lambda node: flat.parser.expression("0") if is_aggregate(node) else None
    )
    table, keys = flat.tables[alias], set[str]()
    security = gateway.catalog.access.row_security.get((RELATION, *table.key))
    guarded = identifiers(" ".join(policy.using for policy in (security.policies if security else ())))
    filters.append(
        [flat.parser.column(alias, column.name) for column in table.columns if fold(column.name) in guarded]
    )

    def add_key(node: Node) -> Node | None:
        is_time = any(is_column(part) and flat.type_of(part) in ("TIMESTAMP", ZONED) for part in nodes(node))
        if _aliases(node) != [alias] or non_row_wise_part(node) or (is_time and not is_column(node)):
            return None
        key = flat.shown(node)
        keys.add(
            f"time_bucket(INTERVAL '{width}', {key}) AS {quote_identifier(flat.column(node).name + '_bucket')}"
            if is_time
            else key
        )
        return node

    grouped = [part for part in parts if not any(map(is_aggregate, nodes(part)))]
    replace_expressions([grouped or others, *filter(is_column, nodes(filters))], add_key)
    aggregates = [flat.shown(call) for call in calls if has_columns(call)]
    return _View(table, user_table(table), tuple(sorted(keys)), ("count(*)", *aggregates))


def _unconditional(call: Node, filters: list[list[Node]]) -> list[Node]:
    """Return the aggregates from which one with FILTER or CASE is derived, and add its conditions to `filters`."""
    filters.append([call["filter"]])
    call, given = call | {"filter": None}, arguments(call)
    if len(given) != 1 or given[0]["class"] != "CASE" or call["distinct"]:
        return [call]
    filters.append([check["when_expr"] for check in given[0]["case_checks"]])
    values = [*(check["then_expr"] for check in given[0]["case_checks"]), given[0]["else_expr"]]
    return [call | {"arguments": [{"name": "", "expression": value}]} for value in values]


def _is_star(part: object) -> bool:
    """Return whether a part of a query is the ALL of ORDER BY."""
    return isinstance(part, dict) and part["class"] == "STAR"


def _aliases(part: object) -> list[str]:
    """Return the tables whose columns some resolved expressions read."""
    return sorted({node["column_names"][0] for node in nodes(part) if is_column(node)})


def _core_of(gateway: Gateway, view: _View) -> Core:
    """Return what a view would store. Raises errors.Error."""
    definition = Definition("VIEW", "main", "suggested", f"CREATE VIEW suggested AS {view.query}")
    return analyze(gateway, definition, (), is_rollup=True).cores[0]


def _sizes(gateway: Gateway, core: Core, flat: FlatSelect, parameters: Parameters) -> tuple[Size, Size]:
    """Scan a core's table, and estimate the size of its state, and of the part that a SELECT would read."""
    source = core.sources[0]
    own = [
        flat.parser.sql(condition)
        for condition in flat.conditions
        if [*map(quote_identifier, _aliases(condition))] == [source.alias]
    ]
    parts = [
        ", ".join(["0", *(column.sql for column in (*core.keys, *values))])
        for values in ((), *core.value_sets)
    ]
    listed = ", ".join(
        f"count(*) {rows}, {' + '.join(f'approx_count_distinct(hash({part})) {rows}' for part in parts)}"
        for rows in ("", f"FILTER ({all_of(own)})")
    )
    query, session = (
        f"SELECT {listed} FROM {source.name} AS {source.alias}",
        gateway.services.open_session(Client()),
    )
    with closing(session), interruption.wake_on_cancel(session.cancel):
        session.execute("SET view_rewrite = off")
        (counts,) = session.execute(query, parameters_in(query, parameters)).fetchall()
    return Size(*counts[:2]), Size(*counts[2:])
