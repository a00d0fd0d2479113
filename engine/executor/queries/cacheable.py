"""Decides whether a query is cacheable: its result depends only on its text, parameters, settings and table rows.

Every node of DuckDB's syntax tree must be on an allowlist, also in the views, macros and generated columns that the
query uses. The outcome is valid for all texts that differ only in literals. `result_cache.py` handles session state
such as temporary tables.
"""

from __future__ import annotations

import re
from typing import Any

from ...adapter import duck
from ...catalog.model import Catalog
from ...catalog.objects import Definition, Table
from ...gateway.default_database import HOME
from ...gateway.shards.definitions import generation_expressions
from ...lazy import dataclass
from ...parser.bodies import bodies
from ...parser.determinism import GENERATORS, STABLE_FUNCTIONS
from ...parser.duckdb_tree import name_in, scoped_children
from ...types import fold

_EXPRESSIONS = frozenset(
    {
        *("BETWEEN", "CASE", "CAST", "COLLATE", "COLUMN_REF", "COMPARISON", "CONJUNCTION", "CONSTANT"),
        *("FUNCTION", "LAMBDA", "OPERATOR", "PARAMETER", "POSITIONAL_REFERENCE", "STAR", "SUBQUERY", "TYPE"),
        "WINDOW",
    }
)
_OTHER_PARTS = frozenset(
    {
        *("SELECT_NODE", "SET_OPERATION_NODE", "RECURSIVE_CTE_NODE"),
        *("BASE_TABLE", "EMPTY", "EXPRESSION_LIST", "JOIN", "PIVOT", "SUBQUERY", "TABLE_FUNCTION"),
        *(
            "DISTINCT_MODIFIER",
            "LIMIT_MODIFIER",
            "ORDER_MODIFIER",
            "ASCENDING",
            "DESCENDING",
            "ORDER_DEFAULT",
        ),
    }
)
_PSEUDO_COLUMN = re.compile(
    r"current_(?:catalog|database|date|role|schema|time|timestamp|user)|(?:session_)?user|localtime(?:stamp)?|rowid"
)
"""The parser treats these words as columns, although they may not be. A checkpoint can change rowids."""
_ZONED_TIME = re.compile(r"(?i)\btimetz\b|\btime with time zone\b")
"""A time without a date gets its zone's current offset."""
_OPERATOR = re.compile(r"\W+(?:__postfix)?")


@dataclass(frozen=True, slots=True)
class Reads:
    """This lists what the result of a query depends on.

    `names` has the folded names of its tables and views, and `parameters` the folded names or numbers of its
    parameters. `why_not` is the reason why the result cannot be cached, or empty.
    """

    tables: tuple[Table, ...] = ()
    names: frozenset[str] = frozenset()
    parameters: frozenset[str] = frozenset()
    why_not: str = ""

    @property
    def is_distributed(self) -> bool:
        """Return whether the query's tables are distributed across replication groups. Either all are, or none is."""
        return self.tables[0].is_distributed


class _NotCacheableError(Exception):
    """The query has a construct that is not on the allowlist."""


def reads_of(connection: duck.Connection, catalog: Catalog, sql: str, *, has_foreign: bool) -> Reads:
    """Return the tables and parameters that a result depends on, or why it cannot be cached. Raises errors.Error.

    `has_foreign` means that other databases may be attached.
    """
    walk = _Walk(connection, catalog, has_foreign)
    try:
        walk.text(sql, "main")
        for known in catalog.definitions:
            # DuckDB's own macros, and plans, call functions that the text does not name.
            if known.kind == "MACRO" and _is_deterministic(known.key[2]):
                walk.definition(known)
    except _NotCacheableError as unknown:
        return Reads(why_not=str(unknown))
    except RecursionError:
        return Reads(why_not="it is too deeply nested")
    if not walk.tables:
        return Reads(why_not="it reads no table")
    if len({table.is_distributed for table in walk.tables.values()}) > 1:
        return Reads(why_not="it reads both local and distributed tables")
    return Reads(tuple(walk.tables.values()), frozenset(walk.names), frozenset(walk.parameters))


def _is_deterministic(function: str) -> bool:
    """Return whether a function name is an operator or on the allowlist of stable functions."""
    return function in STABLE_FUNCTIONS or _OPERATOR.fullmatch(function) is not None


