"""A database is the engine's entry point: it is opened on disk or in memory, and creates sessions."""

from __future__ import annotations

import itertools
import threading
from collections.abc import Sequence
from functools import cached_property, partial
from pathlib import Path
from typing import TYPE_CHECKING, Any

from .adapter import duck
from .admin.measurements.metrics import DATABASE_METRICS
from .catalog.objects import Table, UniqueKey
from .dispatch.reconnection import connect_when_up
from .errors import InterfaceError, ProgrammingError
from .exiting import WAIT_S, delaying_exit, has_program_threads, stop_at_exit
from .forking import guard_against_fork
from .gateway.gateway import Gateway
from .gateway.instance import open_instance
from .gateway.services.sessions import Client
from .retry import until
from .services import BackgroundServices
from .session import Session
from .startup import open_gateway

if TYPE_CHECKING:
    from collections.abc import Callable, Iterator

    from .admin.access import Access
    from .admin.backups import Backups
    from .admin.coordination import Coordination
    from .admin.failover import Failover
    from .admin.monitoring import Monitoring
    from .admin.queries import Queries
    from .admin.replication import Replication
    from .admin.sharding import Sharding
    from .admin.subscriptions import Subscriptions
    from .admin.transactions import Transactions
    from .catalog.model import Catalog
    from .commands.describe import Descriptions
    from .planner.cache import PlanCache


