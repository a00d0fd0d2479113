"""A deployment is a database in one of the three configurations, which successive tests can reuse.

`recycle` returns True only if the catalog, rows, sequences and global settings are as the fill left them, or those of a
new database. Statistics and caches survive, so a test that inspects them must not share a database.
"""

from __future__ import annotations

import itertools
from collections.abc import Callable
from contextlib import ExitStack, suppress
from dataclasses import replace
from enum import StrEnum

from duckraft.engine.adapter import duck
from duckraft.engine.catalog.model import Catalog
from duckraft.engine.database import Database
from duckraft.engine.errors import Error
from duckraft.engine.session import Session
from duckraft.engine.types import Row, quote_identifier
from duckraft.proxy.client import connect_remote
from duckraft.proxy.client.session import RemoteSession
from duckraft.proxy.lines.connection import LinesConnection
from tests.engine.gateway.support import contents, tables_on_shards
from tests.proxy.server_thread import serving
from tests.support.waiting import until

from .groups import linked_groups, with_groups

Fill = Callable[[Session], object]
"""Creates what tests start from. Its session is closed afterwards."""

SHARDS = 3
_GROUPS = ("g1", "g2")


class Configuration(StrEnum):
    """A configuration determines how a test reaches its tables."""

    EMBEDDED = "embedded"
    SERVER = "server"
    """Over the line protocol, as a superuser."""
    DISTRIBUTED = "distributed"
    """Every table is distributed over two replication groups."""


class ServedDatabase:
    """This stand-in for a `Database` opens sessions through a server, but its state can still be inspected."""

    def __init__(self, engine: Database, url: str) -> None:
        self.gateway = engine.gateway
        self._url = url
        self._connections = ExitStack()

    @property
    def catalog(self) -> Catalog:
        return self.gateway.catalog

    def session(self) -> RemoteSession:
        """Open a session that, like an embedded one, has a `name` and stays open until it is closed."""
        database = self._connections.enter_context(connect_remote(self._url))
        session = self._connections.enter_context(database.session())
        members = self.gateway.sessions.members()
        (session.name,) = (one.name for one in members if one.client.address == session.address)
        return session

    def disconnect(self) -> None:
        """Close all sessions."""
        self._connections.close()


class Deployment:
    """A deployment is in memory until `close`. `engine` has the catalog, and tests open sessions on `database`."""

    def __init__(self, configuration: Configuration, fill: Fill | None = None, shards: int = SHARDS) -> None:
        self._fill = fill
        with ExitStack() as stack:
            threads = 2 if configuration is Configuration.EMBEDDED else 1  # One is cheaper on small tables.
            self.engine = stack.enter_context(Database.open(shards=shards, threads=threads))
            self.database: Database | ServedDatabase = self.engine
            if configuration is Configuration.SERVER:
                with self.engine.session() as session:
                    session.execute("CREATE USER tester PASSWORD 'secret' SUPERUSER")
                port = stack.enter_context(serving(self.engine, LinesConnection)).port
                url = f"duckraft://tester:secret@127.0.0.1:{port}?sslmode=disable"
                self.database = ServedDatabase(self.engine, url)
            elif configuration is Configuration.DISTRIBUTED:
                groups = {name: stack.enter_context(Database.open(shards=2, threads=1)) for name in _GROUPS}
                stack.enter_context(linked_groups(self.engine, groups))
            self._background = set(self.engine.gateway.sessions.members())
            self._empty = _schema(self.engine)
            self._roles = self.engine.catalog.access.roles
            self._filled: _Snapshot | None = None
            self._resources = stack.pop_all()

    def prepare(self) -> None:
        """Fill the database, unless the last test has left it filled."""
        if self._filled is None and self._fill is not None:
            _restart_round_robin(self.engine)
            with self.database.session() as session:
                self._fill(session)
            self._filled = _Snapshot(self.engine)
        _restart_round_robin(self.engine)

    def recycle(self) -> bool:
        """End all sessions, and empty the database if it was changed. Returns whether another test can use it."""
        self._end_sessions()
        if self._filled is not None and self._filled.is_current():
            return True
        self._filled = None
        if _schema(self.engine) != self._empty and self.engine.catalog.access.roles == self._roles:
            with suppress(Error), self.engine.session() as session:
                _drop_all(session)
        return _schema(self.engine) == self._empty and not _has_leftovers(self.engine)

    def close(self) -> None:
        self._end_sessions()
        self._resources.close()

    def _end_sessions(self) -> None:
        """Close the sessions that a test has opened, which rolls back their transactions and releases their locks."""
        if isinstance(self.database, ServedDatabase):
            self.database.disconnect()
            until(lambda: not self.engine.gateway.sessions.members())
        sessions = set(self.engine.gateway.sessions.members()) - self._background
        for session in sessions:
            session.cancel()  # All of them first: one may wait for a lock that another holds.
        for session in sessions:
            session.close()