class _Walk:
    """This class walks a query and every definition that it uses. Its methods raise `_NotCacheableError`."""

    def __init__(self, connection: duck.Connection, catalog: Catalog, has_foreign: bool) -> None:
        self.tables: dict[tuple[str, str], Table] = {}
        self.names: set[str] = set()
        self.parameters: set[str] = set()
        self._connection = connection
        self._catalog = catalog
        self._has_foreign = has_foreign
        self._seen: set[tuple[str, str, str]] = set()

    def text(self, sql: str, schema: str) -> None:
        """Parse a query, check that it is cacheable, and collect its tables and parameters.

        Its unqualified names resolve in `schema` or in `main`.
        """
        tree = duck.syntax_tree(self._connection, sql)
        if tree["error"] or len(tree["statements"]) != 1:
            raise _NotCacheableError("it is not a plain query")
        self._part(tree["statements"][0], frozenset(), sql.encode(), schema)

    def definition(self, known: Definition) -> None:
        """Check that a view or macro is cacheable and collect its tables, unless it was visited before."""
        if known.key in self._seen:
            return
        self._seen.add(known.key)
        found = bodies(known.kind, known.sql)
        if not found:
            raise _NotCacheableError(f"it uses {known.name}")
        for body in found:
            sql = known.sql[body.start : body.end]
            self.text(
                sql if body.is_query else f"SELECT {sql}", known.key[1] if known.kind == "VIEW" else "main"
            )

    def _part(self, part: Any, ctes: frozenset[str], text: bytes, schema: str) -> None:
        """Check a syntax subtree against the allowlist, and collect its tables and parameters."""
        if isinstance(part, list):
            for item in part:
                self._part(item, ctes, text, schema)
        if not isinstance(part, dict):
            return
        kind = part.get("type")
        if part.get("sample"):
            raise _NotCacheableError("it takes a sample")
        if "class" in part:
            self._expression(part, schema)
        elif (isinstance(kind, str) and kind not in _OTHER_PARTS) or part.get("at_clause"):
            raise _NotCacheableError("it is not a plain query")
        elif kind == "BASE_TABLE":
            if b"'" in text[part["query_location"] :][: part["query_location_length"]]:
                raise _NotCacheableError("it references a table or file by a string")
            name = tuple(map(fold, name_in(part)))
            if len(name) > 1 or name[0] not in ctes:
                self._relation(name, schema)
        elif kind == "TABLE_FUNCTION":
            part = part["function"]
            self._call(part, schema, is_source=True)
        for _, inner, seen in scoped_children(part, ctes):
            self._part(inner, seen, text, schema)

    def _expression(self, part: dict[str, Any], schema: str) -> None:
        """Reject an expression node that makes a result uncacheable, and record it if it is a parameter."""
        kind = part["class"]
        if kind not in _EXPRESSIONS:
            raise _NotCacheableError("it is not a plain query")
        if kind in ("FUNCTION", "WINDOW"):
            self._call(part, schema, is_source=False)
        elif kind == "PARAMETER":
            self.parameters.add(fold(part["identifier"]))
        elif kind == "COLUMN_REF" and _PSEUDO_COLUMN.fullmatch(word := fold(part["column_names"][-1])):
            raise _NotCacheableError(f"it references {word}")
        elif kind == "TYPE" and _ZONED_TIME.search(part["type_name"]):
            raise _NotCacheableError("it uses TIME WITH TIME ZONE")

    def _call(self, part: dict[str, Any], schema: str, *, is_source: bool) -> None:
        """Walk the macros that a call may mean, and reject any other function not known to be deterministic."""
        *qualifiers, name = tuple(map(fold, name_in(part))) or ("",)
        kind = "MACRO TABLE" if is_source else "MACRO"
        # Include the macros of all schemas, because the qualifier may actually be the first argument.
        macros = [known for known in self._catalog.definitions if (known.kind, known.key[2]) == (kind, name)]
        for macro in macros:
            self.definition(macro)
        if any(macro.key[1] in _schemas(qualifiers, schema) for macro in macros):
            return
        may_be_foreign = self._has_foreign and qualifiers not in ([], ["main"], ["system", "main"])
        if may_be_foreign or not (name in GENERATORS if is_source else _is_deterministic(name)):
            raise _NotCacheableError(f"it calls {name}")

    def _relation(self, name: tuple[str, ...], schema: str) -> None:
        """Record the tables that a name may mean, following views and generated columns. Reject an unknown name."""
        catalog = self._catalog
        keys = [(candidate, name[-1]) for candidate in _schemas(list(name[:-1]), schema)]
        views = [known for known in catalog.definitions if known.kind == "VIEW" and known.key[1:] in keys]
        tables = [table for key in keys if (table := catalog.listed_table(*key)) is not None]
        if not views and not tables:
            raise _NotCacheableError(f"{'.'.join(name)} is not a table or view in this database")
        self.names.add(name[-1])
        for view in views:
            self.definition(view)
        for table in tables:
            if table.key in self.tables:
                continue
            self.tables[table.key] = table
            if any(_ZONED_TIME.search(column.type) for column in table.columns):
                raise _NotCacheableError(f"{table.name} has a TIME WITH TIME ZONE column")
            for expression in generation_expressions(self._connection, table):
                self.text(f"SELECT {expression}", table.key[0])


def _schemas(qualifiers: list[str], schema: str) -> set[str]:
    """Return the schemas that a name with the qualifiers `qualifiers` may refer to, in a text that belongs to
    `schema`."""
    if qualifiers[:1] == [HOME]:
        return {".".join(qualifiers[1:])} if qualifiers[1:] else {"main", HOME}
    return {".".join(qualifiers)} if qualifiers else {schema, "main"}
