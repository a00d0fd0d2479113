"""The planner's questions, answered by the gateway's DuckDB."""

from __future__ import annotations

import json
from collections.abc import Callable, Iterator, Mapping
from contextlib import AbstractContextManager, contextmanager
from dataclasses import replace
from typing import TYPE_CHECKING, Any, TypeVar

from .. import interruption
from ..catalog.model import Table
from ..errors import Error, QueryCanceledError
from ..parser.parameters import parameters_in
from ..planner.binder import Function
from ..planner.estimates import Counted, Estimate, Estimates
from ..storage import duck
from ..types import Column, Parameters

if TYPE_CHECKING:
    from ..planner.planner import Planned

_T = TypeVar("_T")

_PLACES = frozenset({"query_location", "query_location_length", "location"})

_OF_PARTS = {
    "date_trunc": "date_trunc",
    "datetrunc": "date_trunc",
    "date_diff": "date_diff",
    "datediff": "date_diff",
}
"""Functions whose first argument is a part of a date, which sqlglot writes in capitals and DuckDB takes in any case;
and the names that sqlglot gives them."""

CONSISTENT = """
    coalesce(stability, 'CONSISTENT') = 'CONSISTENT'
    OR stability = 'CONSISTENT_WITHIN_QUERY' AND system.main.len(parameter_types) > 0
    AND system.main.list_has_any(
        system.main.list_concat(parameter_types, [return_type]),
        ['TIMESTAMP WITH TIME ZONE', 'TIMESTAMPTZ_NS', 'TIME WITH TIME ZONE']
    )
"""
"""Whether a call has the same value on every shard. Those of zoned times have: shards know the session's TimeZone."""


# With the full names of functions, which a macro of the user may have without the schema.
_FUNCTIONS = f"""
    SELECT system.main.lower(function_name),
           CASE WHEN system.main.bool_or(function_type = 'macro') THEN 'macro' ELSE system.main.max(function_type) END,
           system.main.bool_and({CONSISTENT})
    FROM ({{asked}}) WHERE function_type IN ('scalar', 'aggregate', 'macro') GROUP BY 1
"""
_ALIASES = """
    SELECT system.main.lower(function_name), system.main.lower(system.main.min(alias_of)) FROM ({asked}) GROUP BY ALL
    HAVING system.main.bool_and(alias_of IS NOT NULL) AND system.main.min(alias_of) = system.main.max(alias_of)
"""
_EVERY = "FROM system.main.duckdb_functions()"
_BUILT_IN = f"{_EVERY} WHERE database_name = 'system'"

_about_built_in: dict[str, list[tuple[Any, ...]]] = {}
"""The answers to these questions about DuckDB's own functions. To ask takes longer than most queries."""


