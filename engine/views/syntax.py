"""Reads, searches and writes DuckDB's own syntax trees, so that each part keeps the meaning it has in its query.

Trees are never changed in place, and may therefore share nodes.
"""

from __future__ import annotations

import json
from collections.abc import Callable, Iterator, Sequence
from typing import Any

from ..adapter import duck
from ..errors import NotSupportedError, ProgrammingError
from ..parser.determinism import STABLE_FUNCTIONS
from ..parser.parameters import parameters_in
from ..planner.mergeable import AGGREGATES
from ..types import Column, Parameters, Row, fold
from .templates import Template

Node = dict[str, Any]

CLOCK_VALUES = frozenset({"current_date", "current_time", "current_timestamp", "localtime", "localtimestamp"})
"""DuckDB's parser treats these names as column references."""
SET_FUNCTIONS = frozenset({"unnest", "generate_subscripts", "regexp_split_to_table"})

_MAX_DEPTH = 250
"""DuckDB cannot deserialize JSON that is nested more deeply."""
_INSIGNIFICANT = frozenset({"alias", "query_location", "query_location_length", "qualified_name"})
_CASELESS = frozenset({"function_name", "type_name"})
_NOT_ROW_WISE = {
    "SUBQUERY": "a subquery",
    "WINDOW": "a window function",
    "COLLATE": "COLLATE",
    "PARAMETER": "a parameter",
}


MIRRORED = {
    "COMPARE_GREATERTHAN": "COMPARE_LESSTHAN",
    "COMPARE_GREATERTHANOREQUALTO": "COMPARE_LESSTHANOREQUALTO",
    "COMPARE_LESSTHAN": "COMPARE_GREATERTHAN",
    "COMPARE_LESSTHANOREQUALTO": "COMPARE_GREATERTHANOREQUALTO",
    "COMPARE_EQUAL": "COMPARE_EQUAL",
    "COMPARE_NOTEQUAL": "COMPARE_NOTEQUAL",
}
"""A comparison means the same with its sides exchanged and this operator."""
_CANNOT_USE = "an incremental materialized view cannot use"


class MismatchError(NotSupportedError):
    """A view does not answer a query. The message says why, for EXPLAIN."""


def reason_of(error: Exception) -> str:
    """Return why an error keeps a query from using a view."""
    if not isinstance(error, NotSupportedError):
        return "the query could not be analyzed"
    return error.message.replace(_CANNOT_USE, "the query uses")


def unsupported_error(construct: str, hint: str = "") -> NotSupportedError:
    """Return the NotSupportedError for an SQL construct that an incremental view cannot use."""
    return NotSupportedError(
        f"{_CANNOT_USE} {construct}",
        hint=hint
        or "Move that into the queries that read the view, or use a materialized view with REFRESH EVERY.",
    )


class Parser:
    """A parser converts between text and trees, and binds queries, on one connection. It raises errors.Error.

    It runs SQL with the literals of a `template`, whose `fixed` parameters are the same in each execution.
    """

    def __init__(
        self, connection: duck.Connection, parameters: Parameters, template: Template | None
    ) -> None:
        self.fill: Callable[[str], str] = str if template is None else template.filled
        self.fixed = frozenset() if template is None else template.shaping
        self._written: dict[str, str] = {}
        self.connection = connection
        self._parameters = parameters
        self._parsed: dict[str, Node] = {}
        self._described: dict[str, tuple[Column, ...]] = {}

    def query(self, sql: str) -> Node:
        """Return DuckDB's syntax tree of a SELECT, which is cached. Refuse other statements."""
        if sql not in self._parsed:
            tree = duck.syntax_tree(self.connection, sql)
            if tree["error"]:
                raise unsupported_error("PIVOT without IN, or another statement than SELECT")
            self._parsed[sql] = tree["statements"][0]["node"]
        return self._parsed[sql]

    def expression(self, sql: str) -> Node:
        """Parse an SQL expression, and return its syntax tree."""
        node: Node = self.query(f"SELECT {sql}")["select_list"][0]
        return node

    def relation(self, sql: str) -> Node:
        """Parse the SQL of a FROM item, and return its syntax tree."""
        node: Node = self.query(f"FROM {sql}")["from_table"]
        return node

    def column(self, *names: str) -> Node:
        """Return the syntax node of a column reference with these name parts."""
        return self.expression("c") | {"column_names": list(names)}

    def case_when(self, condition: Node | None, value: Node) -> Node:
        """Return the parsed expression `CASE WHEN condition THEN value END`, or `value` if there is no condition."""
        if condition is None:
            return value
        return self.expression("CASE WHEN a THEN b END") | {
            "case_checks": [{"when_expr": condition, "then_expr": value}]
        }

    def query_sql(self, query: Node) -> str:
        """Convert a query's syntax tree back to SQL. Refuse one that is nested too deeply."""
        if _depth(query) > _MAX_DEPTH:
            raise unsupported_error("so deeply nested a query")
        tree = json.dumps({"error": False, "statements": [{"node": query, "named_param_map": []}]})
        if tree not in self._written:
            ((self._written[tree],),) = duck.rows(
                self.connection, "SELECT system.main.json_deserialize_sql(?)", [tree]
            )
        return self._written[tree]

    def sql(self, expression: Node) -> str:
        """Convert an expression's syntax tree back to SQL, without its alias."""
        query = self.query("SELECT c") | {"select_list": [expression | {"alias": ""}]}
        return self.query_sql(query).removeprefix("SELECT ")

    def rows(self, sql: str) -> list[Row]:
        """Run a statement and return its rows. One that does not bind was not understood, and is refused (0A000)."""
        try:
            return duck.rows(self.connection, self.fill(sql), parameters_in(sql, self._parameters))
        except ProgrammingError as error:
            raise unsupported_error(f"this form of query: {error.message.splitlines()[0]}") from None

    def describe(self, query: str) -> tuple[Column, ...]:
        """Return the names and types of a query's columns, from a cached DESCRIBE."""
        if query not in self._described:
            self._described[query] = tuple(Column(*row[:2]) for row in self.rows(f"DESCRIBE {query}"))
        return self._described[query]


