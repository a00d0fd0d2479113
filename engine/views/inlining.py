"""Inlining replaces the views and CTEs of a query with subqueries, and qualifies each table with its schema.

The result means the same in any session with equal settings. Macros, volatile functions and relations outside the
database would break that, and are refused (0A000).
"""

from __future__ import annotations

from collections.abc import Mapping
from typing import TYPE_CHECKING, Any

from ..access.roles import RELATION
from ..catalog.capture import Key
from ..catalog.objects import SCHEMA
from ..catalog.table_options import TableOptions
from ..gateway.shards.names import user_table
from ..parser.bodies import view_query
from ..parser.determinism import STABLE_FUNCTIONS
from ..parser.duckdb_tree import name_in
from ..planner.mergeable import AGGREGATES
from ..types import fold, quote_identifier
from .syntax import (
    CLOCK_VALUES,
    SET_FUNCTIONS,
    Node,
    Parser,
    arguments,
    column_names,
    function_name,
    nodes,
    replace_expressions,
    signature,
    unsupported_error,
)

if TYPE_CHECKING:
    from ..catalog.model import Catalog
    from ..catalog.objects import Definition
    from ..gateway.gateway import Gateway

_CLOCK_FUNCTIONS = {
    "now",
    "today",
    "get_current_timestamp",
    "transaction_timestamp",
    "current_localtimestamp",
}
_STATE_FUNCTIONS = {"finalize", "to_aggregate_state", "get_type"}
_AGGREGATING_MACROS = {
    "geomean",
    "geometric_mean",
    "wavg",
    "weighted_avg",
    "json_group_array",
    "json_group_object",
}
_ALLOWED_FUNCTIONS = (
    STABLE_FUNCTIONS | AGGREGATES | SET_FUNCTIONS | CLOCK_VALUES | _CLOCK_FUNCTIONS | _STATE_FUNCTIONS
) - _AGGREGATING_MACROS
_TABLE_FUNCTIONS = frozenset({"range", "generate_series", "unnest"})
_REFUSED_NODES = {"RECURSIVE_CTE_NODE": "a recursive CTE", "SHOW_REF": "DESCRIBE, SHOW or SUMMARIZE"}
_CONTAINS = (
    "CASE WHEN list_contains(items, item) THEN true"
    " WHEN len(items) > 0 AND (item IS NULL OR list_position(items, NULL) > 0) THEN NULL ELSE false END"
)
_MAX_RELATIONS = 64
"""Each level of views or CTEs can double the size of the tree."""


def view_of(catalog: Catalog, key: Key) -> Definition | None:
    """Return the definition of the view with this lowercase schema and name, or None."""
    return next((definition for definition in catalog.definitions if definition.key == ("VIEW", *key)), None)


