"""`SourceControl` is the interface through which statements and monitors reach the Kafka sources (`cdc/kafka`)."""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from typing import TYPE_CHECKING, NamedTuple, Protocol

if TYPE_CHECKING:
    from ...catalog.sources import KafkaSource


class PartitionStatus(NamedTuple):
    """This is a row of `duckraft.source_partitions`. A reader that has no partition yet reports its error in one."""

    source: str
    partition: int | None = None
    next_offset: int | None = None
    lag: int | None = None
    lag_s: float | None = None
    rejects: int | None = None
    since_reject_s: float | None = None
    error: str | None = None


class SourceControl(Protocol):
    """All methods are thread-safe. Those that change a source run on the primary, and raise errors.Error.

    Once such a method has returned, no node commits a batch under the earlier definition.
    """

    def create(self, source: KafkaSource) -> None:
        """Check a source against its table and its topic, and start it."""

    def set_options(self, name: str, options: Mapping[str, str]) -> None:
        """Change some options. An empty value removes one."""

    def set_paused(self, name: str, *, is_paused: bool, error: str = "") -> None:
        """Pause or resume a source."""

    def seek(self, name: str, start: str, partition: int | None) -> None:
        """Move one partition, or all, to a position in the form of the option `start`."""

    def drop(self, name: str) -> None:
        """Drop a source with its offsets and rejects."""

    def partitions(self) -> Sequence[PartitionStatus]:
        """Return the status of the partitions that this node reads."""

    def wake(self) -> None:
        """Start the readers that this node lacks."""
