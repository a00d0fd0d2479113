"""The layers below `backup` reach the standby through an interface."""

from __future__ import annotations

from typing import TYPE_CHECKING, Protocol

from ...lazy import dataclass

if TYPE_CHECKING:
    from ...errors import Error


@dataclass(frozen=True, slots=True)
class StandbyStatus:
    """A `StandbyStatus` describes a standby's progress.

    `source` is the archive's location. The standby has every commit of the source up to `as_of_us`. `trouble` is the
    error that stops it from following the source, or the right timeline.
    """

    source: str
    timeline: str
    position: int
    as_of_us: int
    lag_s: float
    trouble: Error | None


class StandbyControl(Protocol):
    """`StandbyControl` controls a database that was opened as a standby."""

    def status(self) -> StandbyStatus | None:
        """Return the standby's replay position, lag and error without contacting the archive; None after promotion."""

    def promote(self, *, waits: bool = True) -> StandbyStatus:
        """Start accepting writes, and return the final status.

        With `waits`, the whole archive is replayed first. Raises errors.Error.
        """

    def close(self) -> None:
        """Stop following the source until the database is reopened."""
