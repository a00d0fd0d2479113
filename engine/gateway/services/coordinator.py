"""Holds what a node keeps between the statements that it coordinates on distributed tables."""

from __future__ import annotations

import itertools
from collections import defaultdict

from ...interruption import Running


class CoordinatorState:
    """All sessions of a database share one `CoordinatorState`. It is thread-safe."""

    def __init__(self) -> None:
        self.confirmed_versions: dict[str, int] = {}
        """This node was last up to date with each group at this version of the group's catalog."""
        self.in_cycle_since_s: dict[Running, float] = {}
        """The deadlock detector first saw each of these statements in a cycle at this time (`time.monotonic`)."""
        self.ddl_pause: tuple[frozenset[tuple[str, str]], float] = frozenset(), 0.0
        """DDL on these tables waits until this time (`time.monotonic`)."""
        self._read_turns: dict[str, itertools.count[int]] = defaultdict(itertools.count)

    def next_reader(self, group: str, count: int) -> int:
        """Return which of a group's `count` nodes takes the next read."""
        return next(self._read_turns[group]) % count
