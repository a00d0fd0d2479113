"""What else has to be in an archive for a database to come back whole, such as the groups of its cluster.

Leaves to others: asking it (`archiver.py`), doing it (`duckraft.proxy.node.archiving`).
"""

from __future__ import annotations

from collections.abc import Mapping
from dataclasses import replace
from typing import TYPE_CHECKING, Protocol

if TYPE_CHECKING:
    from ..gateway.gateway import Gateway
    from .archiver import Status


class Companion(Protocol):
    """Used on the primary, by any thread."""

    def back_up(self, *, is_whole: bool) -> None:
        """Take base backups; return when all can be restored to a moment behind them. Raises errors.Error."""

    def flush(self) -> None:
        """Return when all its parts have archived what is acknowledged by now. Raises errors.Error."""

    def statuses(self, own: Status) -> Mapping[str, Status]:
        """How its parts are, by what messages call them. It asks nobody. own: the database's."""

    def reached_us(self) -> float:
        """The latest time to which all its parts can be restored; 0 if that is not known, infinity without parts."""


class Companions(list[Companion]):
    """Those of a database: `gateway.shared(Companions)`."""

    def __init__(self, _gateway: Gateway) -> None:
        super().__init__()

    def back_up(self, *, is_whole: bool) -> None:
        """Have each do so. Raises errors.Error."""
        for one in self:
            one.back_up(is_whole=is_whole)

    def behind_s(self, now_us: int) -> float:
        """By how much the retention must be longer, or the last moment that all have reached might expire."""
        return (now_us - min([now_us, *(one.reached_us() for one in self)])) / 1e6

    def with_theirs(self, own: Status) -> Status:
        """An archive is as good as its worst part."""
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