class Inliner:
    """An inliner expands one query. With `keeps_incremental`, it leaves incremental views under their names."""

    def __init__(self, gateway: Gateway, parser: Parser, *, keeps_incremental: bool = False) -> None:
        self.names: set[str] = set()
        """These are the folded names of the relations, types and functions that it has met."""
        self._gateway = gateway
        self._parser = parser
        self._keeps_incremental = keeps_incremental
        self._relation_count = 0

    def expand(self, sql: str, schema: str) -> Node:
        """Parse a query, and return its syntax tree with views and CTEs inlined and table names qualified.

        Relations are looked up in `schema`, and then in `main`.
        """
        tree: Node = self._expand(self._parser.query(sql), fold(schema), {})
        return tree

    def _expand(self, part: Any, schema: str, ctes: Mapping[str, tuple[Node, int]]) -> Any:
        """Return a copy of a subtree with its views and CTEs inlined and its tables qualified.

        `ctes` maps each visible CTE to its subquery and its number of relations.
        """
        if isinstance(part, list):
            return [self._expand(child, schema, ctes) for child in part]
        if not isinstance(part, dict):
            return part
        self._check(part)
        if part.get("type") == "BASE_TABLE":
            return self._relation(part, schema, ctes)
        for entry in part.get("cte_map", {}).get("map", ()):
            before = self._relation_count
            query = self._expand(entry["value"]["query_node"], schema, ctes)
            self._parser.describe(self._parser.query_sql(query))  # A correlated CTE cannot be moved.
            subquery = self._subquery(query) | {"column_name_alias": entry["value"]["aliases"]}
            ctes = {**ctes, fold(entry["key"]): (subquery, self._relation_count - before)}
            part = part | {"cte_map": {"map": []}}
        if part.get("subquery_type") == "ANY":
            part = self._without_subquery(part)
        if "select_list" in part:
            part = part | {"select_list": [*map(self._with_alias, part["select_list"])]}
        return {name: self._expand(child, schema, ctes) for name, child in part.items()}

    def _without_subquery(self, node: Node) -> Node:
        """Write `x = ANY(list of a row)`, which DuckDB parses as a subquery, by functions. Keep other nodes."""
        query, plain = node["subquery"]["node"], self._parser.query("SELECT unnest(items)")
        items = next(iter(arguments(query.get("select_list", [{}])[0])), None)
        if (
            node["comparison_type"] != "COMPARE_EQUAL"
            or items is None
            or not any(map(column_names, nodes(items)))
        ):
            return node
        operands: dict[tuple[str, ...], Node] = {("items",): items, ("item",): node["child"]}

        def filled(tree: Node) -> Node:
            return dict(replace_expressions(tree, lambda part: operands.get(column_names(part))))

        if signature(filled(plain)) != signature(query):
            return node
        return filled(self._parser.expression(_CONTAINS)) | {"alias": node["alias"]}

    def _with_alias(self, item: Node) -> Node:
        """Give an unnamed select item that has a subquery its text as an alias, so inlining cannot rename it."""
        if (
            item["alias"]
            or item["class"] == "STAR"
            or all(part.get("class") != "SUBQUERY" for part in nodes(item))
        ):
            return item
        return item | {"alias": self._parser.sql(item)}

    def _relation(self, node: Node, schema: str, ctes: Mapping[str, tuple[Node, int]]) -> Node:
        """Replace a reference to a CTE, view or table by its subquery or qualified name, keeping its aliases."""
        name = name_in(node)
        found, count = ctes.get("" if name[1:] else fold(name[0]), (None, 1))
        self._relation_count += max(count, 1)
        if self._relation_count > _MAX_RELATIONS:
            raise unsupported_error(f"more than {_MAX_RELATIONS} references to tables, views and CTEs")
        found, aliases = found or self._find(name, schema), node["column_name_alias"]
        return found | {
            "alias": node["alias"] or ("" if found["type"] == "BASE_TABLE" else name[-1]),
            "column_name_alias": aliases + found["column_name_alias"][len(aliases) :],
        }

    def _find(self, name: tuple[str, ...], schema: str) -> Node:
        """Return the FROM item that a name means: a qualified table, or a view's query. Refuse anything else."""
        gateway, catalog, last = self._gateway, self._gateway.catalog, fold(name[-1])
        if not name[1:] and schema != "main" and (RELATION, schema, last) in catalog.objects():
            if (RELATION, "main", last) in catalog.objects():  # The older one may be meant.
                raise unsupported_error(
                    f'"{last}" without a schema, since both "{schema}" and "main" have that name'
                )
            name = (schema, *name)
        key = fold(gateway.schema_and_name(name)[0]), last
        if key[0] != SCHEMA and not gateway.is_elsewhere(name):
            if (table := catalog.listed_table(*key)) is not None:
                return self._parser.relation(user_table(table))
            if self._keeps_incremental and catalog.options.get(key, TableOptions()).is_incremental:
                return self._parser.relation(".".join(map(quote_identifier, key)))
            if (view := view_of(catalog, key)) is not None:
                return self._subquery(self.expand(view_query(view.sql), view.schema))
        raise unsupported_error(f'"{name[-1]}", which is not a table or view of the database')

    def _subquery(self, query: Node) -> Node:
        """Wrap a query's tree in a subquery node that can stand in FROM."""
        return self._parser.relation("(SELECT 1)") | {"subquery": {"node": query, "named_param_map": []}}

    def _check(self, node: Node) -> None:
        """Record a node's name, and refuse recursive CTEs, samples, macros and functions that may be volatile."""
        *path, name = [fold(part) for part in name_in(node)] or [""]
        self.names.add(name)
        if construct := _REFUSED_NODES.get(str(node.get("type"))):
            raise unsupported_error(construct)
        if node.get("sample") or node.get("at_clause"):
            raise unsupported_error("a sample or AT")
        if node.get("type") == "TABLE_FUNCTION" and function_name(node["function"]) not in _TABLE_FUNCTIONS:
            raise unsupported_error(f"the table function {function_name(node['function'])}()")
        if node.get("class") in ("FUNCTION", "WINDOW") and self._gateway.has_macro(name):
            raise unsupported_error(f"the macro {name}()")
        if not function_name(node) or node["is_operator"]:
            return
        if not {"system", "main"}.issuperset(path):
            raise unsupported_error(f"the call {'.'.join(path)}.{name}(); write {name}(…) instead")
        if name in _AGGREGATING_MACROS:
            raise unsupported_error(f"the macro {name}()", "Write it in terms of aggregate functions.")
        if name not in _ALLOWED_FUNCTIONS:
            raise unsupported_error(f"{name}(), which is not known to depend only on its arguments")
