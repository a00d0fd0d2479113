"""A client's two catalog queries at ATTACH are answered, and the tables that it was sent are recorded.

Quack has no catalog version. A client reads and writes by cached column positions, and crashes on values of unexpected
types, so access to a table that has since changed is rejected. A schema's OID is the same on every node and across
restarts.

`tables.py` generates the table definitions. The engine answers other queries of `duckdb_tables()` and the like.
"""

from __future__ import annotations

import hashlib
import re
from collections import Counter
from collections.abc import Sequence
from dataclasses import replace

from duckraft.engine.api import Result, Session
from duckraft.engine.errors import NotSupportedError, OperationalError
from duckraft.engine.types import fold, quote_string

from .tables import IN_SCHEMAS, SCHEMAS, AdvertisedTable, Key, read_tables

# Client builds differ in whitespace, and in the conditions that follow these prefixes.
_SCHEMAS_QUERY = re.compile(r"\s*WITH\s+RECURSIVE\s+schema_tree\s.*\bduckdb_schemas\(\)", re.DOTALL)
_TABLES_QUERY = re.compile(
    r"\s*SELECT\s+schema_(?:oid|name),\s*sql,\s*'table'\s+FROM\s+duckdb_tables\(\).*\bduckdb_views\(\)",
    re.DOTALL,
)
_FUNCTION = re.compile(r"\bduckdb_(schemas|tables|views)\(\)")
_OID_BYTES = 6


