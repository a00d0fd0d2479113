"""Rewrites a SELECT so that it reads a core in place of its tables.

The SELECT keeps its clauses and groups the stored rows again. DuckDB thus evaluates coarser groups, ROLLUP, HAVING,
windows, ORDER BY and LIMIT as it would have. What the core cannot answer is refused (0A000).
"""

from __future__ import annotations

from collections.abc import Sequence
from typing import TYPE_CHECKING, Any

from ..gateway.shards.names import user_table
from ..types import fold, quote_identifier
from .aggregates import AggregateRewriter
from .core_builder import GROUPS, CoreBuilder
from .flattening import has_columns, is_column, is_grouped
from .syntax import (
    MismatchError,
    Node,
    all_of,
    column_names,
    is_aggregate,
    literal,
    nodes,
    non_row_wise_part,
    replace_expressions,
    signature,
    unsupported_error,
)

if TYPE_CHECKING:
    from ..gateway.gateway import Gateway
    from .definition import Core


class SelectRewriter:
    """A rewriter serves one SELECT. Without `has_unique_rows`, the stored rows of a group may be only partly merged."""

    def __init__(self, select: Node, builder: CoreBuilder, *, has_unique_rows: bool) -> None:
        self._select = select
        self._builder = builder
        self._flat = builder.select
        self._parser = builder.select.parser
        self._items = [value for _, value in self._flat.items]
        self._is_grouped = is_grouped(select) or self._is_distinct()
        self._groups = self._grouping()
        for expression in (
            self._groups
            if self._is_grouped
            else [item for item in self._items if not non_row_wise_part(item)]
        ):
            builder.add_key(expression)
        self._group_sql = [self._parser.sql(self._over_keys(group)) for group in self._groups]
        is_single = not select["group_sets"][1:]
        inside = [] if is_single else [*map(signature, nodes(self._groups))]
        if any(
            inside.count(signature(group)) > 1 for group in self._groups
        ):  # Their spelling decides which is NULL.
            raise unsupported_error("grouping sets in which one expression contains another")
        has_all_keys = {key.name for key in builder.keys} <= {*map(builder.find_key, self._groups)}
        self._aggregates = AggregateRewriter(
            builder,
            self._group_sql if is_single else None,
            has_unique_values=has_unique_rows and is_single and has_all_keys,
        )

    @property
    def is_additive(self) -> bool:
        """Return whether the rewritten SELECT of a match may read each group as several rows, with signed counts."""
        return (
            self._builder.is_matching and self._aggregates.is_additive and not self._select["group_sets"][1:]
        )

    def rewrite(self, gateway: Gateway, slot: str = "") -> tuple[Node, Core]:
        """Return the SELECT's tree, rewritten to read a view's stored rows, and the `Core` that defines those.

        It names them `slot`, or else by the slot of the core.
        """
        select, parser = self._select, self._parser
        conditions = [parser.sql(self._over_keys(condition)) for condition in self._builder.other_conditions]
        items = [self._group_column(item) or self._stored(item) for item in self._items]
        clauses = {
            "having": replace_expressions(select["having"], self._rewrite_having),
            "qualify": self._stored(self._resolve(select["qualify"])),
            "modifiers": replace_expressions(select["modifiers"], self._rewrite_modifier),
        }
        if len(columns := parser.describe(parser.query_sql(select))) != len(items):
            raise unsupported_error("an expression that gives several columns")
        for node in nodes([items, clauses, self._builder.other_conditions, *self._flat.left_joins.values()]):
            if "subquery" in node:  # A correlated subquery would lose its tables.
                parser.describe(parser.query_sql(node["subquery"]["node"]))
        if self.is_additive and self._groups:  # Its counts add up to 0 if a group has lost all its rows.
            having = [parser.sql(clauses["having"])] if clauses["having"] else []
            clauses["having"] = parser.expression(all_of([f"sum({GROUPS}.n) > 0", *having]))
        core = self._builder.finish(gateway, is_grouped=self._is_grouped)
        return select | clauses | {
            "select_list": [
                item | {"alias": column.name} for item, column in zip(items, columns, strict=True)
            ],
            "from_table": parser.relation(self._source(core, self._joined(slot or core.slot), conditions)),
            "where_clause": None,
            "group_expressions": [*map(self._group_column, self._groups)],
            "group_sets": select["group_sets"] or [[*range(len(self._groups))]] * self._is_grouped,
            "aggregate_handling": "STANDARD_HANDLING",
        }, core

    def _is_distinct(self) -> bool:
        """Return whether the SELECT is a DISTINCT that is equal to grouping by all its columns."""
        modifiers = self._select["modifiers"]
        if (
            all(modifier.get("distinct_on_targets") != [] for modifier in modifiers)
            or self._select["qualify"]
            or non_row_wise_part(self._items)
        ):
            return False
        orders = [order["expression"] for modifier in modifiers for order in modifier.get("orders", ())]
        listed = {*map(signature, self._items)}
        return all(
            self._output_position(order) or signature(self._resolve(order)) in listed for order in orders
        )

    def _grouping(self) -> list[Node]:
        """Return the resolved expressions that the SELECT groups by, also through DISTINCT, ALL or positions."""
        select = self._select
        if not is_grouped(select):
            return self._items if self._is_grouped else []
        if select["aggregate_handling"] == "FORCE_AGGREGATES":
            listed = [
                item for item in self._items if has_columns(item) and not any(map(is_aggregate, nodes(item)))
            ]
            if not listed and not any(map(is_aggregate, nodes(self._items))):
                raise unsupported_error("GROUP BY ALL without columns or aggregates")
            return listed
        positions = {str(at): item for at, item in enumerate(self._items, 1)}
        return [
            positions.get(literal(expression, "INTEGER")) or self._resolve(expression)
            for expression in select["group_expressions"]
        ]

    def _resolve(self, part: Any) -> Any:
        """Return expressions with their column names and aliases resolved in the SELECT's scope."""
        return self._flat.resolve(part, self._flat.scope)

    def _over_keys(self, expression: Node) -> Node:
        """Rewrite an expression to read only the view's stored grouping keys, or raise NotSupportedError.

        An ungrouped SELECT adds the columns that it needs to those keys.
        """
        found = self._builder.over_keys(expression)
        if found is None and not self._is_grouped:
            for column in filter(is_column, nodes(expression)):
                self._builder.add_key(column)
            found = self._builder.over_keys(expression)
        if found is None and self._builder.is_matching:
            raise MismatchError(f"{self._flat.shown(expression)} is not constant within its groups")
        if found is None:
            raise unsupported_error(
                f"{non_row_wise_part(expression)} in a filter that splits its groups",
                "Filter on an expression of the GROUP BY, such as date_trunc('day', created) > now() - INTERVAL 7 DAY.",
            )
        return found

    def _group_column(self, expression: Node) -> Node | None:
        """Return a reference to the grouping column `g<n>` that equals an expression, or None if none does."""
        wanted = signature(expression)
        found = (at for at, group in enumerate(self._groups) if signature(group) == wanted)
        return next((self._parser.expression(f"{GROUPS}.g{at}") for at in found), None)

    def _stored(self, part: Any) -> Any:
        """Rewrite expressions that are evaluated after GROUP BY to read the view's stored keys and aggregates."""

        def stored(node: Node) -> Node | None:
            if not self._is_grouped:
                return self._over_keys(node)
            if is_aggregate(node):
                return self._parser.expression(self._aggregates.rewrite(node))
            found = self._group_column(node)
            if found is None and is_column(node):
                raise unsupported_error(
                    f'"{node["column_names"][1]}" outside of its GROUP BY and its aggregates'
                )
            if found is not None and not has_columns(node) and self._select["group_sets"][1:]:
                raise unsupported_error("a constant in a grouping set")
            return found if has_columns(node) else None

        return replace_expressions(part, stored)

    def _rewrite_having(self, node: Node) -> Node | None:
        """Rewrite a node of HAVING to read stored rows, or return None to have its children rewritten.

        In HAVING, an alias hides a column that is neither grouped nor aggregated.
        """
        resolved, names = self._resolve(node), column_names(node)
        is_grouping = has_columns(resolved) and self._group_column(resolved) is not None
        if not (names or is_grouping or is_aggregate(node) or node["class"] == "LAMBDA"):
            return None
        if not (names or is_aggregate(node)) and any(map(self._is_alias, nodes(node))):
            if node["class"] == "LAMBDA":
                raise unsupported_error("an alias inside a lambda or -> in HAVING")
            return None
        aliased = None if is_grouping or len(names) != 1 else self._flat.scope.aliases.get(names[0])
        found: Node = self._stored(aliased or resolved)
        return found

    def _is_alias(self, node: Node) -> bool:
        """Return whether a node is an unqualified name that the select list defines as an alias."""
        return len(names := column_names(node)) == 1 and names[0] in self._flat.scope.aliases

    def _output_position(self, node: Node) -> Node | None:
        """Return a node for the select list position, or ALL, that an ORDER BY item means, or else None."""
        if node["class"] == "CONSTANT" or (node["class"] == "STAR" and node["columns"] and not node["expr"]):
            return node
        if node["class"] == "COLLATE":
            raise unsupported_error("COLLATE in ORDER BY")
        names = column_names(node)
        found = [at for at, (name, _) in enumerate(self._flat.items) if (fold(name),) == names]
        if len({signature(self._items[at]) for at in found}) > 1:
            raise unsupported_error(f'ORDER BY "{names[0]}", which is the name of several columns')
        return self._parser.expression(str(found[0] + 1)) if found else None

    def _rewrite_modifier(self, node: Node) -> Node:
        """Rewrite an expression of ORDER BY, DISTINCT ON or LIMIT as an output position, or over stored rows."""
        found: Node = self._output_position(node) or self._stored(self._resolve(node))
        return found

    def _joined(self, slot: str) -> str:
        """Return a FROM clause that joins the tables which the view lacks to its stored rows."""
        lookups, left_joins, joins = self._builder.lookups, self._flat.left_joins, f"{slot} AS {GROUPS}"
        on = {
            alias: [self._parser.sql(self._over_keys(condition)) for condition in left_joins.get(alias, ())]
            for alias in lookups
        }
        for alias in sorted(lookups, key=left_joins.__contains__):
            listed = ", ".join(" AS ".join(map(quote_identifier, names)) for names in lookups[alias].items())
            rows = f"(SELECT {listed or 'true'} FROM {user_table(self._flat.tables[alias])})"
            rows += f" AS {quote_identifier(alias)}"
            joins += (
                f" LEFT JOIN {rows} ON {all_of(on[alias])}" if alias in left_joins else f" CROSS JOIN {rows}"
            )
        return joins

    def _source(self, core: Core, joined: str, conditions: Sequence[str]) -> str:
        """Return the SQL of a FROM subquery that filters a view's stored rows and adds the GROUP BY values."""
        aggregates, columns = self._aggregates, "*, 0 AS copy"
        if core.value_sets:
            conditions = [*conditions, f"part IN ({', '.join(map(str, sorted(aggregates.parts or [0])))})"]
        if repeated := aggregates.repeated_parts if self._is_grouped else {0}:
            case = f"CASE WHEN part IN ({', '.join(map(str, sorted(repeated)))})"
            columns = (
                f"* REPLACE ({case} THEN 1 ELSE n END AS n), unnest(range({case} THEN n ELSE 1 END)) AS copy"
            )
        rows = f"SELECT {columns} FROM {joined} WHERE {all_of(conditions)}"
        added = [f"{sql} AS g{at}" for at, sql in enumerate(self._group_sql)]
        added += [f"{sql} AS {name}" for sql, name in aggregates.windows.items()]
        return f"(SELECT {', '.join(['*', *added])} FROM ({rows}) AS {GROUPS}) AS {GROUPS}"
