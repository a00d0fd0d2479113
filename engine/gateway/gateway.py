"""The gateway is one DuckDB instance with the shards attached, plus the state that a database's sessions share.

`write_lock` serializes schema changes, and the connection `instance` belongs to the holder of that lock.

`catalog/catalogs.py` manages the current catalog, `shards/files.py` the shard files, and `schema/views.py` the views of
tables. `startup.py` opens an existing database. Statements run in higher layers.
"""

from __future__ import annotations

import threading
import time
from collections.abc import Callable, Iterator, Mapping
from contextlib import closing, contextmanager, nullcontext, suppress
from dataclasses import replace
from functools import cached_property
from typing import TYPE_CHECKING, Any

from ..adapter import duck
from ..adapter.error_monitor import error_monitor
from ..adapter.memory_budget import MemoryBudget
from ..adapter.vacuum import vacuuming
from ..catalog.archive_settings import ArchiveSettings
from ..catalog.catalogs import Catalogs
from ..catalog.model import Catalog
from ..catalog.objects import DistributedTable, Table
from ..catalog.store import CatalogStore, MemoryCatalogStore
from ..catalog.uncommitted import closed_tables
from ..disk.directory import DataDirectory
from ..disk.scratch import Scratch
from ..errors import Error, InternalError
from ..forking import guard_against_fork
from ..monitoring.monitor import Monitor
from ..parser.mentions import identifiers
from ..storage.compaction.service import Compactor
from ..transactions.expression_indexes import ExpressionIndexes
from ..transactions.transactions import Transactions
from ..types import fold, fold_sql, quote_string
from .admission.scheduler import Scheduler
from .connections.transactions import SessionTransactions
from .default_database import HOME
from .instance import open_instance, restore_settings
from .introspection import user_catalog
from .round_robin import RoundRobin
from .schema.views import GatewayViews
from .sequences.blocks import SequenceBlocks
from .services.coordinator import CoordinatorState
from .services.databases import MAIN, Databases
from .services.jobs import JobBoard
from .services.sessions import Sessions
from .settings.archive_settings import texts_of
from .settings.global_settings import GlobalSettings
from .shards.files import ShardFiles
from .shards.statistics import ShardStatistics
from .shards.write_counters import ShardVersions, WriteLock

if TYPE_CHECKING:
    from ..access.certificates import Certificate
    from ..consensus.coordination.store import Store
    from ..monitoring.alerts.watch import AlertWatch
    from ..storage.commit_log import ClusterLog
    from .results.cache import ResultCache
    from .services.access_control import AccessControl
    from .services.background import Services
    from .services.backups import Companion
    from .services.cluster import Cluster
    from .services.groups import Groups
    from .services.merged_logs import MergedLogs
    from .services.server import ServerControl
    from .services.standby import StandbyControl

DEFAULT_SHARDS = 4


