"""The catalog's objects are created at the gateway: a view per table, and user views, macros and types.

A definition that references a missing object waits. It is retried whenever other objects are created, and before a
statement that names it, since a file or an attached database appears without DDL.
`sequences/blocks.py` handles sequences, and the callers decide when to create what.
"""

from __future__ import annotations

from collections.abc import Iterable, Sequence
from contextlib import closing, suppress
from dataclasses import replace

from ...adapter import duck, settings
from ...adapter.error_monitor import OUT_OF_MEMORY
from ...catalog.catalogs import Catalogs
from ...catalog.model import Catalog
from ...catalog.objects import Comment, Definition, DistributedTable, Table
from ...catalog.triggers import TRIGGER, Trigger, triggers_of
from ...errors import Error, ProgrammingError
from ...lazy import logger
from ...types import quote_identifier, quote_string
from ..default_database import HOME
from ..introspection import trigger_list
from ..introspection.key_descriptions import keys_json
from ..shards import stub_tables
from ..shards.binding import row_view_name, view_name, view_sql
from ..shards.declarations import local_constraints
from ..shards.definitions import ddl_by_table
from .fixed_names import KnownNames, ParsedDefinition, parse_definitions, qualified_ddl

log = logger("duckraft.recovery")

_LENIENT = (("lambda_syntax", "ENABLE_SINGLE_ARROW"), ("old_implicit_casting", "true"))
"""The session that made a definition may have had these settings, without which DuckDB would refuse it now."""


def make_definition(
    connection: duck.Connection, names: KnownNames, known: ParsedDefinition, comments: Iterable[Comment]
) -> None:
    """Create a user's view, macro or type in DuckDB with qualified names, and its comments. Raises errors.Error."""
    for sql in qualified_ddl(connection, names, known):
        duck.execute(connection, sql)
    for comment in comments:
        if comment.is_about(*known.definition.key):
            duck.execute(connection, comment.sql)


