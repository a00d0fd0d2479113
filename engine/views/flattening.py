"""Flattening reduces the FROM and WHERE of a SELECT to a list of tables and conditions, and resolves its names.

Subqueries that only filter, project and join are merged in. A resolved column is `"table #n"."column"`, whatever the
query calls it, so the expressions of two queries can be compared. Anything else is refused (0A000).
"""

from __future__ import annotations

import re
from collections.abc import Iterator, Mapping, Sequence
from contextlib import suppress
from dataclasses import field, replace
from hashlib import sha256
from itertools import islice
from typing import TYPE_CHECKING, Any

from ..errors import NotSupportedError
from ..gateway.shards.definitions import nullable_columns
from ..gateway.shards.names import user_table
from ..lazy import dataclass
from ..parser.duckdb_tree import name_in
from ..types import Column, fold, quote_identifier
from .syntax import (
    CLOCK_VALUES,
    MIRRORED,
    Node,
    Parser,
    column_names,
    conjuncts,
    function_name,
    is_aggregate,
    nodes,
    non_row_wise_part,
    replace_expressions,
    signature,
    unsupported_error,
)

if TYPE_CHECKING:
    from ..catalog.objects import Table
    from ..gateway.gateway import Gateway

Named = list[tuple[str, Node]]
"""These are columns, each with its name and its resolved expression."""

_SOURCE_ALIAS = re.compile(r" #\d+\Z")
_MAX_NAMED_NODES = 1000
"""Each alias that uses another twice doubles an expression."""
_NAMING_FIELDS = frozenset({"struct_pack", "struct_insert", "struct_update", "union_value"})


@dataclass(frozen=True, slots=True)
class Scope:
    """A scope has the names that an expression can use: the columns of `*`, those of each relation, and aliases."""

    columns: Named
    relations: Mapping[str, Named]
    aliases: Mapping[str, Node] = field(default_factory=dict)


def is_column(node: Node) -> bool:
    """Return whether a syntax node is a column reference in its resolved form, `"table #n"."column"`."""
    names = column_names(node)
    return len(names) == 2 and _SOURCE_ALIAS.search(names[0]) is not None


def has_columns(expression: Any) -> bool:
    """Return whether an expression, whose names are resolved, refers to any column of a table."""
    return any(map(is_column, nodes(expression)))


def is_grouped(select: Node) -> bool:
    """Return whether a SELECT has GROUP BY, HAVING or aggregates."""
    if select["group_sets"] or select["having"] or any(map(is_aggregate, nodes(select))):
        return True
    items = list(nodes(select["select_list"]))
    return select["aggregate_handling"] == "FORCE_AGGREGATES" and any(
        item.get("class") in ("COLUMN_REF", "STAR") for item in items
    )


