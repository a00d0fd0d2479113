"""Analyzes a view to find its cores.

A rewritten query has the names and types of the original. A view that cannot be maintained is refused by name (0A000).
"""

from __future__ import annotations

from collections.abc import Callable, Iterator, Mapping, Sequence
from contextlib import contextmanager
from typing import TYPE_CHECKING, Any

from ..adapter.settings import Settings, current_overrides, switch_overrides, without_time
from ..errors import NotSupportedError
from ..gateway.default_database import HOME
from ..parser.bodies import view_body, view_query
from ..types import Column, Parameters, fold, quote_identifier
from .core_builder import CoreBuilder
from .definition import Core, ViewDefinition, fill_slots, null_row
from .flattening import FlatSelect, is_grouped
from .inlining import Inliner
from .select_rewrite import SelectRewriter
from .syntax import Node, Parser, nodes, unsupported_error
from .templates import Template

if TYPE_CHECKING:
    from ..catalog.objects import Definition
    from ..gateway.gateway import Gateway

OWN_FUNCTIONS = frozenset(
    {
        *(
            "abs",
            "bool_or",
            "ceil",
            "combine_aggr",
            "count",
            "count_star",
            "error",
            "finalize",
            "floor",
            "max",
            "min",
        ),
        *("range", "round", "row_number", "sign", "sum", "to_aggregate_state", "trunc", "unnest"),
    }
)
"""Rewritten queries call these, so no macro may hide them."""


def query_of(view: Definition) -> str:
    """Return the query of a view: the text after AS in its CREATE VIEW."""
    body = view_body(view.sql)
    return view.sql if body is None else view.sql[body.start : body.end]


def analyze(
    gateway: Gateway, view: Definition, settings: Settings, *, is_rollup: bool = False
) -> ViewDefinition:
    """Split an incremental view into the joins and partial aggregates to store, and a query that reads them.

    Raises NotSupportedError if it cannot be maintained. With `is_rollup`, the view need not exist on this node yet, and
    several stored rows may have the same keys.
    """
    with open_parser(gateway, settings) as parser:
        inliner, name = (
            Inliner(gateway, parser),
            ".".join(map(quote_identifier, (HOME, view.schema, view.name))),
        )
        columns = parser.describe(f"FROM ({view_query(view.sql)}\n)" if is_rollup else f"FROM {name}")
        tree = inliner.expand(query_of(view), view.schema)
        finder = _CoreFinder(gateway, parser, settings, has_unique_rows=not is_rollup)
        # Copying the rows of a table pays only if there is nothing smaller to store.
        rewritten = with_selects(tree, finder.store_groups)
        if not finder.cores:
            rewritten = with_selects(tree, finder.store_rows)
        if not finder.cores:
            raise finder.refusals[0]
        names = ", ".join(quote_identifier(column.name) for column in columns)
        sql = f"SELECT * FROM ({parser.query_sql(rewritten)}) AS stored({names})"
        keys = finder.shown_keys.get(id(tree), ())
        key_names = {fold(column.name): key for column, key in zip(columns, keys, strict=False) if key}
        cores = {core.slot: core for core in finder.cores}
        check_columns(parser, sql, {slot: core.columns for slot, core in cores.items()}, columns)
        return ViewDefinition(
            sql,
            tuple(cores.values()),
            columns,
            frozenset(inliner.names),
            key_names,
            bool(keys) and _is_row_wise(tree),
        )


def _is_row_wise(select: Node) -> bool:
    """Return whether a SELECT has no LIMIT, DISTINCT, subtotal, window function or subquery expression."""
    return (
        all(modifier["type"] == "ORDER_MODIFIER" for modifier in select["modifiers"])
        and len(select["group_sets"]) <= 1
        and not any(node.get("class") in ("WINDOW", "SUBQUERY") for node in nodes(select))
    )


@contextmanager
def open_parser(
    gateway: Gateway, settings: Settings, parameters: Parameters = None, template: Template | None = None
) -> Iterator[Parser]:
    """Yield a parser and binder of queries on an internal DuckDB connection that has these settings."""
    with gateway.internal_connection() as connection:
        switch_overrides(connection, settings, current_overrides(connection))
        yield Parser(connection, parameters, template)