class Gateway:
    """A `Gateway` holds the state that all sessions of a database share."""

    def __init__(
        self,
        directory: DataDirectory | None,
        store: CatalogStore | MemoryCatalogStore,
        catalog: Catalog,
        instance: duck.Connection,
    ) -> None:
        guard_against_fork(self)
        self.directory = directory
        self.versions = ShardVersions()
        self.sessions = Sessions()
        self.admission = Scheduler()
        self.server: ServerControl | None = None
        """This is the server of the database, if it has one."""
        self.databases: Databases | None = None
        """These are all databases of that server."""
        self.name = MAIN
        """This is the database's name on its server."""
        self.cluster: Cluster | None = None
        """This is the cluster of which the database is a replica, if any."""
        self.groups: Groups | None = None
        """These replication groups store the shards that are outside this process."""
        memory = MemoryBudget(self.sessions.statements)
        self.transactions = Transactions(self.versions.changing, self.sessions.statement_of, memory)
        self.monitor = Monitor(None if directory is None else directory.path, self.node_of)
        self.write_lock = WriteLock(self.versions)
        self.system_lock = threading.Lock()
        """This lock is held while the system tables are filled."""
        self.statistics = ShardStatistics(self)
        self.catalogs = Catalogs(store, catalog)
        self._placed: tuple[Catalog | None, Catalog] = (None, catalog)
        self._set_transaction_callbacks()
        self.catalogs.on_roles = lambda: self.access.abort_revoked_sessions()
        self.sequences = SequenceBlocks(self)
        self.compactor = Compactor(self.transactions, lambda: self.catalog)
        self._services: Services | None = None
        self._are_alerts_closed = False
        self.round_robin = RoundRobin(self.internal_connection)
        self.coordinator = CoordinatorState()
        self.node_formats: Callable[[], Mapping[str, int | None]] = dict
        """This returns the newest catalog format that each other node can read, or None if it has not reported."""
        self.archive_companions: list[Companion] = []
        self.certificates: dict[str, tuple[Certificate, ...]] = {}
        """These certificates are in use for `clients` and for other `nodes`. The code that loads them sets this."""
        self.job_board = JobBoard()
        """The job runner records the status for each table here, while this node is the primary."""
        self.standby: StandbyControl | None = None
        """This service follows the source database, if this one was a standby when it was opened."""
        self.merged_logs: MergedLogs | None = None
        """An embedded database has merged logs while it has an archive."""
        self._alerts: AlertWatch | None = None
        self._alerts_lock = threading.Lock()
        self.has_foreign_functions = False
        """This is true once a user has loaded an extension or attached a database, which may add functions."""
        self.names_epoch = object()
        """This token is replaced whenever objects outside the catalog, such as attached ones, may have changed."""
        self.derived: dict[object, tuple[object, Any]] = {}
        """Only `catalog_cache.py` uses these cached values, each with what it was derived from."""
        self.settings = GlobalSettings()
        self._published_archive = ArchiveSettings()
        self.result_cache: ResultCache | None = None
        """The cache exists once its size has been set."""
        self.restart_hooks: list[Callable[[], None]] = []
        """A restart calls these hooks to recreate the objects that other modules keep in DuckDB."""
        self.scratch = Scratch.open(directory)
        self._adopt_instance(instance)
        error_monitor.listen(self)

    @property
    def instance(self) -> duck.Connection:
        """Return the root connection of the DuckDB instance. Raises errors.Error while the instance is down."""
        self.transactions.supervisor.check()
        return self.instance_in_any_state

    def _adopt_instance(self, instance: duck.Connection) -> None:
        """Adopt a DuckDB instance, and bind the memory budget, shard files, views and temporary directory to it."""
        self.instance_in_any_state = instance
        """This is only for restarting and closing. All other code uses `instance`."""
        self.transactions.memory.attach(instance, duck.options_of(instance)[1])
        self.expression_indexes = ExpressionIndexes(instance, lambda: self.catalog.version, self.write_lock)
        self.transactions.indexes_written = self.expression_indexes.written
        self.shard_files = ShardFiles(self.directory, instance, self.transactions, self.catalogs)
        self.views = GatewayViews(instance, self.catalogs)
        duck.execute(instance, f"SET GLOBAL temp_directory = {quote_string(str(self.scratch.path))}")
        self.threads = duck.thread_count(instance)

    def replace_instance(self) -> None:
        """Open an instance without shards in place of the closed one, with its settings. Raises errors.Error."""
        threads, _ = duck.options_of(self.instance_in_any_state)
        self._adopt_instance(instance := open_instance(threads, self.transactions.memory.setting))
        restore_settings(instance, self.settings.duckdb)
        self.threads = duck.thread_count(instance)
        if self.settings.own:
            user_catalog.publish_settings(instance, self.settings.own)
        self.invalidate_names()
        self.settings.note_change()
        self.versions.all_changed()

    def check_instance(self, error: Error) -> None:
        """Request a restart if an error from any source has invalidated the instance or a shard."""
        supervisor = self.transactions.supervisor
        # An invalidated file fails every query of DuckDB's catalog. A restart cannot repair an in-memory shard.
        query = "SELECT 1" if self.directory is None else "SELECT count(*) FROM system.main.duckdb_schemas()"
        if not supervisor.is_down and not duck.is_valid(self.instance_in_any_state, query):
            supervisor.report(error)

    def _set_transaction_callbacks(self) -> None:
        """Give the transaction layer callbacks for the state that it cannot access itself, such as the catalog."""
        self.transactions.locks.retry_cost = self.sessions.retry_cost
        self.transactions.catalog = lambda: self.catalogs.current
        self.transactions.scratch = lambda: self.scratch.path
        self.transactions.layout = lambda: self.catalog.resharding.layout
        self.transactions.closed_tables = lambda: closed_tables(self.catalog)
        self.transactions.is_running_ddl = lambda: self.write_lock.is_held_by_me
        self.transactions.is_standby = lambda: self.catalogs.current.standby is not None
        self.transactions.has_subscribers = lambda: bool(self.catalogs.current.archive.capture)
        self.transactions.catalog_version = lambda: self.catalogs.current.version

    @classmethod
    def open_with(
        cls,
        directory: DataDirectory,
        store: CatalogStore,
        log: ClusterLog,
        threads: int | None,
        memory_limit: str | None,
    ) -> Gateway:
        """Open a cluster node's database on its Raft log, without attaching the shards. Raises errors.Error."""
        instance = open_instance(threads, memory_limit)
        try:
            gateway = cls(directory, store, store.load(), instance)
        except BaseException:
            instance.close()
            raise
        gateway.transactions.cluster_log = log
        return gateway

    @property
    def accepts_writes(self) -> bool:
        """Return whether writes originate here, rather than being replayed from a primary or a standby's source."""
        return self.catalog.standby is None and (self.cluster is None or self.cluster.is_primary)

    @property
    def catalog(self) -> Catalog:
        """Return the current catalog."""
        return self.catalogs.current

    @property
    def placed(self) -> Catalog:
        """Return the current catalog with the distributed tables among its `tables`. It must never be published."""
        catalog, (source, placed) = self.catalog, self._placed
        if not catalog.grouped:
            return catalog
        if source is not catalog:
            from ..catalog.distributed import placed_tables  # Imported lazily: few databases have groups.

            is_same = (
                source is not None and source.tables is catalog.tables and source.grouped is catalog.grouped
            )
            placed = replace(catalog, tables=placed.tables if is_same else placed_tables(catalog))
            self._placed = catalog, placed
        return placed

    def node_of(self, number: int) -> str:
        """Return the node that reads a database shard for this node's clients."""
        return self.catalog.shard(number).node if self.cluster is None else self.cluster.node

    def find_table(self, name: tuple[str, ...]) -> Table | None:
        """Resolve a name to a table in this node's shards, or None if it is unknown or distributed across groups."""
        return None if self.is_elsewhere(name) else self.catalog.table(*self.schema_and_name(name))

    def find_placed(self, name: tuple[str, ...]) -> Table | None:
        """Resolve a name to a table, distributed or not, with the placements of its rows, or return None."""
        return None if self.is_elsewhere(name) else self.placed.table(*self.schema_and_name(name))

    def find_listed(self, name: tuple[str, ...]) -> Table | None:
        """Resolve a name to the definition of a table, distributed or not, for its columns or keys, or return None."""
        return None if self.is_elsewhere(name) else self.catalog.listed_table(*self.schema_and_name(name))

    def find_distributed(self, name: tuple[str, ...]) -> DistributedTable | None:
        """Resolve a name to a distributed table, or return None."""
        if not self.catalog.grouped or self.is_elsewhere(name):
            return None
        schema, last = self.schema_and_name(name)
        return self.catalog.grouped.get((fold(schema), fold(last)))

    def schema_and_name(self, name: tuple[str, ...]) -> tuple[str, str]:
        """Split the name of an object in this database into its schema and its unqualified name."""
        *qualifiers, last = name
        if qualifiers and fold(qualifiers[0]) == HOME:
            del qualifiers[0]
        return (qualifiers[-1] if qualifiers else "main", last)

    def is_elsewhere(self, name: tuple[str, ...]) -> bool:
        """Return whether a name is qualified by another database: an attached one, or `temp`."""
        *qualifiers, last = name
        if not qualifiers or fold(qualifiers[0]) == HOME:
            return False
        first = fold(qualifiers[0])
        if len(qualifiers) > 1 or first == "main":  # No database can be named "main".
            return len(qualifiers) > 1
        if (key := (first, fold(last))) in self.catalog.tables or key in self.catalog.grouped:
            return False  # A schema hides a database of the same name, so DuckDB need not be asked.
        return (first == "temp" or first in self.attached_databases()) and not self.has_schema(first)

    def has_schema(self, schema: str) -> bool:
        """Return whether this database has a schema of this name."""
        if schema == "main":
            return True
        with self.internal_connection() as connection:
            found = duck.rows(
                connection,
                "SELECT 1 FROM system.main.duckdb_schemas()"
                f" WHERE database_name = ? AND {fold_sql('schema_name')} = {fold_sql('?')}",
                [HOME, schema],
            )
        return bool(found)

    @property
    def has_macros(self) -> bool:
        """Return whether the catalog has any user-defined scalar macro."""
        return any(known.kind == "MACRO" for known in self.catalog.definitions)

    def has_macro(self, name: str) -> bool:
        """Return whether the catalog has a user-defined macro with this lowercase name."""
        return any(
            known.kind.startswith("MACRO") and fold(known.name) == name for known in self.catalog.definitions
        )

    def calls_macro(self, sql: str) -> bool:
        """Return whether SQL may call a user's scalar macro, which can read tables that no one shard has in full."""
        macros = {fold(known.name) for known in self.catalog.definitions if known.kind == "MACRO"}
        return bool(macros) and not macros.isdisjoint(identifiers(sql))

    @property
    def alerts(self) -> AlertWatch:
        """Return the service that evaluates the alert rules once it is started."""
        with self._alerts_lock:
            if self._alerts is None:
                # Imported lazily: most programs use no alerts.
                from ..monitoring.alerts.builtin import standby_rules
                from ..monitoring.alerts.watch import AlertWatch

                services = None if self._are_alerts_closed else self._services
                self._alerts = AlertWatch(
                    lambda: (
                        standby_rules(self.catalog.alerts) if self.catalog.standby else self.catalog.alerts
                    ),
                    None if services is None else services.open_alerts_session,
                    has_cluster=lambda: self.cluster is not None,
                )
                if self._services is not None:
                    self._alerts.inactive_rules = self._services.inactive_alerts
            return self._alerts

    def attach_services(self, services: Services) -> None:
        """Connect the background services, once the database can open sessions."""
        self._services = services

    @property
    def services(self) -> Services:
        """Return the background services."""
        if self._services is None:
            raise InternalError("a database without sessions has no background services")
        return self._services

    def close_alerts(self) -> None:
        """Stop evaluating alert rules, even if `alerts` is accessed later."""
        with self._alerts_lock:
            self._are_alerts_closed = True
        if self._alerts is not None:
            self._alerts.close()

    @property
    def coordination(self) -> Store:
        """Return the cluster's coordination store, or an in-process one without a cluster."""
        return self._local_coordination if self.cluster is None else self.cluster.store

    @cached_property
    def _local_coordination(self) -> Store:
        """Return the in-process coordination store that a database without a cluster uses."""
        from ..consensus.coordination.local_store import LocalStore

        # Revisions serve as lock tokens, which must keep increasing when another process opens the database.
        return LocalStore(revision=int(time.time() * 1000))

    @cached_property
    def access(self) -> AccessControl:
        """Return the service for authentication and authorization."""
        from .services.access_control import (
            AccessControl,
        )  # Imported lazily: only servers and databases with users need it.

        return AccessControl(self)

    def invalidate_names(self) -> None:
        """Outdate all that sessions have resolved, because an object outside the catalog may have changed."""
        self.names_epoch = object()

    def note_foreign_functions(self) -> None:
        """Record that a user loads an extension or attaches a database, which may add functions."""
        self.has_foreign_functions = True

    def publish_setting(self, name: str, value: str) -> None:
        """Make `current_setting()` and `duckdb_settings()` show a new value of a global setting in all sessions."""
        with self.system_lock, self.internal_connection() as connection:
            self.settings.store_own({name: value})
            user_catalog.publish_settings(connection, self.settings.own)

    def publish_archive_settings(self) -> None:
        """Update `current_setting()` and `duckdb_settings()` for all sessions if the archive settings have changed."""
        if self.catalog.archive == self._published_archive:
            return
        with self.system_lock, self.internal_connection() as connection:
            settings = self.catalog.archive
            self.settings.store_own(texts_of(settings))
            user_catalog.publish_settings(connection, self.settings.own)
            self._published_archive = settings

    def internal_connection(self) -> closing[duck.Connection]:
        """Return a new connection for internal queries. Any thread may call this at any time.

        It sees the current schema, but no pending rows. DDL has flushed the tables that it has locked.
        """
        return closing(duck.cursor(self.instance))

    def flushed_connection(self) -> closing[duck.Connection]:
        """Flush all shards, and return an internal connection that sees every commit. Raises errors.Error."""
        self.transactions.flush_memtables()
        return self.internal_connection()

    @contextmanager
    def writing(self) -> Iterator[SessionTransactions]:
        """Yield a transaction manager for writing to shards outside any session."""
        from .connections import SessionConnections

        connections = SessionConnections(self.instance, self.transactions)
        try:
            yield connections.transactions
        finally:
            connections.close()

    def close(self, *, may_vacuum: bool = False) -> None:
        """Checkpoint all shards, close the WAL and DuckDB, and release the data directory.

        Whatever cannot be written remains in the WAL. With `may_vacuum`, DuckDB compacts shards as it writes them.
        """
        supervisor = self.transactions.supervisor
        supervisor.close()
        self.transactions.flusher.close()
        self.sequences.give_back()
        self.monitor.close()
        stores = list(self.transactions.stores.values())
        if self.directory is not None:
            self._write_last_checkpoints(may_vacuum=may_vacuum)
        is_durable = True
        for close in (self.shard_files.close_wal, *(store.close for store in stores)):
            try:
                close()
            except Error:
                is_durable = False
        is_durable = is_durable and all(store.failure is None for store in stores)
        if is_durable and self.directory is not None and not supervisor.is_down:
            duck.checkpoint_on_close(self.instance)
        self.close_instance()
        self.scratch.close()
        if self.directory is not None:
            self.directory.close()

    def _write_last_checkpoints(self, *, may_vacuum: bool) -> None:
        """Checkpoint the shards, ignoring errors.

        A database that is only opened briefly is never compacted, so DuckDB's vacuum steps in. That moves rows, and
        costs a shard its saved key maps, so one that has such maps is vacuumed only if it wastes much space.
        """
        for store in list(self.transactions.stores.values()):
            with suppress(Error):
                is_on = may_vacuum and (not store.has_large_maps or self.compactor.has_neglected(store))
                with vacuuming(self.instance_in_any_state) if is_on else nullcontext():
                    store.checkpoint()

    def close_instance(self) -> None:
        """Close DuckDB without a checkpoint, unless `close` has asked for one."""
        self.transactions.supervisor.close()
        self.transactions.flusher.close()
        self.transactions.memory.attach(None)
        self.instance_in_any_state.close()

    def attached_databases(self) -> set[str]:
        """Return the lowercase names of DuckDB's databases."""
        with self.internal_connection() as connection:
            return {
                fold(name)
                for (name,) in duck.rows(
                    connection, "SELECT database_name FROM system.main.duckdb_databases()"
                )
            }