class GatewayViews:
    """This class manages a database's gateway views. It uses `instance`, so callers must hold the write lock."""

    def __init__(self, instance: duck.Connection, catalogs: Catalogs) -> None:
        self._instance = instance
        self._catalogs = catalogs
        self._waiting: list[ParsedDefinition] = []
        self._unreadable: list[Table] = []
        """These tables have no view yet, because a column calls a missing function."""
        self._stubs: dict[tuple[str, str], DistributedTable] = {}
        self._triggers: list[Trigger] = []
        self._columns: dict[tuple[str, str], list[str]] = {}
        """The view of each table lists these columns."""
        self.column_changes = 0
        """This counts how often a view has been replaced by one with other columns."""

    @property
    def has_outdated_columns(self) -> bool:
        """Return whether DDL is changing the columns of a table, but not yet of its view. Any thread may call this."""
        catalog = self._catalogs.saved_ahead or self._catalogs.current
        shown = ((self._columns.get(key), table) for key, table in catalog.tables.items())
        return any(names not in (None, _column_names(table)) for names, table in shown)

    @property
    def deferred_names(self) -> set[str]:
        """Return the folded names of the definitions that lack a dependency. Any thread may call this."""
        return {known.definition.key[2] for known in self._waiting}

    def create_all(self, tables: Sequence[Table]) -> None:
        """Create the table views at startup. An unreadable table is deferred, and does not block the others."""
        self._unreadable = self._create_readable(tables)
        for table in self._unreadable:
            log.warning('table "%s" cannot be read: a column calls a macro that was dropped', table.name)
        self.retry_deferred()

    def _create_readable(self, tables: Sequence[Table]) -> list[Table]:
        """Create the views of tables, and return the tables that failed because a function is missing."""
        hidden = []
        for table, text in self._with_texts(tables):
            try:
                self._create_table_views(table, text)
            except ProgrammingError as error:
                if error.sqlstate != "42883":
                    raise
                hidden.append(table)
        return hidden

    def show(self, *tables: Table) -> None:
        """Create or replace the views that union tables' shards, and retry user views that lacked a dependency."""
        for table, text in self._with_texts(tables):
            self._create_table_views(table, text)
        self.retry_deferred()

    def _with_texts(self, tables: Sequence[Table]) -> list[tuple[Table, str | None]]:
        """Pair each table with its shards' CREATE TABLE text, or with None if it has no per-shard key constraints."""
        texts = ddl_by_table(self._instance, [table for table in tables if local_constraints(table)])
        return [(table, texts.get(table.key)) for table in tables]

    def _create_table_views(self, table: Table, text: str | None) -> None:
        """Create a table's views in one transaction, so that no list shows the table without its keys.

        If that fails, closing the connection rolls the transaction back.
        """
        statements = [*view_sql(table), *self._keys_sql(table, text)]
        try:
            with closing(duck.cursor(self._instance)) as connection:
                duck.execute(connection, ";".join(["BEGIN", *statements, "COMMIT"]))
        except Error as error:
            if error.sqlstate != OUT_OF_MEMORY:
                raise
            # The DDL has committed, and only this connection may exceed the memory limit.
            for sql in statements:
                duck.execute(self._instance, sql)
        names = _column_names(table)
        self.column_changes += self._columns.get(table.key, names) != names
        self._columns[table.key] = names

    def _keys_sql(self, table: Table, text: str | None = None) -> list[str]:
        """Return the COMMENT that stores a table's keys and indexes for introspection, or [] if it has none."""
        if not (table.enforced_keys or table.indexes):
            return []
        return [
            f"COMMENT ON VIEW {view_name(table)} IS {quote_string(keys_json(self._instance, table, text))}"
        ]

    def create_stubs(self, tables: Iterable[DistributedTable]) -> None:
        """Create or replace the empty tables and the views through which this node binds distributed tables."""
        for grouped in tables:
            stub_tables.create(self._instance, grouped)
            for sql in self._keys_sql(grouped.table):
                duck.execute(self._instance, sql)
            self._stubs[grouped.table.key] = grouped

    def is_behind(self, key: tuple[str, str]) -> bool:
        """Return whether the empty table that stands for a distributed one is outdated. Any thread may call this."""
        grouped, shown = self._catalogs.current.grouped.get(key), self._stubs.get(key)
        if grouped is None or grouped is shown:
            return False
        return shown is None or (grouped.table.version, grouped.made_by) != (
            shown.table.version,
            shown.made_by,
        )

    def drop_stub(self, distributed: DistributedTable) -> None:
        """Drop the stub table and the views of a distributed table."""
        self._stubs.pop(distributed.table.key, None)
        self.drop_views(distributed.table)
        stub_tables.drop(self._instance, distributed.table)

    def refresh_since(self, version: int) -> None:
        """Recreate the views of all tables that have changed since this catalog version."""
        catalog = self._catalogs.current
        self.create_stubs(grouped for grouped in catalog.grouped.values() if grouped.table.version > version)
        self.show(*(table for table in catalog.ready_tables() if table.version > version))

    def publish(self, catalog: Catalog) -> None:
        """Make a catalog current, and recreate the views of the tables that it changes. Raises errors.Error."""
        before = self._catalogs.current.version
        self._catalogs.publish(catalog)
        self.refresh_since(before)

    def drop_views(self, table: Table) -> None:
        """Drop the views of a table."""
        self._unreadable = [other for other in self._unreadable if other.key != table.key]
        self._columns.pop(table.key, None)
        for name in (table.name, row_view_name(table)):
            view = f"{HOME}.{quote_identifier(table.schema)}.{quote_identifier(name)}"
            duck.execute(self._instance, f"DROP VIEW IF EXISTS {view}")

    def create_or_defer(self, definitions: Iterable[Definition]) -> None:
        """Create these user views, macros or types now, or as soon as the objects that they reference exist."""
        self._waiting += parse_definitions(
            self._instance, (definition for definition in definitions if definition.kind != TRIGGER)
        )
        self.retry_deferred()

    def retry_deferred(self) -> None:
        """Retry creating the views, macros and types that lacked a dependency, and refresh the list of triggers.

        They may reference each other in any order.
        """
        self._unreadable = self._create_readable(self._unreadable)
        self.refresh_triggers()
        self._create_waiting()
        if self._waiting:
            with suppress(Error), settings.overridden(self._instance, _LENIENT):
                self._create_waiting()

    def _create_waiting(self) -> None:
        """Create the waiting definitions until no more of them can be bound."""
        if not self._waiting:
            return
        names = KnownNames.of(self._catalogs.current)
        count = -1
        while self._waiting and len(self._waiting) != count:
            count = len(self._waiting)
            self._waiting = [known for known in self._waiting if not self._try_create(known, names)]

    def refresh_triggers(self) -> None:
        """Update `duckdb_triggers()` to list the triggers of the current catalog."""
        triggers = triggers_of(self._catalogs.current)
        if triggers != self._triggers:
            duck.execute(self._instance, trigger_list.view_sql(triggers))
            self._triggers = triggers

    def discard_deferred(self, key: tuple[str, str, str]) -> bool:
        """Stop retrying a view, macro or type that lacks a dependency, and return whether it was pending."""
        count = len(self._waiting)
        self._waiting = [known for known in self._waiting if known.definition.key != key]
        return len(self._waiting) < count

    def _try_create(self, known: ParsedDefinition, names: KnownNames) -> bool:
        """Try to create a definition with its comments, and return whether that succeeded."""
        # If DuckDB accepts only the original, unqualified text, that is better than losing the object.
        for text in (known, replace(known, places=(), mentions=())):
            with suppress(Error):
                make_definition(self._instance, names, text, self._catalogs.current.comments)
                return True
        return False


def _column_names(table: Table) -> list[str]:
    """Return the names of a table's columns."""
    return [column.name for column in table.columns]
