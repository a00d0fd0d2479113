"""Takes the query of an incremental view apart.

It works on DuckDB's own syntax tree, so each part means what it means in the query.
Promises: what cannot be maintained is refused with 0A000, by name.
"""

from __future__ import annotations

import json
import re
import uuid
from collections.abc import Callable, Iterator, Sequence
from contextlib import suppress
from typing import TYPE_CHECKING, Any

from ...access.roles import RELATION
from ...catalog.capture import SCHEMA
from ...errors import NotSupportedError, ProgrammingError
from ...gateway.collations import Collations
from ...gateway.columns import described_columns
from ...gateway.home import HOME
from ...parser.bodies import view_body
from ...parser.determinism import FUNCTIONS, STEADY_FUNCTIONS, TYPES, mentions_time_zone
from ...parser.duckdb_tree import name_in
from ...storage import duck
from ...types import Column, quote_identifier
from .definition import Aggregate, Source, ViewDefinition, filled, weight

if TYPE_CHECKING:
    from ...catalog.model import Definition, Table
    from ...gateway.gateway import Gateway

Node = dict[str, Any]

OWN_FUNCTIONS = frozenset({"sum", "min", "max", "bool_or", "range", "unnest", "row_number", "error"})
"""Those that `delta_merge.py` calls."""
_AGGREGATES = frozenset({"count", "count_star", "sum", "avg", "min", "max"})
_RETURN_SETS = frozenset({"unnest", "generate_subscripts", "regexp_split_to_table"})
_AGGREGATING_MACROS = frozenset(
    {"geomean", "geometric_mean", "wavg", "weighted_avg", "json_group_array", "json_group_object"}
)
_NAME_FIELDS = frozenset({"struct_pack", "struct_insert", "union_value"})
_BUILT_IN_PLACES = frozenset({"system", "main"})
_RESERVED = re.compile(r"(?i)delta (?:id|weight)|view weight \d+")
_SESSION_VALUES = ("current_", "localtime", "session_user", "user")
_TIME = re.compile(r"DATE|TIMESTAMP[A-Z_ ]*")
_GROUPING_CLAUSES = ("group_expressions", "group_sets", "aggregate_handling", "having", "modifiers")
_CONSTRUCTS = {
    "SUBQUERY": "a subquery",
    "WINDOW": "a window function",
    "COLLATE": "COLLATE",
    "POSITIONAL_REFERENCE": "a positional column reference",
    "SET_OPERATION_NODE": "UNION, INTERSECT or EXCEPT",
    "ORDER_MODIFIER": "ORDER BY",
    "LIMIT_MODIFIER": "LIMIT",
    "DISTINCT_MODIFIER": "DISTINCT ON",
    "EMPTY": "a query without a table",
    "TABLE_FUNCTION": "a table function",
    "GROUPING_FUNCTION": "GROUPING",
}


def query_of(view: Definition) -> str:
    """The text after AS."""
    body = view_body(view.sql)
    return view.sql if body is None else view.sql[body.start : body.end]


def analyze(gateway: Gateway, view: Definition) -> ViewDefinition:
    """Take a view apart. Raises errors.Error."""
    with gateway.asking(about_rows=False) as connection:
        return _Analysis(gateway, connection, view).result()


def refusal(construct: str) -> NotSupportedError:
    """That a view cannot be maintained."""
    return NotSupportedError(
        f"an incremental materialized view cannot use {construct}",
        hint="Move that into the queries that read the view, or use a materialized view with REFRESH EVERY.",
    )


