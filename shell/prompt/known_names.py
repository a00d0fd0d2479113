"""The names that a database knows: tables with their columns, functions, types, settings, keywords.

Promises: values that never change, so that any thread may read them. Reading them takes a few queries and no lock.
Leaves to others: when they are read (`catalog_reader.py`), which of them fit (`completion.py`).
"""

from __future__ import annotations

import re
from collections.abc import Callable, Iterable, Iterator, Mapping, Sequence
from dataclasses import field
from functools import cached_property
from typing import TYPE_CHECKING, Any

from duckraft.engine.catalog.capture import SCHEMA
from duckraft.engine.lazy import dataclass
from duckraft.engine.types import Column, Row, quote_identifier

from .matching import CALL, COLUMN, Offer

if TYPE_CHECKING:
    from duckraft.engine.catalog.model import Catalog

Query = Callable[[str], Iterator[Row]]
"""Runs a statement and gives its rows, a few at a time."""

_PLAIN_NAME = re.compile(r"[a-z_][a-z0-9_$]*\Z", re.IGNORECASE)


@dataclass(frozen=True, slots=True)
class Relation:
    """A table or something that is read like one. kind: `table`, `view`, `temporary table` or `system table`."""

    schema: str
    name: str
    kind: str
    columns: Sequence[Column] = ()


@dataclass(frozen=True, slots=True)
class Function:
    """A function or macro. signature: what it takes and gives, `(string, start) → VARCHAR`."""

    name: str
    signature: str
    help: str
    gives_table: bool


@dataclass(frozen=True)
class Names:
    """All names at one moment. version: of the catalog; 0 before anything was read."""

    version: int = 0
    relations: tuple[Relation, ...] = ()
    temporary: tuple[Relation, ...] = ()
    functions: tuple[Function, ...] = ()
    types: tuple[str, ...] = ()
    settings: Mapping[str, str] = field(default_factory=dict)
    keywords: Mapping[str, str] = field(default_factory=dict)
    """In capitals, each with DuckDB's category: `reserved`, `unreserved`, …"""

    @cached_property
    def _by_name(self) -> dict[tuple[str, ...], Relation]:
        """By name, and by schema and name. A name alone means one in `main` rather than in another schema."""
        found: dict[tuple[str, ...], Relation] = {}
        for one in (*self.relations, *self.temporary):
            schema, name = one.schema.lower(), one.name.lower()
            found[schema, name] = one
            if schema == "main" or (name,) not in found:  # Temporary tables come last, and hide others.
                found[name,] = one
        return found

    @cached_property
    def tables(self) -> list[Offer]:
        """The tables and views as statements name them."""
        return [
            Offer(self._written(one), one.kind, weight=one.kind == "system table")
            for one in (*self.temporary, *self.relations)
        ]

    @cached_property
    def all_columns(self) -> list[Offer]:
        """The columns of all the user's tables, for a statement that does not say yet what it reads."""
        homes: dict[str, list[str]] = {}
        for one in (*self.temporary, *self.relations):
            for column in one.columns if one.kind != "system table" else ():
                homes.setdefault(column.name, []).append(one.name)
        return [
            Offer(self.quoted(name), tables[0] if len(tables) == 1 else f"{len(tables)} tables", COLUMN)
            for name, tables in homes.items()
        ]

    @cached_property
    def calls(self) -> list[Offer]:
        """The functions as expressions call them."""
        return [Offer(f"{one.name}(", one.signature, CALL) for one in self.functions]

    def prepare(self) -> None:
        """Work out now what would otherwise be worked out while a key waits."""
        _ = self._by_name, self.tables, self.all_columns, self.calls, self.function_names

    def columns(self, parts: tuple[str, ...]) -> Sequence[Column]:
        """The columns of a table, by the parts of its name; none if it is not known."""
        relation = self._by_name.get(tuple(part.lower() for part in parts[-2:]))
        return () if relation is None else relation.columns

    @cached_property
    def function_names(self) -> frozenset[str]:
        """The names of all functions."""
        return frozenset(function.name for function in self.functions)

    def quoted(self, name: str) -> str:
        """`name` as it must be written in SQL: in quotes only if it would mean something else without."""
        is_plain = _PLAIN_NAME.match(name) is not None and self.keywords.get(name.upper()) != "reserved"
        return name if is_plain else quote_identifier(name)

    def _written(self, one: Relation) -> str:
        schema = "" if one.schema == "main" else f"{self.quoted(one.schema)}."
        return f"{schema}{self.quoted(one.name)}"


def read_version(query: Query) -> int:
    """The version of the catalog, which grows with each change of a definition. Raises Error."""
    ((version,),) = query("SELECT catalog_version FROM duckraft.state")
    return int(version)


def tables_of(catalog: Catalog) -> list[Relation]:
    """The tables of a database in this process, at no cost."""
    return [
        Relation(one.schema, one.name, "table", one.columns)
        for one in catalog.listed_tables()
        if one.schema != SCHEMA
    ]


def read_tables(query: Query) -> list[Relation]:
    """The same of any database. Raises Error."""
    return _relations(
        "table",
        query(
            "SELECT table_schema, table_name, system.main.list(column_name ORDER BY position),"
            " system.main.list(column_type ORDER BY position) FROM duckraft.columns GROUP BY ALL ORDER BY ALL"
        ),
    )


def read_views(query: Query) -> list[Relation]:
    """The views, without temporary ones. Raises Error."""
    views = "SELECT view_name FROM duckdb_views() WHERE NOT internal AND NOT temporary"
    # Columns of views are found by looking at all tables, so only if there are any.
    return _described(query, "view", f"table_name IN ({views})") if list(query(views)) else []


def system_tables() -> list[Relation]:
    """The tables of the schema `duckraft`."""
    from duckraft.engine.admin import registry
    from duckraft.engine.admin.system_tables.registry import LISTS

    found = []
    for full_name in registry.system_tables():
        schema, _, name = full_name.partition(".")
        columns = LISTS[name].columns if name in LISTS else ()
        found.append(Relation(schema, name, "system table", [Column(one.name, one.type) for one in columns]))
    return found


def read_temporary(query: Query) -> tuple[Relation, ...]:
    """The temporary tables and views of the session that runs the query. Raises Error."""
    return tuple(_described(query, "temporary table", "table_catalog = 'temp'"))


def read_language(query: Query) -> dict[str, Any]:
    """What does not depend on tables: the fields `functions`, `types`, `settings`, `keywords`. Raises Error."""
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
                name, _signature(parameters, returned), (help_text or "").partition(". ")[0], gives_table
            )
            for name, parameters, returned, help_text, gives_table in functions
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


def _described(query: Query, kind: str, condition: str) -> list[Relation]:
    return _relations(
        kind,
        query(
            "SELECT table_schema, table_name, system.main.list(column_name ORDER BY ordinal_position),"
            " system.main.list(data_type ORDER BY ordinal_position) FROM information_schema.columns"
            f" WHERE {condition} GROUP BY ALL ORDER BY ALL"
        ),
    )


def _relations(kind: str, rows: Iterable[Row]) -> list[Relation]:
    """Relations from their schemas, names, and lists of names and types of columns."""
    return [
        Relation(schema, name, kind, [Column(*one) for one in zip(names, types, strict=True)])
        for schema, name, names, types in rows
    ]


def _signature(parameters: Sequence[str | None], returned: str | None) -> str:
    takes = ", ".join(parameter or "…" for parameter in parameters)
    return f"({takes})" + (f" → {returned}" if returned else "")