class FlatSelect:
    """This is one SELECT of an inlined query. `items` is its resolved select list, with stars expanded.

    With `is_nested` it may see the columns of an outer query, which would hide its aliases in SELECT and WHERE.
    """

    def __init__(self, gateway: Gateway, parser: Parser, select: Node, *, is_nested: bool) -> None:
        self.parser = parser
        self.tables: dict[str, Table] = {}
        self.conditions: list[Node] = []
        self.left_joins: dict[str, list[Node]] = {}
        """This has the ON conditions of each table that is the right side of a LEFT JOIN."""
        self._gateway = gateway
        self._is_nested = is_nested
        self._signatures: dict[int, tuple[Node, str]] = {}
        self.scope, self.items = self._select(select)

    @property
    def join_signature(self) -> frozenset[object]:
        """Return a value that is equal for two SELECTs only if their tables and LEFT JOIN conditions are."""
        tables = ((alias, table.key) for alias, table in self.tables.items())
        joins = ((alias, frozenset(map(self.signature_of, on))) for alias, on in self.left_joins.items())
        return frozenset([*tables, *joins])

    def select_sql(self, listed: str) -> str:
        """Return SQL that selects a list of expressions from this SELECT's tables, to find their types."""
        tables = (f"{user_table(table)} AS {quote_identifier(alias)}" for alias, table in self.tables.items())
        return f"SELECT {listed} FROM {', '.join(tables)}"

    def column(self, node: Node) -> Column:
        """Return the catalog's definition of the column that a resolved column reference names."""
        alias, name = node["column_names"]
        return next(column for column in self.tables[alias].columns if column.name == name)

    def type_of(self, expression: Node) -> str:
        """Return the type of a resolved expression."""
        if is_column(expression):
            return self.column(expression).type
        return self.parser.describe(self.select_sql(self.parser.sql(expression)))[0].type

    def signature_of(self, expression: Node) -> str:
        """Return a signature of a resolved expression that ignores the order of commutative operands."""
        if id(expression) not in self._signatures:
            flat = replace_expressions(
                expression, lambda node: None if node is expression else {"is": self.signature_of(node)}
            )
            self._signatures[id(expression)] = (
                expression,
                sha256(signature(self._in_order(flat, expression)).encode()).hexdigest(),
            )
        return self._signatures[id(expression)][1]

    def _in_order(self, flat: Node, original: Node) -> Node:
        """Sort the operands of a commutative operation, in a copy that has their signatures in their place."""
        if flat.get("type") in MIRRORED:
            mirrored = {"left": flat["right"], "right": flat["left"], "type": MIRRORED[flat["type"]]}
            return min(flat, flat | mirrored, key=signature)
        if flat.get("class") == "CONJUNCTION":
            return flat | {"children": sorted(flat["children"], key=signature)}
        if (
            function_name(flat) in ("*", "+")
            and (ordered := sorted(flat["arguments"], key=signature)) != flat["arguments"]
        ):
            with suppress(NotSupportedError):  # Inside a lambda it does not bind alone.
                return (
                    flat if "[" in self.type_of(original) else flat | {"arguments": ordered}
                )  # + joins lists.
        return flat

    def is_required(self, column: Node) -> bool:
        """Return whether a resolved column is never NULL."""
        alias, name = column["column_names"]
        table = self._gateway.placed.tables[self.tables[alias].key]
        return alias not in self.left_joins and fold(name) not in nullable_columns(
            self.parser.connection, table
        )

    def shown(self, expression: Node) -> str:
        """Return a resolved expression as a user would write it."""
        bare = replace_expressions(
            expression, lambda node: self.parser.column(node["column_names"][1]) if is_column(node) else None
        )
        return self.parser.fill(self.parser.sql(bare))

    def resolve(self, part: Any, scope: Scope, bound: frozenset[str] = frozenset()) -> Any:
        """Return a copy of expressions with each name replaced by the resolved expression that it means.

        A column hides an alias. `bound` has the parameters of enclosing lambdas.
        """

        def resolved(node: Node) -> Node | None:
            if node["class"] in ("STAR", "POSITIONAL_REFERENCE"):
                raise unsupported_error("COLUMNS, a positional reference, or * inside an expression")
            if node["class"] == "LAMBDA" and node["syntax_type"] == "LAMBDA_KEYWORD":
                names = (name for part in nodes(node["lhs"]) for name in column_names(part))
                return node | {"expr": self.resolve(node["expr"], scope, bound.union(names))}
            if function_name(node) and name_in(node)[1:] and _find(scope.columns, name_in(node)[0]):
                raise unsupported_error(f"the call {'.'.join(name_in(node))}()")
            if function_name(node) in _NAMING_FIELDS:
                return node | {"arguments": self.resolve(_with_field_names(node), scope, bound)}
            if not column_names(node) or column_names(node)[0] in bound:
                return None
            return self._column(node, scope)

        return replace_expressions(part, resolved)

    def _column(self, node: Node, scope: Scope) -> Node:
        """Resolve a reference to a column, alias or struct field. Refuse unknown or ambiguous names."""
        names = node["column_names"]
        bare = _find(scope.columns, names[0]) or scope.aliases.get(fold(names[0]))
        for at in range(min(len(names) - 1, 3)):  # A database and a schema may precede the relation.
            if found := _find(scope.relations.get(fold(names[at]), []), names[at + 1]):
                if at and (bare or fold(names[0]) in scope.relations):
                    raise unsupported_error(f'the ambiguous name "{".".join(names)}"')
                return self._field(found, names[at + 2 :])
        if (
            fold(names[0]) in scope.relations
            and not _find(scope.columns, names[0])
            and not (bare or names[1:])
        ):
            raise unsupported_error(f'the whole row "{names[0]}"')
        if bare is not None:
            return self._field(bare, names[1:])
        if fold(names[0]) not in CLOCK_VALUES:
            raise unsupported_error(f'"{".".join(names)}", which is not a column of its tables')
        return node

    def _field(self, value: Node, path: Sequence[str]) -> Node:
        """Return an expression that extracts a path of struct fields from a value. Refuse a huge value."""
        if next(islice(nodes(value), _MAX_NAMED_NODES, None), None):
            raise unsupported_error("a name for so large an expression")
        for name in path:
            extract = self.parser.expression(f"(c).{quote_identifier(name)}")
            value = extract | {"children": [value | {"alias": ""}, extract["children"][1]]}
        return value

    def _select(self, select: Node) -> tuple[Scope, Named]:
        """Collect a SELECT's tables and conditions, and return its scope and resolved select list."""
        aliases: dict[str, Node] = {}
        visible = {} if self._is_nested or self.tables else aliases
        scope, items = replace(self._from(select["from_table"]), aliases=visible), list[tuple[str, Node]]()
        for item in select["select_list"]:
            if item["class"] == "STAR" and not item["columns"]:
                items += self._expand_star(item, scope)
                continue
            items.append((item["alias"] or item.get("column_names", [""])[-1], self.resolve(item, scope)))
            if fold(item["alias"]) not in ("", "rowid"):
                aliases[fold(item["alias"])] = items[-1][1]
        self.conditions += conjuncts(self.resolve(select["where_clause"], scope))
        return replace(scope, aliases=aliases), items

    def _expand_star(self, star: Node, scope: Scope) -> Iterator[tuple[str, Node]]:
        """Yield the name and expression of each column of a `*`, after EXCLUDE, REPLACE and RENAME."""
        relation = star["relation_name"]
        columns = scope.relations.get(fold(relation)) if relation else scope.columns
        if columns is None:
            value = self._column(self.parser.column(relation), scope)
            fields = self.parser.describe(self.select_sql(f"unnest({self.parser.sql(value)})"))
            columns = [(field.name, self._field(value, [field.name])) for field in fields]

        def means(listed: Node, name: str, value: Node) -> bool:
            own = scope.relations.get(fold(listed["table"]))
            return fold(listed["column"]) == fold(name) and (own is None or _find(own, name) is value)

        replacements = [(entry["key"], self.resolve(entry["value"], scope)) for entry in star["replace_list"]]
        excluded = [{"table": "", "column": name} for name in star["exclude_list"]] + star[
            "qualified_exclude_list"
        ]
        for name, value in columns:
            if not any(means(entry, name, value) for entry in excluded):
                renamed = (
                    entry["value"] for entry in star["rename_list"] if means(entry["key"], name, value)
                )
                yield next(renamed, name), _find(replacements, name) or value

    def _from(self, node: Node) -> Scope:
        """Collect the tables and conditions of a FROM item, and return the names that it makes visible."""
        if node["type"] == "JOIN":
            return self._join(node)
        if node["type"] == "SUBQUERY":
            columns = self._subquery(node["subquery"]["node"])
        elif node["type"] == "BASE_TABLE" and (table := self._gateway.find_listed(name_in(node))):
            earlier = sum(other.key[1] == table.key[1] for other in self.tables.values())
            self.tables[alias := f"{table.key[1]} #{earlier}"] = table
            columns = [(column.name, self.parser.column(alias, column.name)) for column in table.columns]
        else:
            raise unsupported_error(
                "a query without a table"
                if node["type"] == "EMPTY"
                else "a table function, VALUES or PIVOT as a source of its rows"
            )
        names = node["column_name_alias"]
        columns = [(names[at] if names[at:] else name, value) for at, (name, value) in enumerate(columns)]
        relation = node["alias"] or node.get("table_name")
        return Scope(columns, {fold(relation): columns} if relation else {})

    def _subquery(self, query: Node) -> Named:
        """Merge a subquery of FROM into this SELECT and return its columns, or refuse it if that is unsafe."""
        if query["type"] != "SELECT_NODE" or query["modifiers"] or query["qualify"] or is_grouped(query):
            raise unsupported_error("a subquery with UNION, ORDER BY, LIMIT or QUALIFY below its aggregates")
        _, items = self._select(query)
        if found := non_row_wise_part([value for _, value in items]):
            raise unsupported_error(f"{found} below its aggregates")
        names = [fold(name) for name, _ in items if name]
        if any(
            name.rpartition("_")[0] in names and names.count(name.rpartition("_")[0]) > 1 for name in names
        ):
            raise unsupported_error("a subquery whose duplicate column names hide others")
        return [(name, self._cast_literal(value)) for name, value in items]

    def _cast_literal(self, value: Node) -> Node:
        """Cast a literal, which unlike a column would adapt its type to where it is used."""
        if value["class"] != "CONSTANT":
            return value
        return self.parser.expression(f"CAST({self.parser.sql(value)} AS {self.type_of(value)})")

    def _join(self, join: Node) -> Scope:
        """Collect the tables and conditions of an inner or left join, and return the scope of both sides."""
        if join["ref_type"] not in ("REGULAR", "CROSS", "NATURAL"):
            raise unsupported_error(f"{join['ref_type']} JOIN")
        if join["join_type"] not in ("INNER", "LEFT"):
            raise unsupported_error(f"{join['join_type']} JOIN")
        left = self._from(join["left"])
        table_count, condition_count = len(self.tables), len(self.conditions)
        right = self._from(join["right"])
        if left.relations.keys() & right.relations.keys():
            raise unsupported_error("one alias for two relations")
        names = (
            [name for name, _ in right.columns] if join["ref_type"] == "NATURAL" else join["using_columns"]
        )
        shared = [fold(name) for name in names if _find(left.columns, name)]
        columns = left.columns + [column for column in right.columns if fold(column[0]) not in shared]
        scope = Scope(columns, {**left.relations, **right.relations})
        self.conditions += conjuncts(self.resolve(join["condition"], scope))
        for name in shared:
            sides = {"left": _find(left.columns, name), "right": _find(right.columns, name)}
            self.conditions.append(self.parser.expression("a = b") | sides)
        if join["join_type"] == "LEFT":
            if len(self.tables) > table_count + 1 or not all(is_column(value) for _, value in right.columns):
                raise unsupported_error("a LEFT JOIN to a join or to computed columns")
            self.left_joins[[*self.tables][-1]] = self.conditions[condition_count:]
            del self.conditions[condition_count:]
        return scope


def _find(columns: Named, name: str) -> Node | None:
    """Return the expression of the first column with this name, ignoring case, or None."""
    return next((value for column_name, value in columns if fold(column_name) == fold(name)), None)


def _with_field_names(call: Node) -> list[Node]:
    """Return the arguments of a call that names fields after columns, with these names written out."""
    given, first = call["arguments"], function_name(call) in ("struct_insert", "struct_update")
    named = (
        argument | {"name": argument["name"] or argument["expression"].get("column_names", [""])[-1]}
        for argument in given[first:]
    )
    return [*given[:first], *named]
