"""What the rooms below `backup` may ask of a standby."""

from __future__ import annotations

from typing import TYPE_CHECKING, Protocol

from ...lazy import dataclass

if TYPE_CHECKING:
    from ...errors import Error


@dataclass(frozen=True, slots=True)
class StandbyStatus:
    """source: the location of the archive. as_of_us: it has all that the source had committed by then.

    trouble: what keeps it from following, or from following the right timeline.
    """

    source: str
    timeline: str
    position: int
    as_of_us: int
    lag_s: float
    trouble: Error | None


class StandbyControl(Protocol):
    """That of a database which was a standby when it was opened."""

    def status(self) -> StandbyStatus | None:
        """None once it is promoted. It asks no store."""

    def promote(self, *, waits: bool = True) -> StandbyStatus:
        """Take changes from now on; how far it had come. waits: for all that the archive has. Raises errors.Error."""

    def close(self) -> None:
        """Follow no longer, until the database is opened again."""
