"""The layers below `cdc` reach subscriptions through an interface."""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import field
from datetime import datetime
from typing import Protocol

from ...errors import Notice
from ...lazy import dataclass


@dataclass(frozen=True, slots=True)
class SubscriptionStatus:
    """This is a row of `duckraft.subscriptions`. Only the primary knows an active one's state and statistics."""

    name: str
    state: str | None
    lag_s: float | None
    retained_bytes: int | None
    tables: int
    copied_rows: int | None
    estimated_rows: int | None
    error: str | None
    hint: str | None
    lsn: str | None
    as_of: datetime | None
    source: str
    publications: str
    slot_name: str | None
    stale_tables: str | None = None
    notices: str | None = None


@dataclass(frozen=True, slots=True)
class VerifiedTable:
    """This is a row of VERIFY SUBSCRIPTION. `result` is `equal`, `different`, `stale` or `not comparable`."""

    table_schema: str
    table_name: str
    result: str
    rows: int | None
    publisher_rows: int | None
    lsn: str | None


@dataclass(frozen=True, slots=True)
class NewSubscription:
    """These are the options of CREATE SUBSCRIPTION. An empty `slot_name` requests a unique name."""

    name: str
    conninfo: str = field(repr=False)
    publications: tuple[str, ...]
    copy_data: bool = True
    enabled: bool = True
    create_slot: bool = True
    slot_name: str = ""
    stops_on_change: bool = False
    failover: bool = False


class SubscriptionControl(Protocol):
    """`SubscriptionControl` manages one database's subscriptions.

    Modifications run on the primary and raise errors.Error. `user` becomes the owner of new tables.
    """

    def create(self, new: NewSubscription, user: str) -> Sequence[Notice]:
        """Run CREATE SUBSCRIPTION, and return before the tables are copied."""

    def refresh(self, name: str, user: str, *, copy_data: bool, resync: bool = False) -> Sequence[Notice]:
        """Run ALTER SUBSCRIPTION … REFRESH PUBLICATION, which updates the set of mirrored tables."""

    def verify(self, name: str) -> Sequence[VerifiedTable]:
        """Compare each table with the publisher's."""

    def set_stops_on_change(self, name: str, *, stops: bool) -> None:
        """Set `on_schema_change`, which decides whether a schema change at the publisher stops the subscription."""

    def set_enabled(self, name: str, *, is_enabled: bool) -> None:
        """Enable a subscription, which also resumes after an error, or disable it so that nothing more is applied."""

    def set_connection(self, name: str, conninfo: str) -> None:
        """Change the connection parameters, which must lead to the same source."""

    def release_slot(self, name: str) -> None:
        """Detach a subscription from its replication slot, which remains, so that DROP needs no publisher."""

    def drop(self, name: str) -> Sequence[Notice]:
        """Drop the subscription and its slot. Its tables stay, as ordinary ones."""

    def statuses(self) -> Sequence[SubscriptionStatus]:
        """Return the status of each subscription, sorted by name, without blocking."""

    def wake(self) -> None:
        """Ensure that each subscription has a worker, if this node is the primary."""

    def close(self) -> None:
        """Stop the workers until the database is reopened."""
