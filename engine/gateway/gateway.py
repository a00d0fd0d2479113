"""The gateway: one DuckDB instance with the shards attached, and all that the sessions of a database share.

Promises: two changes of definitions never run at the same time (`write_lock`). The connection `instance` belongs to
whoever holds that lock.
Leaves to others: the catalog in force (`catalog/catalogs.py`), the files of the shards (`shard_files.py`), how tables
show (`views.py`), opening what exists (`startup.py`), statements.
"""

from __future__ import annotations

import threading
import time
from collections.abc import Callable, Collection, Iterator
from contextlib import closing, contextmanager, suppress
from dataclasses import replace
from functools import cached_property
from typing import TYPE_CHECKING, TypeVar, cast

from ..catalog.archiving import ArchiveSettings
from ..catalog.catalogs import Catalogs
from ..catalog.model import Catalog, GroupedTable, Table
from ..catalog.store import CatalogStore, MemoryCatalogStore
from ..catalog.uncommitted import closed_tables
from ..errors import Error, InternalError
from ..forking import stays_here
from ..monitoring.monitor import Monitor
from ..parser.mentions import identifiers
from ..storage import duck
from ..storage.directory import DataDirectory
from ..storage.error_monitor import error_monitor
from ..storage.memory_budget import MemoryBudget
from ..storage.scratch import Scratch
from ..transactions.compaction.service import Compactor
from ..transactions.expression_indexes import ExpressionIndexes
from ..transactions.transactions import Transactions
from ..types import quote_string
from . import user_catalog
from .admission.scheduler import Scheduler
from .archive_settings import texts_of
from .connections.transactions import SessionTransactions
from .home import HOME
from .instance import open_instance, restore_settings
from .sequence_blocks import SequenceBlocks
from .services.databases import MAIN, Databases
from .services.sessions import Client, Sessions
from .shard_files import ShardFiles
from .statistics import ShardStatistics
from .versions import Changes, ShardVersions, WriteLock
from .views import GatewayViews

if TYPE_CHECKING:
    from ..access.certificates import Certificate
    from ..access.permission_cache import Permissions
    from ..consensus.coordination.store import Store
    from ..monitoring.alerts.conditions import AskingSession
    from ..monitoring.alerts.watch import AlertWatch
    from ..transactions.commit_log import ClusterLog
    from .results.cache import ResultCache
    from .services.access_control import AccessControl
    from .services.backups import Backups
    from .services.cluster import Cluster, PrimarySession
    from .services.groups import Groups
    from .services.jobs import JobStatus
    from .services.merged_logs import MergedLogs
    from .services.server import ServerControl
    from .services.standby import StandbyControl
    from .services.subscriptions import SubscriptionControl

T = TypeVar("T")

DEFAULT_SHARDS = 4