class ClientCatalog:
    """A `ClientCatalog` tracks one client's cached catalog, in the session's worker. Methods raise errors.Error."""

    def __init__(self, session: Session, version: int) -> None:
        self._session = session
        self._version = version
        self.was_fetched = False
        """This is True once the client has fetched the catalog, as DuckDB does at ATTACH."""
        self._advertised: dict[Key, AdvertisedTable] = {}
        self._current: dict[Key, tuple[int, AdvertisedTable | None]] = {}
        """This caches each table's latest definition, with the catalog version at which it was read."""

    def answer(self, sql: str) -> Result | None:
        """Run the schema or table listing that a DuckDB client sends at ATTACH. Return None for other SQL."""
        if _TABLES_QUERY.match(sql):
            return self._list_tables(sql)
        return self._execute_over(sql, self._schemas()) if _SCHEMAS_QUERY.match(sql) else None

    def find(self, name: Sequence[str]) -> AdvertisedTable | None:
        """Return the table that the client has cached under `name`, or None. Version 1 omits the schema."""
        folded = tuple(fold(part) for part in name)
        found = [table for key, table in self._advertised.items() if key[-len(folded) :] == folded]
        if len(name) == 1 and self._version > 1:
            return None  # The user wrote this name, so the session's search path resolves it.
        if len(found) > 1:
            raise NotSupportedError(
                f'table name "{name[-1]}" is ambiguous: it exists in several schemas, and DuckDB 1.5 does '
                "not send the schema",
                hint="CALL quack_clear_cache() first.",
            )
        return found[0] if len(found) == 1 else None

    def check_readable(self, table: AdvertisedTable) -> None:
        """Raise an error if the table's columns differ from those that the client has cached."""
        current = self._now(table.key)
        if current is None or current.shape != table.shape:
            raise table_changed_error(table)

    def check_writable(self, table: AdvertisedTable) -> None:
        """Raise an error if the table's columns or defaults differ from those that the client has cached."""
        current = self._now(table.key)
        if current is None or current.columns != table.columns:
            raise table_changed_error(table)

    def exists(self, key: Key) -> bool:
        """Return whether the table currently exists."""
        return self._now(key) is not None

    def learn(self, key: Key, *, was_there: bool) -> None:
        """Record that the client has created or dropped a table, and has updated its cache from its own statement.

        `was_there` means that IF NOT EXISTS created nothing. The client then keeps its cached definition or, lacking
        one, assumes a definition that may be wrong.
        """
        current = self._now(key)
        if current is None:
            self._advertised.pop(key, None)
        elif was_there:
            self._advertised.setdefault(key, replace(current, columns=()))
        else:
            self._advertised[key] = current

    def _now(self, key: Key) -> AdvertisedTable | None:
        """Return a table's current definition, cached by catalog version, or None if it does not exist."""
        self._session.catch_up()
        catalog_version = self._session.database.catalog.version
        if key not in self._current or self._current[key][0] != catalog_version:
            self._current[key] = catalog_version, read_tables(self._session, self._version, key).get(key)
        return self._current[key][1]

    def _schemas(self) -> dict[str, str]:
        """Return the subquery that replaces `duckdb_schemas()`, with stable OIDs, under the key "schemas"."""
        names = self._fetch_all(f"SELECT schema_name {SCHEMAS}")
        columns = "oid, current_database() AS database_name, schema_name, NULL::BIGINT AS parent_schema_oid"
        return {"schemas": _relation(columns, "oid, schema_name", names)}

    def _list_tables(self, sql: str) -> Result:
        """Answer the client's catalog query of tables and views, and remember the definitions that it is sent."""
        self._session.catch_up()
        catalog_version = self._session.database.catalog.version
        tables = read_tables(self._session, self._version)
        views = self._fetch_all(f"SELECT schema_name, view_name FROM duckdb_views() {IN_SCHEMAS}")
        if self._version == 1:
            # A version 1 client omits the schema when it reads a table, but not when it reads a view.
            counts = Counter(name for _, name in tables)
            namesakes = [key for key in tables if counts[key[1]] > 1 and key[0] != "main"]
            views += [(table.schema, table.name) for table in map(tables.pop, namesakes)]
        self._current = {key: (catalog_version, table) for key, table in tables.items()}
        texts = [(table.schema, table.name, table.sql) for table in tables.values()]
        columns = "current_database() AS database_name, *"
        relations = {
            "tables": _relation(columns, "schema_oid, schema_name, table_name, sql", texts),
            "views": _relation(columns, "schema_oid, schema_name, view_name", views),
        }
        result = self._execute_over(sql, relations)
        rows = result.fetchall()
        self.was_fetched = True
        answered = {row[1] for row in rows}  # The client may have asked for only some tables.
        kept = {key: table for key, table in self._advertised.items() if key in tables}
        self._advertised = kept | {key: table for key, table in tables.items() if table.sql in answered}
        return Result(result.columns, result.tag, rows=rows)

    def _execute_over(self, sql: str, relations: dict[str, str]) -> Result:
        """Run a query with `duckdb_tables()` and the like replaced by `relations`, keyed by the name's suffix."""
        text = _FUNCTION.sub(lambda call: relations.get(call[1], call[0]), sql)
        return self._session.execute(text, written=sql)

    def _fetch_all(self, sql: str) -> list[tuple[str, ...]]:
        """Run a query in the client's session and return all its rows."""
        return self._session.execute(sql, written=sql).fetchall()


def table_changed_error(table: AdvertisedTable) -> OperationalError:
    """Return the error (55000) saying that a table has changed and the client must clear its catalog cache."""
    return OperationalError(
        f"table {table.full_name} has changed since the client cached its columns",
        sqlstate="55000",
        hint="Run CALL quack_clear_cache() and retry.",
    )


def _relation(selected: str, names: str, rows: Sequence[Sequence[str]]) -> str:
    """Return a VALUES subquery of `rows`, each prefixed with the OID of the schema in its first column.

    `names` lists the column names, including the OID's.
    """
    blank = [""] * names.count(",")
    values = ", ".join(
        f"({_oid(row[0])}::BIGINT, {', '.join(map(quote_string, row))})" for row in rows or [blank]
    )
    return f"(SELECT {selected} FROM (VALUES {values}) AS listed({names}){'' if rows else ' WHERE false'})"


def _oid(schema: str) -> int:
    """Return a schema's stable OID, a 48-bit hash of its lowercase name."""
    return int.from_bytes(hashlib.blake2b(fold(schema).encode(), digest_size=_OID_BYTES).digest())
