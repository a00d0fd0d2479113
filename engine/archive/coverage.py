"""An archive's coverage is the set of WAL positions that it contains."""

from __future__ import annotations

from collections.abc import Iterable

from ..lazy import dataclass
from .timeline import Segment


@dataclass(frozen=True, slots=True)
class Coverage:
    """A `Coverage` describes the archived ranges of the WAL.

    `spans` has an (after, last) pair for each gapless run of segments, in order. `tip` is the segment that ends last.
    """

    spans: tuple[tuple[int, int], ...] = ()
    tip: Segment | None = None

    def with_segments(self, segments: Iterable[Segment]) -> Coverage:
        """Return a copy whose archived WAL ranges include `segments`, merging the ranges that touch."""
        added = [*segments] if self.tip is None else [self.tip, *segments]
        spans: list[tuple[int, int]] = []
        for after, last in sorted([*self.spans, *((segment.after, segment.last) for segment in added)]):
            if spans and after <= spans[-1][1]:
                spans[-1] = spans[-1][0], max(spans[-1][1], last)
            else:
                spans.append((after, last))
        return Coverage(
            tuple(spans), max(added, key=lambda segment: (segment.last, segment.until_us), default=None)
        )

    @property
    def last(self) -> int:
        """Return the last archived position, or 0 if there is none."""
        return 0 if self.tip is None else self.tip.last

    def has(self, after: int, last: int) -> bool:
        """Return whether all positions after `after`, up to and including `last`, are archived."""
        return any(begin <= after and last <= end for begin, end in self.spans)

    def is_contiguous_from(self, position: int) -> bool:
        """Return whether the archived WAL has no gap after `position`."""
        return bool(self.spans) and self.spans[-1][0] <= position