class Gateway:
    """The state that all sessions of a database share."""

    def __init__(
        self,
        directory: DataDirectory | None,
        store: CatalogStore | MemoryCatalogStore,
        catalog: Catalog,
        instance: duck.Connection,
    ) -> None:
        stays_here(self)
        self.directory = directory
        self.versions = ShardVersions()
        self.sessions = Sessions()
        self.admission = Scheduler()
        self.server: ServerControl | None = None
        """The server that serves the database, if one does."""
        self.databases: Databases | None = None
        """All of that server."""
        self.name = MAIN
        """What the database is called among them."""
        self.cluster: Cluster | None = None
        """The cluster of which this database is a replica, if it is one."""
        self.groups: Groups | None = None
        """Where shards are that this process does not have."""
        memory = MemoryBudget(self.sessions.statements)
        self.transactions = Transactions(self.versions.changing, self.sessions.statement_of, memory)
        self.monitor = Monitor(None if directory is None else directory.path, self.node_of)
        self.write_lock = WriteLock(self.versions)
        self.system_lock = threading.Lock()
        """Held while the system tables are filled."""
        self.statistics = ShardStatistics(self)
        self.catalogs = Catalogs(store, catalog)
        self._placed: tuple[Catalog | None, Catalog] = (None, catalog)
        self._inform_transactions()
        self.catalogs.on_roles = lambda: self.access.end_lost()
        self.sequences = SequenceBlocks(self)
        self.compactor = Compactor(self.transactions, lambda: self.catalog)
        self.open_alerts_session: Callable[[str], AskingSession] | None = None
        """Opens a session for a role in which conditions of alerts are looked at; set by whoever has sessions."""
        self.moot_alerts: Callable[[], Collection[str]] = tuple
        """The built-in alert rules that cannot fire now; set by whoever has sessions."""
        self.open_session: Callable[[Client], PrimarySession] | None = None
        """Opens one more session on this database; set by whoever has sessions."""
        self.open_backups: Callable[[], Backups] | None = None
        """Gives what works with the archive; set by whoever has sessions."""
        self.open_subscriptions: Callable[[], SubscriptionControl] | None = None
        """Gives what runs them; set by whoever has sessions."""
        self.certificates: dict[str, tuple[Certificate, ...]] = {}
        """Those that are in use with `clients`, and with other `nodes`; set by whoever has read them."""
        self.close_tasks: Callable[[], None] = lambda: None
        """Ends the threads that move rows; set by whoever has some."""
        self.job_statuses: dict[tuple[str, str], JobStatus] = {}
        """By table, while this is the primary; set by whoever runs the jobs."""
        self.standby: StandbyControl | None = None
        """Who follows the source, if the database was a standby when it was opened."""
        self.merged_logs: MergedLogs | None = None
        """Those of an embedded database, while it has an archive."""
        self.close_archiver: Callable[[], None] = lambda: None
        """Ends the threads that archive; set by whoever has some."""
        self._alerts: AlertWatch | None = None
        self._alerts_lock = threading.Lock()
        self.has_foreign_functions = False
        """Whether an extension or a database of the user's was brought in: it may have functions."""
        self.names_epoch = object()
        """Another one whenever attached databases, or what is temporary, may have other names in them."""
        self._shared: dict[Callable[[Gateway], object], object] = {}
        self.own_settings: dict[str, str] = {}
        """The values of duckraft's settings that are global, where they are not the defaults."""
        self._shown_archive = ArchiveSettings()
        self.settings_version = 0
        """How often a session has changed a setting of DuckDB's."""
        self.settings_changes = Changes()
        """The same for who must know of a change while it is made."""
        self.result_cache: ResultCache | None = None
        """Once it was given a size."""
        self.global_settings: dict[str, str] = {}
        """The DuckDB settings that were set for the whole instance, in that order. A restart sets them again."""
        self.restart_hooks: list[Callable[[], None]] = []
        """A restart calls these to create again what other modules keep in DuckDB."""
        self.scratch = Scratch.open(directory)
        self._use(instance)
        error_monitor.listen(self)

    @property
    def instance(self) -> duck.Connection:
        """The connection that stands for the DuckDB instance. Raises errors.Error while that is down."""
        self.transactions.supervisor.check()
        return self.instance_in_any_state

    def _use(self, instance: duck.Connection) -> None:
        self.instance_in_any_state = instance
        """For the restart and for closing. All others use `instance`."""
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
        self._use(instance := open_instance(threads, self.transactions.memory.setting))
        restore_settings(instance, self.global_settings)
        self.threads = duck.thread_count(instance)
        if self.own_settings:
            user_catalog.show_settings(instance, self.own_settings)
        self.names_epoch = object()
        self.settings_version += 1
        self.versions.all_changed()

    def check_instance(self, error: Error) -> None:
        """Have the instance restarted if this error, wherever it came from, has invalidated it or a shard."""
        supervisor = self.transactions.supervisor
        # A file that is invalidated fails every query of DuckDB's catalog. In memory, a restart would not be a cure.
        query = "SELECT 1" if self.directory is None else "SELECT count(*) FROM system.main.duckdb_schemas()"
        if not supervisor.is_down and not duck.is_valid(self.instance_in_any_state, query):
            supervisor.report(error)

    def _inform_transactions(self) -> None:
        """Their layer cannot ask the catalog itself."""
        self.transactions.catalog = lambda: self.catalogs.in_force
        self.transactions.scratch = lambda: self.scratch.path
        self.transactions.layout = lambda: self.catalog.resharding.layout
        self.transactions.closed_tables = lambda: closed_tables(self.catalog)
        self.transactions.is_defining = lambda: self.write_lock.is_mine
        self.transactions.is_standby = lambda: self.catalogs.in_force.standby is not None
        self.transactions.has_subscribers = lambda: bool(self.catalogs.in_force.archive.capture)
        self.transactions.catalog_version = lambda: self.catalogs.in_force.version

    @classmethod
    def open_with(
        cls,
        directory: DataDirectory,
        store: CatalogStore,
        log: ClusterLog,
        threads: int | None,
        memory_limit: str | None,
    ) -> Gateway:
        """Open the database of a node, whose shards share a log; they are not attached yet. Raises errors.Error."""
        instance = open_instance(threads, memory_limit)
        try:
            gateway = cls(directory, store, store.load(), instance)
        except BaseException:
            instance.close()
            raise
        gateway.transactions.cluster_log = log
        return gateway

    @property
    def makes_changes(self) -> bool:
        """Whether changes begin here, rather than come from a primary or from the source of a standby."""
        return self.catalog.standby is None and (self.cluster is None or self.cluster.is_primary)

    @property
    def catalog(self) -> Catalog:
        """The catalog in force."""
        return self.catalogs.in_force

    @property
    def placed(self) -> Catalog:
        """The catalog in force, with the distributed tables among its `tables`. It must never be published."""
        catalog, (source, placed) = self.catalog, self._placed
        if not catalog.grouped:
            return catalog
        if source is not catalog:
            from ..catalog.grouped import placed_tables  # Late: few databases have groups.

            is_same = (
                source is not None and source.tables is catalog.tables and source.grouped is catalog.grouped
            )
            placed = replace(catalog, tables=placed.tables if is_same else placed_tables(catalog))
            self._placed = catalog, placed
        return placed

    def node_of(self, number: int) -> str:
        """The node that reads a shard of the database for this one's clients."""
        return self.catalog.shard(number).node if self.cluster is None else self.cluster.node

    def find_table(self, name: tuple[str, ...]) -> Table | None:
        """The local table that a name of one to three parts means: for access to its shards."""
        return None if self.is_elsewhere(name) else self.catalog.table(*self.schema_and_name(name))

    def find_placed(self, name: tuple[str, ...]) -> Table | None:
        """The local or distributed table that a name means: for access to its rows through a participant."""
        return None if self.is_elsewhere(name) else self.placed.table(*self.schema_and_name(name))

    def find_listed(self, name: tuple[str, ...]) -> Table | None:
        """The local or distributed table that a name means: for its existence, columns and keys."""
        return None if self.is_elsewhere(name) else self.catalog.listed_table(*self.schema_and_name(name))

    def find_grouped(self, name: tuple[str, ...]) -> GroupedTable | None:
        """The table over groups that a name means."""
        if not self.catalog.grouped or self.is_elsewhere(name):
            return None
        schema, last = self.schema_and_name(name)
        return self.catalog.grouped.get((schema.lower(), last.lower()))

    def schema_and_name(self, name: tuple[str, ...]) -> tuple[str, str]:
        """The schema and the name in a name that is not elsewhere."""
        *qualifiers, last = name
        if qualifiers and qualifiers[0].lower() == HOME:
            del qualifiers[0]
        return (qualifiers[-1] if qualifiers else "main", last)

    def is_elsewhere(self, name: tuple[str, ...]) -> bool:
        """Whether a name is qualified by another database than this one: an attached one, or `temp`."""
        *qualifiers, _ = name
        if not qualifiers or qualifiers[0].lower() == HOME:
            return False
        first = qualifiers[0].lower()
        if len(qualifiers) > 1 or first == "main":  # No database can be called so.
            return len(qualifiers) > 1
        return (first == "temp" or first in self._attached()) and not self.has_schema(first)

    def has_schema(self, schema: str) -> bool:
        """Whether this database has a schema of this name."""
        if schema == "main":
            return True
        with self.asking(about_rows=False) as connection:
            found = duck.rows(
                connection,
                "SELECT 1 FROM system.main.duckdb_schemas()"
                " WHERE database_name = ? AND system.main.lower(schema_name) = system.main.lower(?)",
                [HOME, schema],
            )
        return bool(found)

    @property
    def has_macros(self) -> bool:
        """Whether the user has made macros that all sessions know."""
        return any(known.kind == "MACRO" for known in self.catalog.definitions)

    def has_macro(self, name: str) -> bool:
        """Whether the user has made a macro of this name, which is given in small letters."""
        return any(
            known.kind.startswith("MACRO") and known.name.lower() == name
            for known in self.catalog.definitions
        )

    def calls_macro(self, sql: str) -> bool:
        """Whether a statement may call a macro of the user's: it can read tables, and a shard has only its own rows."""
        macros = {known.name.lower() for known in self.catalog.definitions if known.kind == "MACRO"}
        return bool(macros) and not macros.isdisjoint(identifiers(sql))

    @property
    def alerts(self) -> AlertWatch:
        """Who looks at the rules of alerts, once it was told to start."""
        with self._alerts_lock:
            if self._alerts is None:
                from ..monitoring.alerts.builtin import of_standby  # Late: most programs never ask.
                from ..monitoring.alerts.watch import AlertWatch

                self._alerts = AlertWatch(
                    lambda: of_standby(self.catalog.alerts) if self.catalog.standby else self.catalog.alerts,
                    self.open_alerts_session,
                    has_cluster=lambda: self.cluster is not None,
                )
                self._alerts.moot = self.moot_alerts
            return self._alerts

    @property
    def backups(self) -> Backups:
        """What works with the archive."""
        if self.open_backups is None:
            raise InternalError("archive requested from a database without sessions")
        return self.open_backups()

    @property
    def subscriptions(self) -> SubscriptionControl:
        """What mirrors PostgreSQL's publications."""
        if self.open_subscriptions is None:
            raise InternalError("subscriptions requested from a database without sessions")
        return self.open_subscriptions()

    def close_alerts(self) -> None:
        """Look at no rules any more, also if somebody still asks for them."""
        with self._alerts_lock:
            self.open_alerts_session = None
        if self._alerts is not None:
            self._alerts.close()

    @property
    def coordination(self) -> Store:
        """The coordination store: that of the cluster, or one in this process."""
        return self._own_coordination if self.cluster is None else self.cluster.store

    @cached_property
    def _own_coordination(self) -> Store:
        from ..consensus.coordination.local_store import LocalStore

        # Its revisions are the tokens of locks, which grow on when the next process has the database.
        return LocalStore(revision=int(time.time() * 1000))

    @cached_property
    def access(self) -> AccessControl:
        """Who may log in, and who may do what."""
        from .services.access_control import (
            AccessControl,
        )  # Late: only servers and databases with users need it.

        return AccessControl(self)

    @cached_property
    def permissions(self) -> Permissions:
        """What was found to be permitted."""
        from ..access.permission_cache import Permissions

        return Permissions()

    def shared(self, make: Callable[[Gateway], T]) -> T:
        """What `make` gives for this database, made when it is first asked for: what modules above this one keep for
        all sessions."""
        found = self._shared.get(make)
        if found is None:
            found = self._shared.setdefault(make, make(self))
        return cast("T", found)

    def keep_setting(self, name: str, value: str) -> None:
        """Let every session see that one of duckraft's global settings has this value."""
        with self.system_lock, self.asking(about_rows=False) as connection:
            self.own_settings = {**self.own_settings, name: value}
            user_catalog.show_settings(connection, self.own_settings)

    def show_archive_settings(self) -> None:
        """The same for those that the catalog in force has, however it has come to this node."""
        if self.catalog.archive == self._shown_archive:
            return
        with self.system_lock, self.asking(about_rows=False) as connection:
            settings = self.catalog.archive
            self.own_settings = {**self.own_settings, **texts_of(settings)}
            user_catalog.show_settings(connection, self.own_settings)
            self._shown_archive = settings

    def asking(self, *, about_rows: bool = True) -> closing[duck.Connection]:
        """A connection for questions about what is there, for any thread at any time.

        about_rows: whether it shows all rows that are committed; definitions it does in any case.
        """
        if about_rows:
            with suppress(
                Error
            ):  # A shard that has no room for its last rows can be asked about all the rest.
                self.transactions.show()
        return closing(duck.cursor(self.instance))

    def estimating(self) -> closing[duck.Connection]:
        """Return a connection for sizes and statistics. It lacks the rows that a checkpoint holds back."""
        self.transactions.flush_unpinned()
        return self.asking(about_rows=False)

    @contextmanager
    def writing(self) -> Iterator[SessionTransactions]:
        """What changes shards outside of any session."""
        from .connections import SessionConnections

        connections = SessionConnections(self.instance, self.transactions)
        try:
            yield connections.transactions
        finally:
            connections.close()

    def close(self) -> None:
        """Write everything to the shard files and give the directory up. What cannot be written is in the WAL."""
        supervisor = self.transactions.supervisor
        supervisor.close()
        self.sequences.give_back()
        self.monitor.close()
        stores = list(self.transactions.stores.values())
        for store in stores if self.directory is not None else ():
            with suppress(Error):
                store.checkpoint()
        is_durable = True
        for close in (self.shard_files.close_wal, *(store.close for store in stores)):
            try:
                close()
            except Error:
                is_durable = False
        is_durable = is_durable and all(store.failure is None for store in stores)
        if is_durable and self.directory is not None and not supervisor.is_down:
            duck.write_when_closed(self.instance)
        self.close_instance()
        self.scratch.close()
        if self.directory is not None:
            self.directory.close()

    def close_instance(self) -> None:
        """Close DuckDB without a checkpoint, unless `close` has asked for one."""
        self.transactions.supervisor.close()
        self.transactions.memory.attach(None)
        self.instance_in_any_state.close()

    def _attached(self) -> set[str]:
        """The names of DuckDB's databases, folded."""
        with self.asking(about_rows=False) as connection:
            return {
                name.lower()
                for (name,) in duck.rows(
                    connection, "SELECT database_name FROM system.main.duckdb_databases()"
                )
            }