class Database:
    """A `Database` is a sharded database embedded in this process. It is also a context manager.

    `main` is the server's main database if this is an additional one (see `open_beside`).
    """

    def __init__(self, gateway: Gateway, main: Database | None = None) -> None:
        self.gateway = gateway
        self._sessions: list[Session] = []
        self._session_numbers: Iterator[int] = itertools.count(1) if main is None else main._session_numbers
        """The databases of a server share the session counter, because clients cancel statements by session number."""
        self._main = main
        self._closed = False
        self._lock = threading.Lock()
        guard_against_fork(self)
        self._services = BackgroundServices(gateway, self.session)
        gateway.attach_services(self._services)
        gateway.monitor.watch(DATABASE_METRICS, gateway)
        gateway.statistics.locate = partial(_locate, gateway)
        gateway.transactions.on_changed = gateway.compactor.wake
        gateway.catalogs.on_tables = gateway.compactor.wake_for_sorted
        gateway.catalogs.on_options = self._services.wake_jobs
        gateway.catalogs.on_archive = self._services.follow_archive_settings
        if gateway.catalog.archive.location:
            self._services.follow_archive_settings()
        self._resume()
        if gateway.catalog.standby is not None:
            from .backup.standby.standby import Standby  # Imported lazily: few databases are standbys.

            gateway.standby = Standby(gateway, self._resume)
        stop_at_exit(self, Database._stop_for_exit)

    @classmethod
    def open(
        cls,
        path: str | Path | None = None,
        *,
        shards: int | None = None,
        threads: int | None = None,
        memory_limit: str | None = None,
        instance_of: Callable[[], duck.Connection] | None = None,
    ) -> Database:
        """Open the database in the directory `path`, creating it if necessary.

        None or `:memory:` opens an in-memory database, as in DuckDB and SQLite. `shards` is the default shard count of
        new tables; it is initially 4, and persists until another number is given. `threads` and `memory_limit`
        configure the DuckDB instance, for example 2 and '4GB'. `instance_of` returns an instance that was already
        opened with those limits (`gateway/instance.py`).

        Raises DirectoryInUseError, CatalogFileError, MissingShardFileError or another OperationalError, each naming the
        file and the remedy. Raises ProgrammingError for invalid arguments.
        """
        if isinstance(path, str) and "://" in path:
            raise ProgrammingError(
                "an embedded database is opened by directory, not by URL",
                sqlstate="22023",
                hint="Use duckraft.connect() to connect to a server by URL.",
            )
        directory = None if path is None or str(path) == ":memory:" else Path(path)
        instance_of = instance_of or partial(open_instance, threads, memory_limit)
        with delaying_exit():
            return cls(open_gateway(directory, shards, instance_of))

    def open_beside(self, name: str, path: Path | None) -> Database:
        """Open or create another database on this server, with the same roles and limits. Raises like `open`."""
        instance_of = partial(open_instance, self.gateway.threads, self.gateway.transactions.memory.setting)
        gateway = open_gateway(path, self.catalog.default_shards, instance_of)
        gateway.name, gateway.server, gateway.databases = name, self.gateway.server, self.gateway.databases
        gateway.admission = self.gateway.admission
        gateway.access.follow(self.gateway.access)
        gateway.transactions.supervisor.on_failure = self.gateway.transactions.supervisor.on_failure
        return Database(gateway, self)

    @property
    def catalog(self) -> Catalog:
        """Return the current catalog."""
        return self.gateway.catalog

    @property
    def plans(self) -> PlanCache:
        """Return the plan cache that the sessions share."""
        from .executor.queries.plan_cache import shared_plans  # Imported lazily: it needs sqlglot.

        return shared_plans(self.gateway)

    @property
    def descriptions(self) -> Descriptions:
        """Return the shared cache of statements' parameter types and result columns."""
        from .commands.describe import shared_descriptions

        return shared_descriptions(self.gateway)

    def number_sessions_from(self, first: int) -> None:
        """Give the next session this number, which must exceed those of all earlier ones."""
        self._session_numbers = itertools.count(first)

    def session(self, client: Client | None = None) -> Session:
        """Open a session for `client`. None stands for the program that embeds the database."""
        if self._closed:
            raise InterfaceError("the database is closed")
        return connect_when_up(self.gateway, lambda _: self._new_session(client))

    def _new_session(self, client: Client | None) -> Session:
        """Create and register a session under the next number. Raises InterfaceError after `close`."""
        with self._lock:
            if self._closed:
                raise InterfaceError("the database is closed")
            session = Session(self, f"s{next(self._session_numbers)}", client)
            self._sessions = [known for known in self._sessions if not known.closed]
            self._sessions.append(session)
            return session

    def _resume(self) -> None:
        """Resume compaction. Outside a cluster, also resume alerts, resharding, subscriptions and jobs.

        A cluster node resumes those four when it starts serving.
        """
        self.gateway.compactor.wake_for_sorted()
        if self.gateway.transactions.cluster_log is None:
            if self.catalog.alerts.defined:
                self.gateway.alerts.start()
            self.resume_tasks()

    def resume_tasks(self) -> None:
        """Resume sources, and on the primary resharding, subscriptions and jobs. Raises errors.Error."""
        if self.catalog.options or self.catalog.has_incremental_views:
            self._services.wake_jobs()
        if self.catalog.sources:
            self.gateway.services.sources.wake()
        if self.catalog.subscriptions:
            self.gateway.services.subscriptions.wake()
        if self.catalog.resharding.unfinished:
            self._services.wake_resharding()

    def close_tasks(self) -> None:
        """End the threads of resharding, subscriptions, jobs and compaction, before the database is closed."""
        self._services.close_tasks()

    # These properties form the admin API, whose methods the administrative statements call.

    @cached_property
    def sharding(self) -> Sharding:
        """Return the API for tables and their shards."""
        from .admin.sharding import Sharding

        return Sharding(self.gateway, self.queries.run)

    @cached_property
    def queries(self) -> Queries:
        """Return the API for routing, explaining and running statements."""
        from .admin.queries import Queries

        return Queries(self.session)

    @cached_property
    def transactions(self) -> Transactions:
        """Return the API for transaction control, and for listing and ending other sessions' transactions."""
        from .admin.transactions import Transactions

        return Transactions(self.gateway, self.session)

    @cached_property
    def coordination(self) -> Coordination:
        """Return the API for advisory locks, database and cluster settings, and membership."""
        from .admin.coordination import Coordination

        return Coordination(self.gateway, self.queries.run)

    @cached_property
    def replication(self) -> Replication:
        """Return the API for replication lag, replica verification and the commit acknowledgment mode."""
        from .admin.replication import Replication

        return Replication(self.gateway, self.queries.run)

    @cached_property
    def failover(self) -> Failover:
        """Return the API for managing the cluster's primary and its nodes."""
        from .admin.failover import Failover

        return Failover(self.gateway)

    @cached_property
    def access(self) -> Access:
        """Return the API for users, roles, privileges and the audit log."""
        from .admin.access import Access

        return Access(self.gateway, self.queries.run)

    @cached_property
    def monitoring(self) -> Monitoring:
        """Return the API for sessions, their activity, and the health of the database and server."""
        from .admin.monitoring import Monitoring

        return Monitoring(self.gateway, self.queries.run)

    @cached_property
    def backups(self) -> Backups:
        """Return the API for the archive, base backups and table restores."""
        from .admin.backups import Backups

        return Backups(self.session)

    @cached_property
    def subscriptions(self) -> Subscriptions:
        """Return the API for live mirrors of PostgreSQL publications."""
        from .admin.subscriptions import Subscriptions

        return Subscriptions(self.session)

    def close(self) -> None:
        """Close the sessions, checkpoint the shard files and release the directory. This is idempotent."""
        self._close_services()
        if self._main is not None:
            self.gateway.access.stop_following()
        with self._lock:
            if not self._closed:
                self._close_sessions()
                self._services.close_archiver()
                self.gateway.close(may_vacuum=True)

    def _stop_for_exit(self) -> None:
        """Get all other threads out of DuckDB. No checkpoint is needed, because every commit is in the WAL.

        The sessions stay open for the program's finalizers, unless it has daemon threads that could use them too.
        """
        self._close_services()
        with self._lock:
            if self._closed:
                return
            if is_shared := has_program_threads():
                self._close_sessions()
            self._services.close_archiver()
            self.gateway.transactions.supervisor.close()
            self.gateway.transactions.flusher.close()
            if (
                is_shared
            ):  # A session also calls DuckDB between its statements, for example to bind a relation.
                until(partial(duck.try_close, self.gateway.instance_in_any_state), WAIT_S)

    def _close_services(self) -> None:
        """End the background threads that use sessions. The caller must not hold the lock, which they may need."""
        if self.gateway.standby is not None:
            self.gateway.standby.close()
        self.gateway.close_alerts()
        self.close_tasks()

    def _close_sessions(self) -> None:
        """Close all sessions and refuse new ones. The caller holds the lock."""
        self._closed = True
        for session in self._sessions:
            # Cancel all sessions before closing any, since they may be waiting for each other.
            session.cancel()
        for session in self._sessions:
            session.close()

    @property
    def closed(self) -> bool:
        """Return whether `close` was called."""
        return self._closed

    def __enter__(self) -> Database:
        return self

    def __exit__(self, *_: object) -> None:
        self.close()


def _locate(
    gateway: Gateway, table: Table, key: UniqueKey, values: Sequence[tuple[Any, ...]]
) -> set[int] | None:
    """Return the shards that may hold the given values of a unique key, or None if they are unknown."""
    from .gateway.constraints.locator import locate  # Imported lazily: few tables have such keys.

    located = locate(gateway, table, key, values)
    return None if located is None else located.shards
