"""Holds the interfaces through which statements reach background services, which are in a higher layer."""

from __future__ import annotations

from collections.abc import Collection
from typing import TYPE_CHECKING, Protocol

from .sessions import Client

if TYPE_CHECKING:
    from ...monitoring.alerts.conditions import AlertSession
    from ...types import Row
    from .backups import Backups
    from .cluster import PrimarySession
    from .sources import SourceControl
    from .subscriptions import SubscriptionControl


class Services(Protocol):
    """`Services` starts each background service of a database on first use. It is thread-safe."""

    @property
    def backups(self) -> Backups:
        """Return the service that manages the archive."""

    @property
    def subscriptions(self) -> SubscriptionControl:
        """Return the service that mirrors PostgreSQL publications."""

    @property
    def sources(self) -> SourceControl:
        """Return the service that reads Kafka topics."""

    def open_session(self, client: Client) -> PrimarySession:
        """Open a session that works for another one, and is left out of the statement statistics."""

    def open_alerts_session(self, owner: str) -> AlertSession:
        """Open a session that evaluates alert conditions with the privileges of their owner."""

    def inactive_alerts(self) -> Collection[str]:
        """Return the keys of the built-in alerts whose conditions cannot be true now."""

    def suggest_views(self) -> list[Row]:
        """Return the rows of `duckraft.view_suggestions`. Raises errors.Error."""

    def wake_resharding(self) -> None:
        """Start a thread for each unfinished resharding task, if this is the primary. Raises errors.Error."""