def _restart_round_robin(database: Database) -> None:
    """Reset the round-robin counters, which outlive tables and choose the group and shard for rows without a key."""
    database.gateway.round_robin._loads = itertools.count()
    for one in with_groups(database):
        one.gateway.round_robin._counts.clear()


def _drop_all(session: Session) -> None:
    """Drop tables, views, macros, types and sequences, each after what may depend on it. Raises errors.Error."""
    catalog = session.database.catalog
    definitions = [(one.kind, one) for one in reversed(catalog.definitions) if one.kind != "TRIGGER"]
    tables = sorted(catalog.listed_tables(), key=lambda table: -table.version)
    for kind, one in (
        *(each for each in definitions if each[0] == "VIEW"),
        *(("TABLE", table) for table in tables),
        *(("SEQUENCE", sequence) for sequence in catalog.sequences),
        *(each for each in definitions if each[0] != "VIEW"),
    ):
        parts = (one.name,) if kind == "SCHEMA" else (one.schema, one.name)
        session.execute(f"DROP {kind} IF EXISTS {'.'.join(map(quote_identifier, parts))}").close()


def _schema(database: Database) -> tuple[object, ...]:
    """Return all state that statements can change for later sessions, except rows. Default shards outlive tables."""
    gateway, catalog = database.gateway, database.catalog
    extra_shards = tuple(shard for shard in catalog.shards if shard.number >= catalog.default_shards)
    settings = gateway.settings.version, gateway.settings.own, gateway.has_foreign_functions
    return replace(catalog, version=0, shards=extra_shards), settings


def _has_leftovers(database: Database) -> bool:
    """Return whether a faulty statement has left a view or table in DuckDB that the empty catalog does not list."""
    with database.gateway.internal_connection() as connection:
        views = duck.rows(
            connection,
            "SELECT 1 FROM system.main.duckdb_views()"
            " WHERE database_name = 'memory' AND schema_name = 'main' AND NOT internal",
        )
    return bool(views or tables_on_shards(database))


class _Snapshot:
    """A snapshot records a database's state, to detect changes."""

    def __init__(self, database: Database) -> None:
        self._database = database
        self._taken = self._state()
        self._writes, self._rows = self._count_writes(), contents(database)

    def is_current(self) -> bool:
        if self._state() != self._taken:
            return False
        # Writes that were rolled back count too, so the rows decide.
        writes, self._writes = self._writes, self._count_writes()
        return writes == self._writes or contents(self._database) == self._rows

    def _state(self) -> tuple[object, ...]:
        """Return the state, including the catalog version, which is the only sign of a new index."""
        return _schema(self._database), self._database.catalog.version, self._sequence_values()

    def _count_writes(self) -> int:
        return sum(one.gateway.versions.total for one in with_groups(self._database))

    def _sequence_values(self) -> list[Row]:
        if not self._database.catalog.sequences:
            return []
        with self._database.gateway.internal_connection() as connection:
            return duck.rows(
                connection, "SELECT last_value FROM system.main.duckdb_sequences() ORDER BY sequence_oid"
            )
