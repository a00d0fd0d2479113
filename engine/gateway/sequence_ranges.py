"""This module lets a session that inserts into distributed tables draw serial values in advance.

Each draw is a statement on the metadata group's primary, which would limit the whole cluster. A session draws ahead
only after other sessions have drawn between many of its own draws. Its values have no defined order among theirs then,
and `currval` has no use. A session on its own therefore gets consecutive values, as on one server.
"""

from __future__ import annotations

from collections import deque
from collections.abc import Callable, Hashable, Sequence
from dataclasses import field

from ..lazy import dataclass

_CONTENDED_DRAWS = 16
_MAX_AHEAD = 1024
LIFETIME_S = 1.0
"""Unused values are discarded after this time, so that they stay roughly in order and `setval` takes effect."""


@dataclass(slots=True)
class _Range:
    """A `_Range` has the unused values of a draw of `size` values that ended with `last`."""

    values: deque[str | None] = field(default_factory=deque)
    size: int = 0
    last: int = 0
    drawn_s: float = 0.0
    contended_draws: int = 0


class SequenceRanges:
    """These are the ranges of one session. `latest` is the value that it took last, or None after `discard`."""

    def __init__(self) -> None:
        self.latest: int | None = None
        self._ranges: dict[Hashable, _Range] = {}

    def take(
        self, name: Hashable, count: int, step: int, now_s: float, draw: Callable[[int], Sequence[str | None]]
    ) -> list[str | None]:
        """Return so many integers as text. `draw` gets some from the sequence, whose increment is `step`."""
        ranges = {key: one for key, one in self._ranges.items() if now_s - one.drawn_s < LIFETIME_S}
        own = ranges.setdefault(name, _Range())
        if (missing := count - len(own.values)) > 0:
            ahead = min(own.size * (2 if now_s - own.drawn_s < LIFETIME_S / 4 else 1), _MAX_AHEAD)
            values = draw(max(missing, ahead) if own.contended_draws >= _CONTENDED_DRAWS else missing)
            is_contended = int(str(values[0])) != own.last + step
            own.contended_draws = min(
                max(own.contended_draws + (1 if is_contended else -1), 0), 2 * _CONTENDED_DRAWS
            )
            own.size, own.last, own.drawn_s = len(values), int(str(values[-1])), now_s
            own.values += values
        taken = [own.values.popleft() for _ in range(count)]
        self._ranges, self.latest = ranges, int(str(taken[-1]))  # The statement of `draw` has discarded them.
        return taken

    def discard(self) -> None:
        """Forget all values, because the session uses a sequence in another way."""
        self._ranges, self.latest = {}, None