class GatewayBinder:
    """A `planner.binder.Binder` over a connection to the gateway.

    connection: gives the one to ask; a session does not keep the same for its whole life. trying: gives the one for
    queries that may not bind, which would end the transaction that it is in. is_collated: as the planner
    asks it. definitions: the macros that there are, among others; another object when any of them has changed.
    has_more: whether there may be functions that did not come with DuckDB. estimates: what the database has learned.
    """

    def __init__(
        self,
        connection: Callable[[], duck.Connection],
        trying: Callable[[], AbstractContextManager[duck.Connection]],
        is_collated: Callable[[Table], bool],
        definitions: Callable[[], object],
        has_more: Callable[[], bool],
        estimates: Estimates,
    ) -> None:
        self._estimate: Estimate | None = None
        """The last one inside `given` that running the statement may correct."""
        self._estimates = estimates
        self._connection = connection
        self._trying = trying
        self.is_collated = is_collated
        self._definitions = definitions
        self._defined: object = None
        self._has_more_functions = has_more
        self._parameters: Parameters = None
        self._functions: dict[str, Function] | None = None
        self._aliases: dict[str, str] | None = None

    def _ask(self) -> duck.Connection:
        """The connection to ask, unless the statement that is planned must stop: then QueryCanceledError."""
        interruption.check()
        return self._connection()

    def _try(self, sql: str) -> list[tuple[Any, ...]]:
        """The rows of a question that DuckDB may refuse: then errors.Error."""
        interruption.check()
        with self._trying() as connection:
            return duck.rows(connection, sql, parameters_in(sql, self._parameters))

    @contextmanager
    def given(self, parameters: Parameters) -> Iterator[GatewayBinder]:
        """This binder, which inside knows the values of a statement's parameters, and so their types."""
        self._parameters, self._estimate = parameters, None
        try:
            yield self
        finally:
            self._parameters = None

    def noted(self, planned: Planned) -> Planned:
        """What was planned inside `given`, with the estimate that running it may correct."""
        if self._estimate is None:
            return planned
        return replace(planned, plan=replace(planned.plan, estimate=self._estimate))

    def forget_functions(self) -> None:
        """Ask for the functions anew the next time: a macro may have come or gone."""
        self._functions = self._aliases = None

    def describe(self, sql: str) -> tuple[Column, ...] | None:
        """Names and types of a query's result; None for a query that does not bind."""
        rows = _unless_wrong(lambda: self._try(f"DESCRIBE {sql}"))
        return None if rows is None else tuple(Column(str(row[0]), str(row[1])) for row in rows)

    def functions(self) -> Mapping[str, Function]:
        """All functions by name. A name with several meanings keeps the one that is hardest to plan."""
        defined = self._definitions()
        if defined is not self._defined:  # By this session or by another one.
            self.forget_functions()
            self._defined = defined
        if self._functions is None:
            rows = self._ask_about_functions(_FUNCTIONS)
            self._functions = {name: Function(kind, consistent) for name, kind, consistent in rows}
        return self._functions

    def same_meaning(self, one: str, other: str) -> bool:
        """Whether DuckDB's parser makes the same tree of both texts.

        Ignored are source positions, the spelling of an interval, a date part or IS NOT NULL, the case of a type name,
        and which alias of a function is used.
        """
        tree, anew = self._tree(one), self._tree(other)
        if tree is None or anew is None:
            return False
        return bool(
            tree == anew or _renamed(tree, self._first_names()) == _renamed(anew, self._first_names())
        )

    def counts(self, sql: str) -> tuple[int, ...] | None:
        """The one row of a query that counts a few rows, for an estimate; None if it fails."""
        rows = _unless_wrong(lambda: self._try(sql))
        return None if rows is None else rows[0]

    def estimated_rows(self, sql: str, counted: Counted | None = None) -> int | None:
        """About how many rows a query gives; None if DuckDB cannot say. counted: as the planner's `Binder` has it."""
        rows = _unless_wrong(lambda: self._try(f"EXPLAIN (FORMAT json) {sql}"))
        guess = None if rows is None else _estimate(json.loads(rows[0][1])[0])
        if guess is None or counted is None:
            return guess
        self._estimate = self._estimates.of(sql, "groups" if " GROUP BY " in sql else "rows", counted, guess)
        return round(self._estimate.rows)

    def _tree(self, sql: str) -> Any:
        tree = _unless_wrong(lambda: duck.syntax_tree(self._ask(), sql))
        return None if tree is None or tree["error"] else _without_places(tree)

    def _first_names(self) -> Mapping[str, str]:
        """The functions that DuckDB has under another name too, and that name."""
        if self._aliases is None:
            self._aliases = dict(self._ask_about_functions(_ALIASES))
        return self._aliases

    def _ask_about_functions(self, question: str) -> list[tuple[Any, ...]]:
        if self._has_more_functions():
            return duck.rows(self._ask(), question.format(asked=_EVERY))
        if question not in _about_built_in:
            _about_built_in[question] = duck.rows(self._ask(), question.format(asked=_BUILT_IN))
        return _about_built_in[question]


def _unless_wrong(ask: Callable[[], _T]) -> _T | None:
    """What DuckDB answers; None if it finds a fault in the question. Raises QueryCanceledError."""
    try:
        return ask()
    except QueryCanceledError:
        raise
    except Error:
        return None


def _estimate(operator: dict[str, Any]) -> int | None:
    """The estimate of an operator; a union, which has none, gives the rows of all its children."""
    told = operator["extra_info"].get("Estimated Cardinality")
    if told is not None:
        return int(told)
    parts = [_estimate(child) for child in operator["children"]]
    known = [part for part in parts if part is not None]
    return sum(known) if known and len(known) == len(parts) else None


def _without_places(value: Any) -> Any:
    if isinstance(value, dict):
        if value.get("kind") in ("INTEGER", "STRING") and "text" in value:
            # `INTERVAL 90 DAY` and `INTERVAL '90' DAY` are the same interval; sqlglot writes the second for the first.
            return value["text"]
        return {key: _without_places(inner) for key, inner in value.items() if key not in _PLACES}
    if isinstance(value, list):
        return [_without_places(inner) for inner in value]
    return value


def _renamed(value: Any, first_names: Mapping[str, str]) -> Any:
    if isinstance(value, dict):
        renamed = {key: _renamed(inner, first_names) for key, inner in value.items()}
        name = str(value.get("function_name"))
        first = _OF_PARTS.get(name) or first_names.get(name)
        if first is not None and value.get("qualified_name") == {"path": [name]}:
            renamed["function_name"] = first
            renamed["qualified_name"] = {"path": [first]}
        if name in _OF_PARTS and value["arguments"]:
            part = renamed["arguments"][0]["expression"]
            if isinstance(part.get("literal"), str):
                part["literal"] = part["literal"].lower()
        return _respelled(renamed)
    if isinstance(value, list):
        return [_renamed(inner, first_names) for inner in value]
    return value


def _respelled(node: dict[str, Any]) -> dict[str, Any]:
    """A node as sqlglot spells it: a type name in capitals, `x IS NOT NULL` as `NOT x IS NULL`."""
    if node.get("class") == "TYPE" and node["type_name"].isascii():  # DuckDB folds the case of ASCII only.
        name = node["type_name"]
        if node.get("qualified_name") == {"path": [name]}:
            return {**node, "type_name": name.upper(), "qualified_name": {"path": [name.upper()]}}
    if node.get("type") == "OPERATOR_IS_NOT_NULL":
        is_null = {**node, "type": "OPERATOR_IS_NULL", "alias": ""}
        return {**node, "type": "OPERATOR_NOT", "children": [is_null]}
    return node
