"""A database's background services are jobs, resharding, subscriptions and the archive.

Each is imported and created on first use, since most databases need none of them.
"""

from __future__ import annotations

import threading
from collections.abc import Callable
from contextlib import suppress
from typing import TYPE_CHECKING, cast

from .errors import OperationalError
from .gateway.gateway import Gateway
from .gateway.services.access_control import EMBEDDED
from .gateway.services.sessions import Client
from .session import Session

if TYPE_CHECKING:
    from .backup.service import BackupService
    from .cdc.kafka.service import SourceService
    from .cdc.mirror.service import SubscriptionService
    from .cluster.resharding.runner import Runners
    from .commands.jobs import Jobs
    from .gateway.services.cluster import PrimarySession
    from .types import Row


class BackgroundServices:
    """This implements `gateway.services.background.Services`. `session` opens a session on the database."""

    def __init__(self, gateway: Gateway, session: Callable[[Client], Session]) -> None:
        self._gateway = gateway
        self._session = session
        self._creating = threading.RLock()
        self._backups: BackupService | None = None
        self._subscriptions: SubscriptionService | None = None
        self._sources: SourceService | None = None
        self._jobs: Jobs | None = None
        self._resharding: Runners | None = None

    @property
    def backups(self) -> BackupService:
        """Return the service that manages the archive."""
        from .backup.service import BackupService

        with self._creating:
            self._backups = self._backups or BackupService(self._gateway, self._session)
            return self._backups

    @property
    def subscriptions(self) -> SubscriptionService:
        """Return the service that mirrors PostgreSQL publications."""
        from .cdc.mirror.service import SubscriptionService

        with self._creating:
            self._subscriptions = self._subscriptions or SubscriptionService(self._gateway, self._session)
            return self._subscriptions

    @property
    def sources(self) -> SourceService:
        """Return the service that reads Kafka topics."""
        from .cdc.kafka.service import SourceService

        with self._creating:
            self._sources = self._sources or SourceService(self._gateway, self._session)
            return self._sources

    def open_session(self, client: Client) -> PrimarySession:
        """Open a session that works for another one, and is left out of the statement statistics.

        No rows are uploaded to it.
        """
        return cast("PrimarySession", self._uncounted_session(client))

    def open_alerts_session(self, owner: str) -> Session:
        """Open a session that evaluates alert conditions with the privileges of their owner."""
        return self._uncounted_session(Client(owner, "alerts" if owner else EMBEDDED, application="alerts"))

    def _uncounted_session(self, client: Client) -> Session:
        """Open a session whose statements are not reported to the monitor."""
        session = self._session(client)
        session.is_counted = False
        return session

    def inactive_alerts(self) -> set[str]:
        """Return the keys of the built-in alerts whose conditions cannot be true now."""
        from .admin.measurements.inactive_alerts import inactive_alert_keys

        return inactive_alert_keys(self._gateway)

    def suggest_views(self) -> list[Row]:
        """Return the rows of `duckraft.view_suggestions`. Raises errors.Error."""
        from .views.suggestions import suggest_views

        return suggest_views(self._gateway)

    def wake_resharding(self) -> None:
        """Start a thread for each unfinished resharding task, if this is the primary. Raises errors.Error."""
        from .cluster.resharding.runner import Runners

        with self._creating:
            self._resharding = self._resharding or Runners(self._gateway)
        self._resharding.wake()

    def wake_jobs(self) -> None:
        """Start or wake the threads of TTLs and materialized views."""
        from .commands.jobs import Jobs

        if self._gateway.transactions.cluster_log is not None and self._gateway.cluster is None:
            return  # A node that does not know its cluster yet would assume that it is the primary.
        with self._creating:
            self._jobs = self._jobs or Jobs(self._gateway)
        with suppress(OperationalError):  # The thread cannot be started; the next call retries.
            self._jobs.wake()

    def follow_archive_settings(self) -> None:
        """Start or stop WAL archiving to match the catalog's archive settings."""
        self.backups.archiver.follow()

    def close_tasks(self) -> None:
        """End the threads of sources, subscriptions, jobs, compaction and resharding."""
        for service in (
            self._sources,
            self._subscriptions,
            self._jobs,
            self._gateway.compactor,
            self._resharding,
        ):
            if service is not None:
                service.close()

    def close_archiver(self) -> None:
        """End the threads that archive the WAL."""
        if self._backups is not None:
            self._backups.archiver.close()
