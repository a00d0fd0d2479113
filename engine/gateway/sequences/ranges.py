"""Draws serial values in advance for a session that inserts into distributed tables.

Each draw is a statement on the metadata group's primary, which would limit the whole cluster. A session draws ahead
only once it has seen another session draw in the middle of one of its own statements. Commits are then not in the order
of their values anyway, and `currval` has no use. Clients that take turns get consecutive values, as on one server.
"""

from __future__ import annotations

from collections import deque
from collections.abc import Callable, Hashable, Sequence
from dataclasses import field

from ...lazy import dataclass

_PROBE_DRAWS = 32
"""After so many draws between those of others, a session looks for concurrent ones, ever more rarely."""
_MAX_AHEAD = 1024
LIFETIME_S = 1.0
"""Unused values are discarded after this time, so that they stay roughly in order and `setval` takes effect."""


@dataclass(frozen=True, slots=True)
class Source:
    """A `Source` is a sequence: its increment, and the functions `nextval`, for so many values, and `currval`."""

    step: int
    draw: Callable[[int], Sequence[str | None]]
    current: Callable[[], int]


@dataclass(slots=True)
class _Range:
    """A `_Range` has the unused values of a draw of `size` values that ended with `last`."""

    values: deque[str | None] = field(default_factory=deque)
    size: int = 0
    last: int = 0
    drawn_s: float = 0.0
    interleaved_draws: int = 0
    is_concurrent: bool = False


class SequenceRanges:
    """These are the ranges of one session. `last_taken` and `last_drawn` are values of any of its sequences."""

    def __init__(self) -> None:
        self.last_taken: int | None = None
        self.last_drawn: int | None = None
        self._ranges: dict[Hashable, _Range] = {}

    def __bool__(self) -> bool:
        return bool(self._ranges)

    def take(self, name: Hashable, count: int, now_s: float, sequence: Source) -> list[str | None]:
        """Return so many values of a sequence, as text. Raises errors.Error."""
        ranges = {key: drawn for key, drawn in self._ranges.items() if now_s - drawn.drawn_s < 2 * LIFETIME_S}
        own = ranges.setdefault(name, _Range())
        if now_s - own.drawn_s >= LIFETIME_S:
            own.size -= len(own.values)
            own.values.clear()
        if (missing := count - len(own.values)) > 0:
            ahead = min(
                own.size * 2 if now_s - own.drawn_s < LIFETIME_S / 4 else own.size * 3 // 4, _MAX_AHEAD
            )
            values = sequence.draw(max(missing, ahead * own.is_concurrent))
            own.interleaved_draws += int(str(values[0])) != own.last + sequence.step
            own.size, own.last, own.drawn_s = len(values), int(str(values[-1])), now_s
            own.values += values
            self.last_drawn, period = own.last, own.interleaved_draws // _PROBE_DRAWS
            if period and not own.is_concurrent and own.interleaved_draws % period == 0:
                own.interleaved_draws += 1
                own.is_concurrent = sequence.current() != own.last
        taken = [own.values.popleft() for _ in range(count)]
        self._ranges, self.last_taken = (
            ranges,
            int(str(taken[-1])),
        )  # The statement of a draw has discarded them.
        return taken

    def take_drawn(self, name: Hashable, now_s: float) -> str | None:
        """Return one value that was drawn ahead, or None if there is none."""
        if (own := self._ranges.get(name)) is None or not own.values or now_s - own.drawn_s >= LIFETIME_S:
            return None
        self.last_taken = int(str(own.values[0]))
        return own.values.popleft()

    def discard(self) -> None:
        """Forget all unused values, because the session uses a sequence in another way."""
        self._ranges = {}
