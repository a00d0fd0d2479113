"""The binder uses the gateway's DuckDB to bind, parse and estimate queries for the planner."""

from __future__ import annotations

import json
from collections.abc import Callable, Iterator, Mapping
from contextlib import AbstractContextManager, contextmanager
from dataclasses import replace
from typing import TYPE_CHECKING, Any

from .. import interruption
from ..adapter import duck
from ..catalog.objects import Table
from ..errors import Error, QueryCanceledError
from ..parser.parameters import parameters_in
from ..planner.binder import Function
from ..planner.estimates import CardinalitySource, Estimate, Estimates
from ..types import Column, Parameters, fold, fold_sql

if TYPE_CHECKING:
    from ..planner.planner import Planned


_POSITION_KEYS = frozenset({"query_location", "query_location_length", "location"})

_DATE_PART_FUNCTIONS = {
    "date_trunc": "date_trunc",
    "datetrunc": "date_trunc",
    "date_diff": "date_diff",
    "datediff": "date_diff",
}
"""This maps functions whose first argument is a date part to their names in sqlglot.

sqlglot writes the date part in uppercase, and DuckDB accepts any case.
"""

CONSISTENT = """
    coalesce(stability, 'CONSISTENT') = 'CONSISTENT'
    OR stability = 'CONSISTENT_WITHIN_QUERY' AND system.main.len(parameter_types) > 0
    AND system.main.list_has_any(
        system.main.list_concat(parameter_types, [return_type]),
        ['TIMESTAMP WITH TIME ZONE', 'TIMESTAMPTZ_NS', 'TIME WITH TIME ZONE']
    )
"""
"""This condition is true for a function that returns the same value on every shard.

That includes functions of zoned times, because shards have the session's TimeZone.
"""


_SCALAR_MACROS = ("array_to_string", "list_append", "list_prepend", "list_reverse", "nullif", "split_part")
"""These macros of DuckDB are as easy to plan as a scalar function. Others may hide an aggregate or a subquery."""

# Function names are fully qualified, since a user's macro may shadow the bare names.
_FUNCTIONS = f"""
    SELECT {fold_sql("function_name")},
           CASE WHEN system.main.bool_and(internal AND function_name IN {_SCALAR_MACROS}) THEN 'scalar'
                WHEN system.main.bool_or(function_type = 'macro') THEN 'macro' ELSE system.main.max(function_type) END,
           system.main.bool_and({CONSISTENT})
    FROM ({{asked}}) WHERE function_type IN ('scalar', 'aggregate', 'macro') GROUP BY 1
"""
_ALIASES = f"""
    SELECT {fold_sql("function_name")}, {fold_sql("system.main.min(alias_of)")} FROM ({{asked}}) GROUP BY ALL
    HAVING system.main.bool_and(alias_of IS NOT NULL) AND system.main.min(alias_of) = system.main.max(alias_of)
"""
_ALL_FUNCTIONS = "FROM system.main.duckdb_functions()"
_BUILT_IN = f"{_ALL_FUNCTIONS} WHERE database_name = 'system'"

_builtin_cache: dict[str, list[tuple[Any, ...]]] = {}
"""This caches the results of these queries for built-in functions, since they take longer than most user queries."""


