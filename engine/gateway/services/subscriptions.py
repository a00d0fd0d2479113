"""What the layers below `cdc` may ask of it."""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import field
from datetime import datetime
from typing import Protocol

from ...errors import Notice
from ...lazy import dataclass


@dataclass(frozen=True, slots=True)
class SubscriptionStatus:
    """A row of `duckraft.subscriptions`. Only the primary knows the state of an active one, and the figures."""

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
    """It is a row of VERIFY SUBSCRIPTION. result: `equal`, `different`, `stale` or `not comparable`."""

    table_schema: str
    table_name: str
    result: str
    rows: int | None
    publisher_rows: int | None
    lsn: str | None


@dataclass(frozen=True, slots=True)
class NewSubscription:
    """What CREATE SUBSCRIPTION asks for. slot_name: empty for a unique one."""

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
    """Those of one database. Changes run on the primary, and raise errors.Error. user: owns the new tables."""

    def create(self, new: NewSubscription, user: str) -> Sequence[Notice]:
        """CREATE SUBSCRIPTION. It returns before the tables are copied."""

    def refresh(self, name: str, user: str, *, copy_data: bool, resync: bool = False) -> Sequence[Notice]:
        """ALTER SUBSCRIPTION … REFRESH PUBLICATION."""

    def verify(self, name: str) -> Sequence[VerifiedTable]:
        """Compare each table with the publisher's."""

    def set_stops_on_change(self, name: str, *, stops: bool) -> None:
        """Set `on_schema_change`."""

    def set_enabled(self, name: str, *, is_enabled: bool) -> None:
        """ENABLE, which also resumes after an error, or DISABLE, after which nothing more is applied."""

    def set_connection(self, name: str, conninfo: str) -> None:
        """Reach the same source by other parameters."""

    def release_slot(self, name: str) -> None:
        """Forget the slot without dropping it, so that DROP needs no source."""

    def drop(self, name: str) -> Sequence[Notice]:
        """Drop the subscription and its slot. Its tables stay, as ordinary ones."""

    def statuses(self) -> Sequence[SubscriptionStatus]:
        """By name. It waits for nothing."""

    def wake(self) -> None:
        """Have a worker for each subscription, if this is the primary."""

    def close(self) -> None:
        """End the workers, until the database is opened again."""