class _Analysis:
    """Changes the tree of the query in place."""

    def __init__(self, gateway: Gateway, connection: duck.Connection, view: Definition) -> None:
        self._gateway = gateway
        self._connection = connection
        self._view = view
        self._query = self._parse(query_of(view))
        self._tables: list[tuple[str, Table]] = []
        """With their folded aliases."""
        self._sources: tuple[Source, ...] = ()
        self._slot = quote_identifier(f"source {uuid.uuid4().hex}")
        """What stands for each table. The query cannot contain it."""
        self._uses_all = False
        self._joined_by: set[str] = set()
        self._keys: dict[str, Node] = {}
        self._grouping: list[str] = []
        """The positions of the keys that the query groups by. The others must depend on these."""
        self._arguments: dict[str, Node] = {}
        self._aggregates: list[tuple[str, int]] = []

    def result(self) -> ViewDefinition:
        query, view = self._query, self._view
        columns = self._describe(f"FROM {'.'.join(map(quote_identifier, (HOME, view.schema, view.name)))}")
        _check_clauses(query)
        self._take_tables(query["from_table"])
        for node in _nodes(query):
            self._check_expression(node)
        may_be_zoned = any(map(_may_be_zoned, _nodes(query)))
        self._sources = sources = tuple(self._source(table) for _, table in self._tables)
        is_grouped = bool(query["group_sets"] or query["having"] or any(map(_is_aggregate, _nodes(query))))
        is_grouped |= query["aggregate_handling"] == "FORCE_AGGREGATES" and _has_columns(query["select_list"])
        outputs, having = self._group() if is_grouped else self._project(len(columns))
        bounds = self._bounds()
        if is_grouped:
            query["select_list"] = [*self._keys.values()] or [self._expression("0")]
        product = " * ".join(quote_identifier(weight(at)) for at in range(len(sources)))
        selected = [*query["select_list"], *self._arguments.values(), self._expression(product)]
        if is_grouped:
            self._bind_grouped([])
        rows = self._selecting(selected)
        keys, aggregates = self._typed([one.type for one in self._bind(rows)[:-1]])
        if not all(one.is_invertible for one in aggregates):
            aggregates += bounds
        types = (column.type for one in sources for column in one.columns)
        return ViewDefinition(
            sources,
            tuple(rows.split(self._slot)),
            keys,
            tuple(f"a{at}" for at in range(len(self._arguments))),
            aggregates,
            outputs,
            having,
            columns,
            is_grouped,
            is_total=is_grouped and not self._grouping,
            is_distinct=bool(query["modifiers"]),
            is_zoned=mentions_time_zone(query_of(view), types, None) or may_be_zoned,
        )

    # Its tables

    def _take_tables(self, node: Node) -> None:
        """Put slots in their places."""
        if node["type"] == "JOIN":
            if node["join_type"] != "INNER" or node["ref_type"] not in ("REGULAR", "CROSS", "NATURAL"):
                raise refusal(f"{node['ref_type' if node['join_type'] == 'INNER' else 'join_type']} JOIN")
            self._uses_all |= node["ref_type"] == "NATURAL"
            self._joined_by.update(name.lower() for name in node["using_columns"])
            self._take_tables(node["left"])
            self._take_tables(node["right"])
            return
        if node["type"] != "BASE_TABLE":
            raise refusal(_CONSTRUCTS.get(node["type"], f"{node['type']} in FROM"))
        if node["sample"] or node["column_name_alias"] or node["at_clause"]:
            raise refusal("TABLESAMPLE, AT or column aliases on a table")
        name = name_in(node)
        alias = node["alias"] or name[-1]
        replacement = self._parse(f"FROM {self._slot} AS {quote_identifier(alias)}")["from_table"]
        self._tables.append((alias.lower(), self._find(name)))
        node.update(replacement)

    def _find(self, name: tuple[str, ...]) -> Table:
        gateway, schema = self._gateway, self._view.schema.lower()
        table = gateway.find_listed(name)
        if (
            len(name) == 1
            and schema != "main"
            and (RELATION, schema, name[0].lower()) in gateway.catalog.objects()
        ):
            if (
                RELATION,
                "main",
                name[0].lower(),
            ) in gateway.catalog.objects():  # The older one may be meant.
                raise refusal(
                    f'"{name[0]}" without a schema, since both "{schema}" and "main" have that name'
                )
            table = gateway.find_listed((schema, *name))
        if table is None or table.schema == SCHEMA:
            raise refusal(f'"{name[-1]}", which is not a table of the database')
        return table

    def _source(self, table: Table) -> Source:
        own = {alias for alias, one in self._tables if one is table}
        others = {alias for alias, _ in self._tables} - own
        names, uses_all = set(self._joined_by), self._uses_all
        for node in _nodes(self._query):
            if node.get("class") == "STAR":
                uses_all |= node["relation_name"].lower() not in others
                names.add(node["relation_name"].lower())
            elif (parts := _column_names(node)) and (len(parts) == 1 or parts[0] not in others):
                names.update(parts)
        columns = tuple(one for one in table.columns if uses_all or one.name.lower() in names)
        described = described_columns(self._gateway, table)
        for column in columns:
            if column.name in described.generated:
                raise refusal(f'the generated column "{column.name}"')
            if "VARIANT" in column.type or _RESERVED.fullmatch(column.name):
                raise refusal(f'the column "{column.name}", whose name is reserved or whose type is VARIANT')
        if described.like:
            raise refusal(f'table "{table.name}", which has aggregate states')
        collations = Collations(self._gateway.asking, lambda: self._gateway.catalog.grouped)
        if any("VARCHAR" in one.type for one in columns) and collations.has(table):
            raise refusal(f'text columns of table "{table.name}", which has a collation')
        return Source(table, columns)

    def _is_column(self, name: str) -> bool:
        return any(column.name.lower() == name for _, table in self._tables for column in table.columns)

    # Its expressions

    def _check_expression(self, node: Node) -> None:
        kind = node.get("class")
        if kind is not None and (construct := _CONSTRUCTS.get(kind) or _CONSTRUCTS.get(node["type"])):
            raise refusal(construct)
        if kind == "STAR" and (node["columns"] or not any(node is one for one in self._query["select_list"])):
            raise refusal("COLUMNS, or * inside an expression")
        if kind == "FUNCTION" and not node["is_operator"]:
            self._check_function(node)
        parts = _column_names(node)
        if len(parts) > 2 and any((table.key[0], alias) == parts[:2] for alias, table in self._tables):
            del node["column_names"][0]  # A slot has no schema.
        elif len(parts) == 1 and not self._is_column(parts[0]) and self._aliased(parts[0]) is None:
            if parts[0] == "rowid" or parts[0].startswith(_SESSION_VALUES):
                raise refusal(parts[0])
            if any(alias == parts[0] for alias, _ in self._tables):
                raise refusal(f'the whole row "{parts[0]}"')

    def _check_function(self, node: Node) -> None:
        name = node["function_name"].lower()
        if self._gateway.has_macro(name):
            raise refusal(f"the macro {name}()")
        path = [part.lower() for part in name_in(node)[:-1]]
        if path and (not _BUILT_IN_PLACES.issuperset(path) or self._is_column(path[0])):
            raise refusal(f"the call {'.'.join(path)}.{name}(); write {name}(…) instead")
        for argument in node["arguments"][name == "struct_insert" :] if name in _NAME_FIELDS else ():
            # The field is named after its column, which a key may replace.
            argument["name"] = argument["name"] or argument["expression"].get("column_names", [""])[-1]
        if name in _AGGREGATES:
            if (
                node["distinct"]
                or node["order_bys"]["orders"]
                or node["export_state"]
                or node["arguments"][1:]
            ):
                raise refusal(f"{name}() with DISTINCT, ORDER BY, EXPORT_STATE or a second argument")
        elif name in _AGGREGATING_MACROS or name in self._gateway.shared(_aggregate_names):
            raise refusal(f"the aggregate {name}(); it supports count, sum, avg, min and max")
        elif name in _RETURN_SETS:
            raise refusal(f"{name}(), which returns a set")
        elif name not in STEADY_FUNCTIONS:
            raise refusal(f"{name}(), which is not known to depend only on its arguments")

    def _project(self, count: int) -> tuple[tuple[str, ...], str]:
        """For a query without aggregates, whose select list stays: the outputs, and no HAVING."""
        for star in (one for one in self._query["select_list"] if one["class"] == "STAR"):
            star["exclude_list"] += [
                weight(at)
                for at, (alias, _) in enumerate(self._tables)
                if star["relation_name"].lower() in ("", alias)
            ]
        return tuple(f"k{at}" for at in range(count)), ""

    def _group(self) -> tuple[tuple[str, ...], str]:
        """Collect the keys and aggregates; the outputs and HAVING."""
        query = self._query
        if any(one["class"] == "STAR" for one in query["select_list"]):
            raise refusal("* together with GROUP BY")
        selected = [self._resolved(one) for one in query["select_list"]]
        query["where_clause"] = self._resolved(query["where_clause"])
        for one in query["group_expressions"]:
            literal = one.get("literal") or {}
            is_position = literal.get("kind") == "INTEGER"
            self._key(selected[int(literal["text"]) - 1] if is_position else self._resolved(one))
        if query["aggregate_handling"] == "FORCE_AGGREGATES":
            for one in selected:
                if _has_columns(one) and not any(map(_is_aggregate, _nodes(one))):
                    self._key(one)
        self._grouping = [str(at) for at in range(1, len(self._keys) + 1)]
        having = query["having"] and self._sql(
            self._merged(self._resolved(self._with_aggregates(query["having"])))
        )
        return tuple(self._sql(self._merged(one)) for one in selected), having or ""

    def _with_aggregates(self, having: Node) -> Any:
        """In HAVING, the alias of an aggregate hides a column of its name, unless that is a grouping key."""
        keys = {_column_names(one)[-1:] for one in self._keys.values()}

        def resolve(node: Node) -> Node | None:
            parts = _column_names(node)
            meant = self._aliased(parts[0]) if len(parts) == 1 and parts not in keys else None
            if meant is not None and any(map(_is_aggregate, _nodes(meant))):
                return meant | {"alias": node["alias"]}
            return node if _is_aggregate(node) else None

        return _replaced(having, resolve)

    def _bounds(self) -> tuple[Aggregate, ...]:
        """The range of a time by which rows are grouped. With it, zone maps find the rows of a group."""
        columns = (column for one in self._sources for column in one.columns)
        times = {one.name.lower() for one in columns if _TIME.fullmatch(one.type)}
        for node in _nodes([*self._keys.values()]):
            if (parts := _column_names(node)) and parts[-1] in times:
                self._arguments.setdefault(text := self._sql(node), node | {"alias": ""})
                argument, (column,) = (
                    f"a{[*self._arguments].index(text)}",
                    self._bind(self._selecting([node])),
                )
                return tuple(Aggregate(one, argument, column.type, is_bound=True) for one in ("min", "max"))
        return ()

    def _aliased(self, name: str) -> Node | None:
        found = (one for one in self._query["select_list"] if one["alias"].lower() == name)
        return next((one for one in found if _column_names(one) != (name,)), None)

    def _resolved(self, expression: Any) -> Any:
        """A copy without its alias, and with the expressions for which those of the select list stand."""

        def resolve(node: Node) -> Node | None:
            parts = _column_names(node)
            meant = self._aliased(parts[0]) if len(parts) == 1 and not self._is_column(parts[0]) else None
            is_itself = meant is None or any(one is node for one in _nodes(meant))
            return None if is_itself else self._resolved(meant) | {"alias": node["alias"]}

        return expression and _replaced(expression, resolve) | {"alias": ""}

    def _merged(self, expression: Node) -> Node:
        """An expression of a group, in terms of keys and aggregates.

        Its smallest parts that have one value for each group become keys, too. Mostly they are keys already.
        """

        def merge(node: Node) -> Node | None:
            if _is_aggregate(node):
                return self._expression(self._aggregate(node)) | {"alias": node["alias"]}
            if "class" not in node or not _has_columns(node) or any(map(_is_aggregate, _nodes(node))):
                return None
            if node["class"] == "LAMBDA":
                raise refusal("a lambda function over an aggregate")
            if (parts := _operands(node)) and self._sql(node) not in self._keys:
                with suppress(NotSupportedError):
                    self._bind_grouped(parts)
                    return None  # HAVING or a CASE may have to spare some groups this function.
            return self._expression(self._key(node)) | {"alias": node["alias"]}

        merged: Node = _replaced(expression, merge)
        return merged

    def _key(self, expression: Node) -> str:
        text = self._sql(expression)
        self._keys.setdefault(text, expression | {"alias": ""})
        return f"k{[*self._keys].index(text)}"

    def _aggregate(self, call: Node) -> str:
        """SQL for its value."""
        text = self._sql(call["arguments"][0]["expression"]) if call["arguments"] else "1"
        if call["filter"]:
            text = f"CASE WHEN {self._sql(call['filter'])} THEN {text} END"
        self._arguments.setdefault(text, self._expression(text))

        def state(function: str) -> str:
            wanted = function, [*self._arguments].index(text)
            if wanted not in self._aggregates:
                self._aggregates.append(wanted)
            return f"s{self._aggregates.index(wanted)}"

        name = call["function_name"].lower()
        if name in ("min", "max"):
            return state(name)
        count = state("count")
        if name in ("count", "count_star"):
            return f"coalesce({count}, 0)"
        value = state("sum") if name == "sum" else f"CAST({state('sum')} AS DOUBLE) / {count}"
        return f"CASE WHEN {count} > 0 THEN {value} END"

    def _selecting(self, expressions: Sequence[Node]) -> str:
        """A query of the view's rows, before any grouping."""
        plain = self._parse("SELECT 1")
        return self._text(
            self._query | {name: plain[name] for name in _GROUPING_CLAUSES} | {"select_list": expressions}
        )

    def _sum_type(self, argument: Node) -> str:
        (column,) = self._bind(self._selecting([argument]))
        if column.type.startswith(("INTERVAL", "TIME", "DATE", "BIGNUM")):
            raise refusal(f"sum() or avg() of type {column.type}")
        return self._describe(f"SELECT system.main.sum(CAST(NULL AS {column.type}))")[0].type

    def _bind(self, query: str) -> tuple[Column, ...]:
        """The columns of a query with slots. One that does not bind has something that was not understood."""
        relations = []
        for at, source in enumerate(self._sources):
            nulls = [f"CAST(NULL AS {one.type}) AS {quote_identifier(one.name)}" for one in source.columns]
            relations.append(f"(SELECT {', '.join([*nulls, f'1 AS {quote_identifier(weight(at))}'])})")
        try:
            return self._describe(filled(query.split(self._slot), relations))
        except ProgrammingError as error:
            raise refusal(f"this form of query: {error.message.splitlines()[0]}") from None

    def _bind_grouped(self, expressions: Sequence[Node]) -> None:
        """Refuse keys, and these expressions, unless they have one value for each group."""
        query = self._selecting([*self._keys.values(), *expressions, self._expression("0")])
        self._bind(f"{query} GROUP BY {', '.join(self._grouping) or '()'}")

    def _typed(self, types: Sequence[str]) -> tuple[tuple[Column, ...], tuple[Aggregate, ...]]:
        """The keys and the aggregates. types: of the keys and the arguments."""
        count, aggregates = len(types) - len(self._arguments), []
        for function, at in self._aggregates:
            kind = "BIGINT" if function == "count" else types[count + at]
            if function == "sum":
                kind = self._sum_type([*self._arguments.values()][at])
            aggregates.append(Aggregate(function, f"a{at}", kind))
        return tuple(Column(f"k{at}", kind) for at, kind in enumerate(types[:count])), tuple(aggregates)

    # DuckDB

    def _parse(self, sql: str) -> Node:
        tree = duck.syntax_tree(self._connection, sql)
        if tree["error"]:
            raise refusal("PIVOT, or another statement than SELECT")
        node: Node = tree["statements"][0]["node"]
        return node

    def _text(self, query: Node) -> str:
        tree = json.dumps({"error": False, "statements": [{"node": query, "named_param_map": []}]})
        return str(duck.rows(self._connection, "SELECT system.main.json_deserialize_sql(?)", [tree])[0][0])

    def _expression(self, sql: str) -> Node:
        node: Node = self._parse(f"SELECT {sql}")["select_list"][0]
        return node

    def _sql(self, expression: Node) -> str:
        query = self._parse("SELECT 1") | {"select_list": [expression | {"alias": ""}]}
        return self._text(query).removeprefix("SELECT ")

    def _describe(self, query: str) -> tuple[Column, ...]:
        return tuple(Column(*row[:2]) for row in duck.rows(self._connection, f"DESCRIBE {query}"))