class GatewayBinder:
    """This class implements `planner.binder.Binder` on a connection to the gateway.

    - `connection` returns the session's current connection, which can change over its lifetime.
    - `probe_connection` provides a connection for queries that may fail to bind, which would abort a transaction.
    - `is_collated` returns whether a table has a collation.
    - `calls_macro` returns whether SQL may call a user's scalar macro.
    - `definitions` returns an object whose identity changes whenever a macro changes.
    - `has_more` returns whether functions other than DuckDB's built-in ones may exist.
    - `estimates` has the database's cardinality feedback.
    """

    def __init__(
        self,
        connection: Callable[[], duck.Connection],
        probe_connection: Callable[[], AbstractContextManager[duck.Connection]],
        is_collated: Callable[[Table], bool],
        calls_macro: Callable[[str], bool],
        definitions: Callable[[], object],
        has_more: Callable[[], bool],
        estimates: Estimates,
    ) -> None:
        self._estimate: Estimate | None = None
        """This is the last estimate made inside `given` that running the statement may correct."""
        self._estimates = estimates
        self._connection = connection
        self._probe_connection = probe_connection
        self.is_collated = is_collated
        self.calls_macro = calls_macro
        self._definitions = definitions
        self._defined: object = None
        self._has_more_functions = has_more
        self._parameters: Parameters = None
        self._functions: dict[str, Function] | None = None
        self._aliases: dict[str, str] | None = None

    def _checked_connection(self) -> duck.Connection:
        """Return the session's DuckDB connection. Raises QueryCanceledError if its statement was canceled."""
        interruption.check()
        return self._connection()

    def _try(self, sql: str) -> list[tuple[Any, ...]]:
        """Run a query that may fail to bind, and return its rows. Raises errors.Error."""
        interruption.check()
        with self._probe_connection() as connection:
            return duck.rows(connection, sql, parameters_in(sql, self._parameters))

    @contextmanager
    def given(self, parameters: Parameters) -> Iterator[GatewayBinder]:
        """Use the values and types of a statement's parameters for all queries that the block binds."""
        self._parameters, self._estimate = parameters, None
        try:
            yield self
        finally:
            self._parameters = None

    def with_estimate(self, planned: Planned) -> Planned:
        """Return the plan with the row estimate that it was chosen by, so that its actual row count can correct it."""
        if self._estimate is None:
            return planned
        return replace(planned, plan=replace(planned.plan, estimate=self._estimate))

    def invalidate_functions(self) -> None:
        """Invalidate the cached function list, because a macro may have been created or dropped."""
        self._functions = self._aliases = None

    def describe(self, sql: str) -> tuple[Column, ...] | None:
        """Return the names and types of a query's columns, or None if it does not bind."""
        rows = _none_on_error(lambda: self._try(f"DESCRIBE {sql}"))
        return None if rows is None else tuple(Column(str(row[0]), str(row[1])) for row in rows)

    def functions(self) -> Mapping[str, Function]:
        """Return all functions by name. An overloaded name gets the properties that are hardest to plan."""
        defined = self._definitions()
        if defined is not self._defined:  # Any session may have changed them.
            self.invalidate_functions()
            self._defined = defined
        if self._functions is None:
            rows = self._query_functions(_FUNCTIONS)
            self._functions = {name: Function(kind, consistent) for name, kind, consistent in rows}
        return self._functions

    def same_meaning(self, one: str, other: str) -> bool:
        """Return whether DuckDB parses both texts to the same tree.

        The comparison ignores source positions, the spelling of an interval, a date part or IS NOT NULL, the case of a
        type name, and which alias of a function is used.
        """
        tree, other_tree = self._tree(one), self._tree(other)
        if tree is None or other_tree is None:
            return False
        return bool(
            tree == other_tree
            or _canonicalized(tree, self._canonical_names())
            == _canonicalized(other_tree, self._canonical_names())
        )

    def counts(self, sql: str) -> tuple[int, ...] | None:
        """Return the single row of a sampling query, or None if the query fails."""
        rows = _none_on_error(lambda: self._try(sql))
        return None if rows is None else rows[0]

    def estimated_rows(self, sql: str, counted: CardinalitySource | None = None) -> int | None:
        """Return DuckDB's estimate of a query's row count, or None if it has none.

        With `counted`, the estimate is corrected by the counts of earlier runs, and recorded for further feedback.
        """
        rows = _none_on_error(lambda: self._try(f"EXPLAIN (FORMAT json) {sql}"))
        guess = None if rows is None else _estimate(json.loads(rows[0][1])[0])
        if guess is None or counted is None:
            return guess
        self._estimate = self._estimates.of(sql, "groups" if " GROUP BY " in sql else "rows", counted, guess)
        return round(self._estimate.rows)

    def _tree(self, sql: str) -> Any:
        """Return DuckDB's syntax tree of a query without source positions, or None if it does not parse."""
        tree = _none_on_error(lambda: duck.syntax_tree(self._checked_connection(), sql))
        return None if tree is None or tree["error"] else _without_positions(tree)

    def _canonical_names(self) -> Mapping[str, str]:
        """Return a map from function aliases to their canonical names."""
        if self._aliases is None:
            self._aliases = dict(self._query_functions(_ALIASES))
        return self._aliases

    def _query_functions(self, query: str) -> list[tuple[Any, ...]]:
        """Run a query over `duckdb_functions()`, caching the rows per process if only built-in functions exist."""
        if self._has_more_functions():
            return duck.rows(self._checked_connection(), query.format(asked=_ALL_FUNCTIONS))
        if query not in _builtin_cache:
            _builtin_cache[query] = duck.rows(self._checked_connection(), query.format(asked=_BUILT_IN))
        return _builtin_cache[query]


