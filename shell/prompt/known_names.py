"""A database's names are read for completion: tables, columns, functions, types, settings and keywords.

The values are immutable, so any thread may use them. Reading them takes a few queries and no lock. `catalog_reader.py`
decides when to read them, and `completion.py` selects among them.
"""

from __future__ import annotations

import re
from collections.abc import Callable, Iterable, Iterator, Mapping, Sequence
from dataclasses import field
from functools import cached_property
from typing import TYPE_CHECKING, Any

from duckraft.engine.api import SCHEMA
from duckraft.engine.lazy import dataclass
from duckraft.engine.types import Column, Row, fold, quote_identifier

from .matcher import CALL, COLUMN, Candidate

if TYPE_CHECKING:
    from duckraft.engine.api import Catalog

Query = Callable[[str], Iterator[Row]]
"""A `Query` runs a statement and yields its rows lazily."""

_PLAIN_NAME = re.compile(r"[a-z_][a-z0-9_$]*\Z", re.IGNORECASE)


@dataclass(frozen=True, slots=True)
class Relation:
    """A `Relation` has the `kind` `table`, `view`, `temporary table` or `system table`."""

    schema: str
    name: str
    kind: str
    columns: Sequence[Column] = ()


@dataclass(frozen=True, slots=True)
class Function:
    """A `Function` is a function or macro, with a `signature` such as `(string, start) → VARCHAR`."""

    name: str
    signature: str
    help: str
    gives_table: bool


@dataclass(frozen=True)
class Names:
    """`Names` is a snapshot of all names. `version` is the catalog version, or 0 before the first read."""

    version: int = 0
    relations: tuple[Relation, ...] = ()
    temporary: tuple[Relation, ...] = ()
    functions: tuple[Function, ...] = ()
    types: tuple[str, ...] = ()
    settings: Mapping[str, str] = field(default_factory=dict)
    keywords: Mapping[str, str] = field(default_factory=dict)
    """This maps each upper-case keyword to DuckDB's category, such as `reserved` or `unreserved`."""

    @cached_property
    def _by_name(self) -> dict[tuple[str, ...], Relation]:
        """Return the relations keyed by (schema, name) and by bare name, for which `main` takes precedence."""
        found: dict[tuple[str, ...], Relation] = {}
        for relation in (*self.relations, *self.temporary):
            schema, name = fold(relation.schema), fold(relation.name)
            found[schema, name] = relation
            if schema == "main" or (name,) not in found:  # Temporary tables come last and shadow the rest.
                found[name,] = relation
        return found

    @cached_property
    def tables(self) -> list[Candidate]:
        """Return the table and view names as tab completions, qualified and quoted as needed."""
        return [
            Candidate(self._sql_name(relation), relation.kind, weight=relation.kind == "system table")
            for relation in (*self.temporary, *self.relations)
        ]

    @cached_property
    def all_columns(self) -> list[Candidate]:
        """Return the columns of all user tables as tab completions, for a statement that names no table yet."""
        tables_by_column: dict[str, list[str]] = {}
        for relation in (*self.temporary, *self.relations):
            for column in relation.columns if relation.kind != "system table" else ():
                tables_by_column.setdefault(column.name, []).append(relation.name)
        return [
            Candidate(self.quoted(name), tables[0] if len(tables) == 1 else f"{len(tables)} tables", COLUMN)
            for name, tables in tables_by_column.items()
        ]

    @cached_property
    def calls(self) -> list[Candidate]:
        """Return the SQL function names as tab completions, each with its opening parenthesis."""
        return [Candidate(f"{function.name}(", function.signature, CALL) for function in self.functions]

    def prepare(self) -> None:
        """Compute the cached properties now, so that no keystroke has to wait for them."""
        _ = self._by_name, self.tables, self.all_columns, self.calls, self.function_names

    def columns(self, parts: tuple[str, ...]) -> Sequence[Column]:
        """Return the columns of the table with these name parts, or none if it is unknown."""
        relation = self._by_name.get(tuple(fold(part) for part in parts[-2:]))
        return () if relation is None else relation.columns

    @cached_property
    def function_names(self) -> frozenset[str]:
        """Return the names of all functions."""
        return frozenset(function.name for function in self.functions)

    def quoted(self, name: str) -> str:
        """Return `name` for use in SQL, quoted only if necessary."""
        is_plain = _PLAIN_NAME.match(name) is not None and self.keywords.get(name.upper()) != "reserved"
        return name if is_plain else quote_identifier(name)

    def _sql_name(self, relation: Relation) -> str:
        """Return a relation's name as it is typed in SQL: quoted as needed, with its schema unless that is `main`."""
        schema = "" if relation.schema == "main" else f"{self.quoted(relation.schema)}."
        return f"{schema}{self.quoted(relation.name)}"