def _depth(part: Any) -> int:
    """Return how many levels of dicts and lists a syntax tree has."""
    depth, level = 0, [part]
    while level:
        inner = (child for outer in level for child in (outer.values() if isinstance(outer, dict) else outer))
        depth, level = depth + 1, [child for child in inner if isinstance(child, (dict, list))]
    return depth


def nodes(part: Any) -> Iterator[Node]:
    """Yield all nodes of a tree, except those inside its subqueries."""
    if isinstance(part, dict):
        yield part
        part = [child for name, child in part.items() if name != "subquery"]
    for inner in part if isinstance(part, list) else ():
        yield from nodes(inner)


def replace_expressions(part: Any, replacement: Callable[[Node], Node | None]) -> Any:
    """Copy a tree, replacing the outermost expressions that have a replacement. Subqueries are not entered."""
    if isinstance(part, list):
        return [replace_expressions(child, replacement) for child in part]
    if not isinstance(part, dict):
        return part
    if "class" in part and (new := replacement(part)) is not None:
        return new | {"alias": part["alias"]}
    return {
        name: child if name == "subquery" else replace_expressions(child, replacement)
        for name, child in part.items()
    }


def signature(part: Any) -> str:
    """Return a text that is equal for two trees only if they mean the same."""
    if isinstance(part, list):
        return f"[{','.join(map(signature, part))}]"
    if not isinstance(part, dict):
        return repr(part)
    # The children of a type have the names of its fields as their aliases.
    named = [child["alias"] for child in part["children"]] if part.get("class") == "TYPE" else []
    values = (
        fold(value) if name in _CASELESS else value
        for name, value in part.items()
        if name not in _INSIGNIFICANT
    )
    return signature([*values, *named])


def conjuncts(condition: Node | None) -> list[Node]:
    """Split a condition at its ANDs."""
    if condition is not None and condition["type"] == "CONJUNCTION_AND":
        return [conjunct for child in condition["children"] for conjunct in conjuncts(child)]
    return [] if condition is None else [condition]


def all_of(conditions: Sequence[str]) -> str:
    """Join conditions with AND."""
    return " AND ".join(f"({condition})" for condition in conditions) or "true"


def column_names(node: Node) -> tuple[str, ...]:
    """Return the lowercase name parts of a column reference, or () for other syntax nodes."""
    return tuple(fold(name) for name in node["column_names"]) if node.get("class") == "COLUMN_REF" else ()


def function_name(node: Node) -> str:
    """Return the lowercase name of a called function or operator, or "" for other syntax nodes."""
    return fold(node["function_name"]) if node.get("class") == "FUNCTION" else ""


def arguments(node: Node) -> list[Node]:
    """Return the arguments of a call, and nothing for other nodes."""
    return [argument["expression"] for argument in node.get("arguments", ())]


def literal(node: Node, *kinds: str) -> str:
    """Return the text of a literal of one of these kinds, and an empty string for other nodes."""
    found = node.get("literal") or {}
    return found["text"] if found.get("kind") in kinds else ""


def is_aggregate(node: Node) -> bool:
    """Return whether a node calls an aggregate function without a window."""
    return function_name(node) in AGGREGATES


def non_row_wise_part(expression: Any) -> str:
    """Name the first part of an expression that depends on more than one row's values, or return "".

    Examples are a subquery, an aggregate, a parameter and a volatile function.
    """
    for node in nodes(expression):
        name = function_name(node)
        if (
            name
            and not node["is_operator"]
            and (name not in STABLE_FUNCTIONS or name in AGGREGATES or name in SET_FUNCTIONS)
        ):
            return f"{name}()"
        if node.get("class") in _NOT_ROW_WISE:
            return _NOT_ROW_WISE[node["class"]]
        if (value := ".".join(column_names(node))) in CLOCK_VALUES:
            return value
    return ""