def _none_on_error[T](run: Callable[[], T]) -> T | None:
    """Return the result of `run`, or None if DuckDB rejects the query. Raises QueryCanceledError."""
    try:
        return run()
    except QueryCanceledError:
        raise
    except Error:
        return None


def _estimate(operator: dict[str, Any]) -> int | None:
    """Return an operator's estimated row count. A union has none, so its children's estimates are summed."""
    cardinality = operator["extra_info"].get("Estimated Cardinality")
    if cardinality is not None:
        return int(cardinality)
    parts = [_estimate(child) for child in operator["children"]]
    known = [part for part in parts if part is not None]
    return sum(known) if known and len(known) == len(parts) else None


def _without_positions(value: Any) -> Any:
    """Copy a syntax tree without source positions, and with integer and string literals reduced to their text."""
    if isinstance(value, dict):
        if value.get("kind") in ("INTEGER", "STRING") and "text" in value:
            # `INTERVAL 90 DAY` and `INTERVAL '90' DAY` are the same interval; sqlglot writes the second for the first.
            return value["text"]
        return {key: _without_positions(inner) for key, inner in value.items() if key not in _POSITION_KEYS}
    if isinstance(value, list):
        return [_without_positions(inner) for inner in value]
    return value


def _canonicalized(value: Any, canonical_names: Mapping[str, str]) -> Any:
    """Copy a syntax tree with function aliases, date parts, type names and IS NOT NULL in canonical spelling."""
    if isinstance(value, dict):
        renamed = {key: _canonicalized(inner, canonical_names) for key, inner in value.items()}
        name = str(value.get("function_name"))
        first = _DATE_PART_FUNCTIONS.get(name) or canonical_names.get(name)
        if first is not None and value.get("qualified_name") == {"path": [name]}:
            renamed["function_name"] = first
            renamed["qualified_name"] = {"path": [first]}
        if name in _DATE_PART_FUNCTIONS and value["arguments"]:
            part = renamed["arguments"][0]["expression"]
            if isinstance(part.get("literal"), str):
                part["literal"] = fold(part["literal"])
        return _respelled(renamed)
    if isinstance(value, list):
        return [_canonicalized(inner, canonical_names) for inner in value]
    return value


def _respelled(node: dict[str, Any]) -> dict[str, Any]:
    """Return a node as sqlglot spells it: types in uppercase, VARCHAR as TEXT, `x IS NOT NULL` as `NOT x IS NULL`."""
    if node.get("class") == "TYPE" and node["type_name"].isascii():  # DuckDB folds the case of ASCII only.
        name = node["type_name"]
        if node.get("qualified_name") == {"path": [name]}:
            name = "TEXT" if name.upper() == "VARCHAR" else name.upper()
            return {**node, "type_name": name, "qualified_name": {"path": [name]}}
    if node.get("type") == "OPERATOR_IS_NOT_NULL":
        is_null = {**node, "type": "OPERATOR_IS_NULL", "alias": ""}
        return {**node, "type": "OPERATOR_NOT", "children": [is_null]}
    return node