def read_version(query: Query) -> int:
    """Query the catalog version, which increases with every schema change. Raises Error."""
    ((version,),) = query("SELECT catalog_version FROM duckraft.state")
    return int(version)


def tables_of(catalog: Catalog) -> list[Relation]:
    """Return the tables of an embedded database directly from its catalog."""
    return [
        Relation(table.schema, table.name, "table", table.columns)
        for table in catalog.listed_tables()
        if table.schema != SCHEMA
    ]


def read_tables(query: Query) -> list[Relation]:
    """Query `duckraft.columns`, and return every table with its column names and types. Raises Error."""
    return _relations(
        "table",
        query(
            "SELECT table_schema, table_name, system.main.list(column_name ORDER BY position),"
            " system.main.list(column_type ORDER BY position) FROM duckraft.columns GROUP BY ALL ORDER BY ALL"
        ),
    )


def read_views(query: Query) -> list[Relation]:
    """Query the views that are not temporary. Raises Error."""
    views = "SELECT view_name FROM duckdb_views() WHERE NOT internal AND NOT temporary"
    # Finding the columns of views scans all tables, so skip it if there are no views.
    return _read_relations(query, "view", f"table_name IN ({views})") if list(query(views)) else []


def system_tables() -> list[Relation]:
    """Return the system tables in the `duckraft` schema."""
    from duckraft.engine.api import LISTS, registry

    found = []
    for full_name in registry.system_tables():
        schema, _, name = full_name.partition(".")
        columns = LISTS[name].columns if name in LISTS else ()
        found.append(
            Relation(schema, name, "system table", [Column(column.name, column.type) for column in columns])
        )
    return found


def read_temporary(query: Query) -> tuple[Relation, ...]:
    """Query the temporary tables and views of the session that runs `query`. Raises Error."""
    return tuple(_read_relations(query, "temporary table", "table_catalog = 'temp'"))


def read_builtins(query: Query) -> dict[str, Any]:
    """Query DuckDB's functions, types, settings and keywords for completion, as a dict by kind. Raises Error."""
    functions = query(
        "SELECT function_name, system.main.arg_max(parameters, system.main.len(parameters)),"
        " system.main.arg_max(return_type, system.main.len(parameters)),"
        " system.main.any_value(description), system.main.bool_or(function_type IN ('table', 'table_macro'))"
        " FROM duckdb_functions()"
        " WHERE system.main.regexp_matches(function_name, '^[a-z][a-z0-9_]*$') AND function_type <> 'pragma'"
        " AND NOT system.main.starts_with(function_name, 'duckraft_') GROUP BY ALL ORDER BY ALL"
    )
    return {
        "functions": tuple(
            Function(
                name, _signature(parameters, returned), (help_text or "").partition(". ")[0], returns_table
            )
            for name, parameters, returned, help_text, returns_table in functions
        ),
        "types": tuple(
            name
            for (name,) in query(
                "SELECT DISTINCT system.main.upper(type_name) FROM duckdb_types() ORDER BY ALL"
            )
        ),
        "settings": {
            name: text or "" for name, text in query("SELECT name, description FROM duckdb_settings()")
        },
        "keywords": {
            word.upper(): category
            for word, category in query("SELECT keyword_name, keyword_category FROM duckdb_keywords()")
        },
    }


def _read_relations(query: Query, kind: str, condition: str) -> list[Relation]:
    """Query information_schema for the relations that match an SQL condition, with their columns."""
    return _relations(
        kind,
        query(
            "SELECT table_schema, table_name, system.main.list(column_name ORDER BY ordinal_position),"
            " system.main.list(data_type ORDER BY ordinal_position) FROM information_schema.columns"
            f" WHERE {condition} GROUP BY ALL ORDER BY ALL"
        ),
    )


def _relations(kind: str, rows: Iterable[Row]) -> list[Relation]:
    """Build relations from rows of schema, name, column names and column types."""
    return [
        Relation(schema, name, kind, [Column(*pair) for pair in zip(names, types, strict=True)])
        for schema, name, names, types in rows
    ]


def _signature(parameters: Sequence[str | None], returned: str | None) -> str:
    """Format a function's parameters and return type, such as `(string, start) → VARCHAR`."""
    takes = ", ".join(parameter or "…" for parameter in parameters)
    return f"({takes})" + (f" → {returned}" if returned else "")