def _aggregate_names(gateway: Gateway) -> frozenset[str]:
    query = "SELECT function_name FROM system.main.duckdb_functions() WHERE function_type = 'aggregate'"
    with gateway.asking(about_rows=False) as connection:
        return frozenset(name for (name,) in duck.rows(connection, query))


def _check_clauses(query: Node) -> None:
    if query["type"] != "SELECT_NODE" or query["cte_map"]["map"]:
        raise refusal(_CONSTRUCTS.get(query["type"], "WITH"))
    for modifier in query["modifiers"]:
        if modifier.get("distinct_on_targets") != []:
            raise refusal(_CONSTRUCTS.get(modifier["type"], "LIMIT"))
    if query["group_sets"][1:]:
        raise refusal("GROUPING SETS, ROLLUP or CUBE")
    for clause, name in (("qualify", "QUALIFY"), ("sample", "USING SAMPLE")):
        if query[clause]:
            raise refusal(name)


def _nodes(part: Any) -> Iterator[Node]:
    if isinstance(part, dict):
        yield part
    for inner in part.values() if isinstance(part, dict) else part if isinstance(part, list) else ():
        yield from _nodes(inner)


def _replaced(part: Any, replacement: Callable[[Node], Node | None]) -> Any:
    """A copy of a tree, with the outermost nodes replaced for which there is a replacement."""
    if isinstance(part, list):
        return [_replaced(one, replacement) for one in part]
    if not isinstance(part, dict):
        return part
    return replacement(part) or {name: _replaced(one, replacement) for name, one in part.items()}


