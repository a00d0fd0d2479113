"""Which positions of a log an archive has."""

from __future__ import annotations

from collections.abc import Iterable

from ...lazy import dataclass
from .timeline import Segment


@dataclass(frozen=True, slots=True)
class Coverage:
    """spans: (after, last) of each run of segments without a gap, in order. tip: the segment that goes furthest."""

    spans: tuple[tuple[int, int], ...] = ()
    tip: Segment | None = None

    def with_segments(self, segments: Iterable[Segment]) -> Coverage:
        """This, and these segments."""
        added = [*segments] if self.tip is None else [self.tip, *segments]
        spans: list[tuple[int, int]] = []
        for after, last in sorted([*self.spans, *((one.after, one.last) for one in added)]):
            if spans and after <= spans[-1][1]:
                spans[-1] = spans[-1][0], max(spans[-1][1], last)
            else:
                spans.append((after, last))
        return Coverage(tuple(spans), max(added, key=lambda one: (one.last, one.until_us), default=None))

    @property
    def last(self) -> int:
        """The last position that it has; 0 for none."""
        return 0 if self.tip is None else self.tip.last

    def has(self, after: int, last: int) -> bool:
        """Whether it has all behind one position, up to another."""
        return any(begin <= after and last <= end for begin, end in self.spans)

    def goes_on_from(self, position: int) -> bool:
        """Whether there is no gap behind a position."""
        return bool(self.spans) and self.spans[-1][0] <= position
