"""Companions are the additional archives that a complete restore needs, such as those of replication groups.

`archiver.py` calls this interface, and `duckraft.proxy.node.archive_coordinator` implements it.
"""

from __future__ import annotations

from collections.abc import Mapping
from dataclasses import replace
from typing import TYPE_CHECKING, Protocol

if TYPE_CHECKING:
    from ..gateway.gateway import Gateway
    from .archiver import Status


class Companion(Protocol):
    """A companion controls a set of additional archives. Any thread on the primary may use it."""

    def back_up(self, *, is_whole: bool) -> None:
        """Take a base backup of each replication group, and wait until all can be restored to a time after them.

        Raises errors.Error.
        """

    def flush(self) -> None:
        """Wait until all replication groups have archived the commits acknowledged so far. Raises errors.Error."""

    def statuses(self, own: Status) -> Mapping[str, Status]:
        """Return each replication group's cached archive status by display name. `own` is the database's."""

    def reached_us(self) -> float:
        """Return the latest time to which all replication groups can be restored: 0 if unknown, infinity if none."""


class Companions(list[Companion]):
    """This lists a database's companions, and is obtained with `gateway.shared(Companions)`."""

    def __init__(self, _gateway: Gateway) -> None:
        super().__init__()

    def back_up(self, *, is_whole: bool) -> None:
        """Take base backups in the additional archives, such as the replication groups'. Raises errors.Error."""
        for one in self:
            one.back_up(is_whole=is_whole)

    def max_lag_s(self, now_us: int) -> float:
        """Return how many seconds the slowest replication group's archive is behind the given time.

        Retention is extended by that much, so that the latest time that all archives cover does not expire.
        """
        return (now_us - min([now_us, *(one.reached_us() for one in self)])) / 1e6

    def combined_status(self, own: Status) -> Status:
        """Merge the database's archive status with its replication groups': the worst lag, all gaps and errors."""
        parts = {name: status for one in self for name, status in one.statuses(own).items()}
        all_ = [own, *parts.values()]
        errors = [own.error, *(f"{name}: {one.error}" for name, one in parts.items() if one.error)]
        return replace(
            own,
            until_us=min(one.until_us for one in all_),
            lag_s=max(one.lag_s for one in all_),
            waiting_bytes=sum(one.waiting_bytes for one in all_),
            backup_us=min(one.backup_us for one in all_),
            gaps=sum(one.gaps for one in all_),
            error="; ".join(filter(None, errors)),
        )