def _operands(expression: Any) -> list[Node]:
    """The expressions directly below one that have columns."""
    inner = expression.values() if isinstance(expression, dict) else expression
    parts: list[Any] = [one for one in inner if isinstance(one, dict | list) and _has_columns(one)]
    return [found for one in parts for found in ([one] if "class" in one else _operands(one))]


def _may_be_zoned(node: Node) -> bool:
    """Whether it may bring in a time zone in a way that `mentions_time_zone` does not know."""
    if node.get("class") == "TYPE":
        name = node["type_name"].upper()
        return name not in TYPES or name.endswith("TZ")
    if node.get("class") != "FUNCTION" or node["is_operator"]:
        return False
    name = node["function_name"].lower()
    return name not in FUNCTIONS | _AGGREGATES and (name, len(node["arguments"])) != ("time_bucket", 2)


def _column_names(node: Node) -> tuple[str, ...]:
    """The folded parts of a column reference; none for other nodes."""
    return tuple(name.lower() for name in node["column_names"]) if node.get("class") == "COLUMN_REF" else ()


def _has_columns(expression: Any) -> bool:
    return any(map(_column_names, _nodes(expression)))


def _is_aggregate(node: Node) -> bool:
    return node.get("class") == "FUNCTION" and node["function_name"].lower() in _AGGREGATES