def check_columns(
    parser: Parser, sql: str, slots: Mapping[str, Sequence[Column]], columns: tuple[Column, ...]
) -> None:
    """Refuse a rewritten query unless it has these columns, given those of its slots."""
    if (
        parser.describe(fill_slots(sql, {slot: null_row(stored) for slot, stored in slots.items()}))
        != columns
    ):
        raise unsupported_error("this form of query, whose columns would change their types")


class _CoreFinder:
    """A finder rewrites the SELECTs of one query, and collects the cores that they read."""

    def __init__(
        self, gateway: Gateway, parser: Parser, settings: Settings, *, has_unique_rows: bool = True
    ) -> None:
        self.cores: list[Core] = []
        self.refusals: list[NotSupportedError] = []
        self.shown_keys: dict[int, list[str | None]] = {}
        """This has, by the `id` of a rewritten SELECT, the key that each of its columns shows."""
        self._gateway = gateway
        self._parser = parser
        self._is_utc = without_time(settings) == settings
        self._has_unique_rows = has_unique_rows

    def store_groups(self, select: Node, is_nested: bool) -> Node | None:
        """Plan stored aggregates for a view's innermost grouped or DISTINCT SELECT, and rewrite it to read them.

        Return None for other SELECTs. One that cannot be stored is refused rather than aggregated on every read.
        """
        below = [*_selects_below(select)]
        if not reduces(select) or any(map(reduces, below)) or not any(map(_reads_table, [select, *below])):
            return None
        return self._rewrite(select, FlatSelect(self._gateway, self._parser, select, is_nested=is_nested))

    def store_rows(self, select: Node, is_nested: bool) -> Node | None:
        """Plan to store the rows of a view's SELECT, and return it rewritten to read them.

        If they cannot be maintained incrementally, record the reason and return None.
        """
        try:
            return self._rewrite(select, FlatSelect(self._gateway, self._parser, select, is_nested=is_nested))
        except NotSupportedError as error:
            self.refusals.append(error)
            return None

    def _rewrite(self, select: Node, flat: FlatSelect) -> Node:
        """Return a SELECT rewritten to read a new core, and record that core."""
        builder = CoreBuilder(flat, None, is_utc=self._is_utc)
        rewritten, core = SelectRewriter(select, builder, has_unique_rows=self._has_unique_rows).rewrite(
            self._gateway
        )
        self.cores.append(core)
        self.shown_keys[id(select)] = [builder.find_key(value) for _, value in flat.items]
        return rewritten


def with_selects(part: Any, rewrite: Callable[[Node, bool], Node | None], is_nested: bool = False) -> Any:
    """Return a copy of a parse tree in which `rewrite` may replace each SELECT, from the outside in.

    `rewrite` is also told whether the SELECT may see outer columns, and returns None to keep it.
    """
    if isinstance(part, list):
        return [with_selects(child, rewrite, is_nested) for child in part]
    if not isinstance(part, dict):
        return part
    if part.get("type") == "SELECT_NODE":
        part = rewrite(part, is_nested) or part
    is_nested |= "class" in part
    return {name: with_selects(child, rewrite, is_nested or name == "right") for name, child in part.items()}


def _selects_below(select: Node) -> Iterator[Node]:
    """Yield the SELECTs from which a SELECT gets its rows, at any depth."""
    for node in nodes(select["from_table"]):
        for inner in nodes(node.get("subquery")) if "class" not in node else ():
            if inner.get("type") == "SELECT_NODE":
                yield inner
                yield from _selects_below(inner)


def reduces(select: Node) -> bool:
    """Return whether a SELECT groups, aggregates or has a plain DISTINCT."""
    return is_grouped(select) or any(
        modifier.get("distinct_on_targets") == [] for modifier in select["modifiers"]
    )


def _reads_table(select: Node) -> bool:
    """Return whether a SELECT's FROM clause names a table."""
    return any(node.get("type") == "BASE_TABLE" for node in nodes(select["from_table"]))
