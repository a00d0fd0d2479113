"""What one client knows of the catalog: its two questions at ATTACH, and the tables as they were then.

Quack has no version of the catalog. A client reads and writes by the positions of the columns that it has learned, and
does not survive values of other types than it expects. Promises: a table that has changed since is refused; the oid
of a schema is the same on every node, and after a restart.
Leaves to others: the text of a table (`tables.py`). Other queries of `duckdb_tables()` and the like are the engine's.
"""

from __future__ import annotations

import hashlib
import re
from collections import Counter
from collections.abc import Sequence
from dataclasses import replace

from duckraft.engine.errors import NotSupportedError, OperationalError
from duckraft.engine.gateway.results.result import Result
from duckraft.engine.session import Session
from duckraft.engine.types import quote_string

from .tables import IN_SCHEMAS, SCHEMAS, Key, ToldTable, read_tables

# Builds differ in blanks, and in conditions behind what stands here.
_ASKS_SCHEMAS = re.compile(r"\s*WITH\s+RECURSIVE\s+schema_tree\s.*\bduckdb_schemas\(\)", re.DOTALL)
_ASKS_TABLES = re.compile(
    r"\s*SELECT\s+schema_(?:oid|name),\s*sql,\s*'table'\s+FROM\s+duckdb_tables\(\).*\bduckdb_views\(\)",
    re.DOTALL,
)
_FUNCTION = re.compile(r"\bduckdb_(schemas|tables|views)\(\)")
_OID_BYTES = 6


class ClientCatalog:
    """Used in the session's worker. Methods raise errors.Error."""

    def __init__(self, session: Session, version: int) -> None:
        self._session = session
        self._version = version
        self.was_asked = False
        """Whether the client keeps a catalog at all, as a DuckDB does that has attached."""
        self._told: dict[Key, ToldTable] = {}
        self._current: dict[Key, tuple[int, ToldTable | None]] = {}
        """Tables as they were when last looked at, and the version of the catalog then."""

    def answer(self, sql: str) -> Result | None:
        """The result of one of the questions that a client asks by itself; None for another statement."""
        if _ASKS_TABLES.match(sql):
            return self._list_tables(sql)
        return self._over(sql, self._schemas()) if _ASKS_SCHEMAS.match(sql) else None

    def find(self, name: Sequence[str]) -> ToldTable | None:
        """The table that a client means by a name, if it was told one. Version 1 leaves schemas out."""
        folded = tuple(part.lower() for part in name)
        found = [table for key, table in self._told.items() if key[-len(folded) :] == folded]
        if len(name) == 1 and self._version > 1:
            return None  # Its user has written that, and means what the session's path says.
        if len(found) > 1:
            raise NotSupportedError(
                f'table name "{name[-1]}" is ambiguous: it exists in several schemas, and DuckDB 1.5 does '
                "not send the schema",
                hint="CALL quack_clear_cache() first.",
            )
        return found[0] if len(found) == 1 else None

    def check_readable(self, table: ToldTable) -> None:
        """Refuse a table whose columns are not what the client believes."""
        now = self._now(table.key)
        if now is None or now.shape != table.shape:
            raise changed(table)

    def check_writable(self, table: ToldTable) -> None:
        """Refuse one whose columns or defaults are not."""
        now = self._now(table.key)
        if now is None or now.columns != table.columns:
            raise changed(table)

    def exists(self, key: Key) -> bool:
        """Whether there is such a table now."""
        return self._now(key) is not None

    def learn(self, key: Key, *, was_there: bool) -> None:
        """The client has made or dropped a table, and believes its own statement without asking.

        was_there: whether IF NOT EXISTS has made nothing. It keeps what it knew then, or else believes what is not so.
        """
        now = self._now(key)
        if now is None:
            self._told.pop(key, None)
        elif was_there:
            self._told.setdefault(key, replace(now, columns=()))
        else:
            self._told[key] = now

    def _now(self, key: Key) -> ToldTable | None:
        self._session.catch_up()
        mark = self._session.database.catalog.version
        if key not in self._current or self._current[key][0] != mark:
            self._current[key] = mark, read_tables(self._session, self._version, key).get(key)
        return self._current[key][1]

    def _schemas(self) -> dict[str, str]:
        names = self._ask(f"SELECT schema_name {SCHEMAS}")
        columns = "oid, current_database() AS database_name, schema_name, NULL::BIGINT AS parent_schema_oid"
        return {"schemas": _relation(columns, "oid, schema_name", names)}

    def _list_tables(self, sql: str) -> Result:
        self._session.catch_up()
        mark = self._session.database.catalog.version
        tables = read_tables(self._session, self._version)
        views = self._ask(f"SELECT schema_name, view_name FROM duckdb_views() {IN_SCHEMAS}")
        if self._version == 1:
            # It reads a table without naming its schema, but a view with it.
            counts = Counter(name for _, name in tables)
            namesakes = [key for key in tables if counts[key[1]] > 1 and key[0] != "main"]
            views += [(table.schema, table.name) for table in map(tables.pop, namesakes)]
        self._current = {key: (mark, table) for key, table in tables.items()}
        texts = [(table.schema, table.name, table.sql) for table in tables.values()]
        columns = "current_database() AS database_name, *"
        relations = {
            "tables": _relation(columns, "schema_oid, schema_name, table_name, sql", texts),
            "views": _relation(columns, "schema_oid, schema_name, view_name", views),
        }
        result = self._over(sql, relations)
        rows = result.fetchall()
        self.was_asked = True
        answered = {row[1] for row in rows}  # It may have asked for some only.
        kept = {key: table for key, table in self._told.items() if key in tables}
        self._told = kept | {key: table for key, table in tables.items() if table.sql in answered}
        return Result(result.columns, result.tag, rows=rows)

    def _over(self, sql: str, relations: dict[str, str]) -> Result:
        """Run a query with relations in the place of `duckdb_tables()` and its like, by their last words."""
        text = _FUNCTION.sub(lambda call: relations.get(call[1], call[0]), sql)
        return self._session.execute(text, written=sql)

    def _ask(self, sql: str) -> list[tuple[str, ...]]:
        return self._session.execute(sql, written=sql).fetchall()


def changed(table: ToldTable) -> OperationalError:
    """That a client has to ask for the catalog again."""
    return OperationalError(
        f"table {table.full_name} has changed since the client cached its columns",
        sqlstate="55000",
        hint="Run CALL quack_clear_cache() and retry.",
    )


def _relation(selected: str, names: str, rows: Sequence[Sequence[str]]) -> str:
    """A sub-query of rows that begin with a schema, before which its oid is put. names: of that, and of the texts."""
    blank = [""] * names.count(",")
    values = ", ".join(
        f"({_oid(row[0])}::BIGINT, {', '.join(map(quote_string, row))})" for row in rows or [blank]
    )
    return f"(SELECT {selected} FROM (VALUES {values}) AS listed({names}){'' if rows else ' WHERE false'})"


def _oid(schema: str) -> int:
    return int.from_bytes(hashlib.blake2b(schema.lower().encode(), digest_size=_OID_BYTES).digest())
