"""The one way in: a database, opened from a directory or made in memory, and its sessions."""

from __future__ import annotations

import itertools
import threading
from collections.abc import Sequence
from contextlib import suppress
from functools import cached_property, partial
from pathlib import Path
from typing import TYPE_CHECKING, Any, cast

from .admin.measurements.metrics import DATABASE_METRICS
from .catalog.model import Table, UniqueKey
from .dispatch.reconnection import when_up
from .errors import InterfaceError, OperationalError, ProgrammingError
from .forking import stays_here
from .gateway.gateway import Gateway
from .gateway.instance import open_instance
from .gateway.services.access_control import EMBEDDED
from .gateway.services.sessions import Client
from .session import Session
from .startup import open_gateway
from .storage import duck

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
    from .backup.service import BackupService
    from .catalog.model import Catalog
    from .cdc.mirror.service import SubscriptionService
    from .commands.describe import Descriptions
    from .commands.jobs import Jobs
    from .gateway.services.cluster import PrimarySession
    from .planner.cache import PlanCache


class Database:
    """A sharded database embedded in this process. Also a context manager. main: see `open_beside`."""

    def __init__(self, gateway: Gateway, main: Database | None = None) -> None:
        self.gateway = gateway
        self._plans: PlanCache | None = None
        self._sessions: list[Session] = []
        self._numbers: Iterator[int] = itertools.count(1) if main is None else main._numbers
        """Of sessions. The databases of a server share them: they are what clients cancel statements by."""
        self._main = main
        self._closed = False
        self._lock = threading.Lock()
        stays_here(self)
        gateway.open_alerts_session = self._alerts_session
        gateway.moot_alerts = partial(_moot_alerts, gateway)
        gateway.monitor.watch(DATABASE_METRICS, gateway)
        gateway.open_session = self._session_beside
        gateway.statistics.locate = partial(_locate, gateway)
        gateway.open_backups = lambda: self._backup_service
        self._subscriber: SubscriptionService | None = None
        gateway.open_subscriptions = self._subscription_service
        self._jobs: Jobs | None = None
        gateway.transactions.on_changed = gateway.compactor.wake
        gateway.catalogs.on_tables = gateway.compactor.wake_for_sorted
        gateway.catalogs.on_options = self._wake_jobs
        gateway.catalogs.on_archive = self._follow_archive
        if gateway.catalog.archive.location:
            self._follow_archive()
        self._resume()
        if gateway.catalog.standby is not None:
            from .backup.standby.standby import Standby  # Late: few databases are one.

            gateway.standby = Standby(gateway, self._resume)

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
        """Open the database in the directory `path`, making a new one where there is none.

        None, or `:memory:` as for the clients of DuckDB and SQLite, keeps it in memory. shards: how many a new table
        gets when it does not say; kept in the database until another number is given, 4 at first. threads,
        memory_limit: for the DuckDB instance, such as 2 and '4GB'. instance_of: gives one that was opened with them
        already (`gateway/instance.py`). Raises DirectoryInUseError, CatalogFileError,
        MissingShardFileError or another OperationalError, each naming the file and what to do; ProgrammingError for
        arguments that cannot be.
        """
        if isinstance(path, str) and "://" in path:
            raise ProgrammingError(
                "an embedded database is opened by directory, not by URL",
                sqlstate="22023",
                hint="Use duckraft.connect() to connect to a server by URL.",
            )
        directory = None if path is None or str(path) == ":memory:" else Path(path)
        return cls(
            open_gateway(directory, shards, instance_of or partial(open_instance, threads, memory_limit))
        )

    def open_beside(self, name: str, path: Path | None) -> Database:
        """Open or make another database of this one's server, with the same roles and limits. Raises as `open`."""
        instance_of = partial(open_instance, self.gateway.threads, self.gateway.transactions.memory.setting)
        gateway = open_gateway(path, self.catalog.default_shards, instance_of)
        gateway.name, gateway.server, gateway.databases = name, self.gateway.server, self.gateway.databases
        gateway.admission = self.gateway.admission
        gateway.access.follow(self.gateway.access)
        gateway.transactions.supervisor.on_failure = self.gateway.transactions.supervisor.on_failure
        return Database(gateway, self)

    @property
    def catalog(self) -> Catalog:
        """The catalog in force."""
        return self.gateway.catalog

    @property
    def plans(self) -> PlanCache:
        """The plan cache that the sessions share."""
        if self._plans is None:
            from .planner.cache import PlanCache

            self._plans = PlanCache()
        return self._plans

    @cached_property
    def descriptions(self) -> Descriptions:
        """What was told of statements without running them; the sessions share it."""
        from .commands.describe import Descriptions

        return Descriptions()

    def session(self, client: Client | None = None) -> Session:
        """A new session. client: who it works for; None for the program that embeds the database."""
        if self._closed:
            raise InterfaceError("the database is closed")
        return when_up(self.gateway, lambda _: self._new_session(client))

    def _new_session(self, client: Client | None) -> Session:
        with self._lock:
            if self._closed:
                raise InterfaceError("the database is closed")
            session = Session(self, f"s{next(self._numbers)}", client)
            self._sessions = [known for known in self._sessions if not known.closed]
            self._sessions.append(session)
            return session

    def _resume(self) -> None:
        """Go on with what the catalog has an embedded database do by itself. A node begins when it serves."""
        self.gateway.compactor.wake_for_sorted()
        if self.gateway.transactions.cluster_log is None:
            if self.catalog.alerts.defined:
                self.gateway.alerts.start()
            self.resume_tasks()

    def resume_tasks(self) -> None:
        """Go on with resharding, subscriptions and jobs, if this is the primary. Raises errors.Error."""
        if self.catalog.options or self.catalog.has_incremental_views:
            self._wake_jobs()
        if self.catalog.subscriptions:
            self.gateway.subscriptions.wake()
        if self.catalog.resharding.unfinished:
            from .cluster.resharding.runner import Runners  # Late: few databases have any.

            self.gateway.shared(Runners).wake()

    def close_tasks(self) -> None:
        """End the threads of resharding, subscriptions, jobs and compaction, before the database is closed."""
        for service in (self._subscriber, self._jobs, self.gateway.compactor):
            if service is not None:
                service.close()
        self.gateway.close_tasks()

    def _wake_jobs(self) -> None:
        from .commands.jobs import Jobs  # Late: few databases have any.

        if self.gateway.transactions.cluster_log is not None and self.gateway.cluster is None:
            return  # A node that does not know its cluster yet would take itself for the primary.
        self._jobs = self.gateway.shared(Jobs)
        with suppress(OperationalError):  # There is no room for a thread; the next call tries again.
            self._jobs.wake()

    def _subscription_service(self) -> SubscriptionService:
        # Without the lock: `close` holds it while it waits for statements, which may be asking for this.
        self._subscriber = self.gateway.shared(self._new_subscription_service)
        return self._subscriber

    def _new_subscription_service(self, gateway: Gateway) -> SubscriptionService:
        from .cdc.mirror.service import SubscriptionService  # Late: it needs Arrow and the planner.

        return SubscriptionService(gateway, self.session)

    def _follow_archive(self) -> None:
        from .backup.archiver import Archiver  # Late: few databases have an archive.

        self.gateway.shared(Archiver).follow()

    # The parts, whose methods are what admin statements call.

    @cached_property
    def sharding(self) -> Sharding:
        """Tables and their shards."""
        from .admin.sharding import Sharding

        return Sharding(self.gateway, self.queries.run)

    @cached_property
    def queries(self) -> Queries:
        """Where a statement goes, how it is run, and running it."""
        from .admin.queries import Queries

        return Queries(self.session)

    @cached_property
    def transactions(self) -> Transactions:
        """Beginning and ending transactions; seeing and ending those of others."""
        from .admin.transactions import Transactions

        return Transactions(self.gateway, self.session)

    @cached_property
    def coordination(self) -> Coordination:
        """Advisory locks, settings of the whole database and of its cluster, members."""
        from .admin.coordination import Coordination

        return Coordination(self.gateway, self.queries.run)

    @cached_property
    def replication(self) -> Replication:
        """The replicas of the cluster: how far they are, whether they hold the same, when commits are good."""
        from .admin.replication import Replication

        return Replication(self.gateway, self.queries.run)

    @cached_property
    def failover(self) -> Failover:
        """Which node of the cluster is the primary, and which nodes take part."""
        from .admin.failover import Failover

        return Failover(self.gateway)

    @cached_property
    def access(self) -> Access:
        """Users and roles, what they may do, what they have done."""
        from .admin.access import Access

        return Access(self.gateway, self.queries.run)

    @cached_property
    def monitoring(self) -> Monitoring:
        """Who is connected, what they do, how the database and its server are."""
        from .admin.monitoring import Monitoring

        return Monitoring(self.gateway, self.queries.run)

    @cached_property
    def backups(self) -> Backups:
        """The archive, its base backups, and bringing tables back."""
        from .admin.backups import Backups

        return Backups(self.session)

    @cached_property
    def subscriptions(self) -> Subscriptions:
        """Live mirrors of PostgreSQL publications."""
        from .admin.subscriptions import Subscriptions

        return Subscriptions(self.session)

    @cached_property
    def _backup_service(self) -> BackupService:
        from .backup.service import BackupService  # Late: few databases have an archive.

        return BackupService(self.gateway, self.session)

    def _alerts_session(self, owner: str) -> Session:
        """A session in which conditions of alerts are looked at, with the rights of their owner."""
        session = self.session(Client(owner, "alerts" if owner else EMBEDDED, application="alerts"))
        session.is_counted = False
        return session

    def _session_beside(self, client: Client) -> PrimarySession:
        """A session that works for another one, and is handed no rows."""
        session = self.session(client)
        session.is_counted = False
        return cast("PrimarySession", session)

    def close(self) -> None:
        """Close the sessions, write everything to the shard files, give the directory up. Closing twice is fine."""
        if self.gateway.standby is not None:
            self.gateway.standby.close()
        self.gateway.close_alerts()  # Before the lock is taken: it may be opening a session.
        self.close_tasks()
        if self._main is not None:
            self.gateway.access.stop_following()
        with self._lock:
            if not self._closed:
                self._closed = True
                for session in self._sessions:
                    session.cancel()  # Before the first is closed, which may be what others wait for.
                for session in self._sessions:
                    session.close()
                self.gateway.close_archiver()
                # No key map is used any more, and a database that is only opened briefly is never compacted.
                duck.enable_vacuum(self.gateway.instance_in_any_state)
                self.gateway.close()

    @property
    def closed(self) -> bool:
        """Whether `close` was called."""
        return self._closed

    def __enter__(self) -> Database:
        return self

    def __exit__(self, *_: object) -> None:
        self.close()


def _moot_alerts(gateway: Gateway) -> set[str]:
    from .admin.measurements.inactive_alerts import moot_alerts  # Late: most programs never evaluate alerts.

    return moot_alerts(gateway)


def _locate(
    gateway: Gateway, table: Table, key: UniqueKey, values: Sequence[tuple[Any, ...]]
) -> set[int] | None:
    from .gateway.constraints.locator import locate  # Late: few tables have such keys.

    located = locate(gateway, table, key, values)
    return None if located is None else located.shards
