"""A flush cut lets the queries that wait for admission share one flush, so that they need no overlay.

Any consistent state between a statement's arrival and its end is a linearizable answer. One flush of several shards at
the same commit thus serves all queries that had arrived by then, as one fsync serves a group of commits.
"""

from __future__ import annotations

import math
from collections.abc import Collection, Mapping
from typing import TYPE_CHECKING

if TYPE_CHECKING:
    from .key_map import KeyMaps


class FlushCut:
    """A `FlushCut` records that DuckDB has exactly the commits up to number `commit` on some shards."""

    def __init__(self, commit: int, shards: Mapping[int, KeyMaps]) -> None:
        self._commit = commit
        self._shards = {number: (maps, maps.commits) for number, maps in shards.items()}

    def serves(self, arrival: int, numbers: Collection[int]) -> bool:
        """Return whether the snapshots taken so far suit a query of some shards that arrived after commit `arrival`."""
        return (
            arrival <= self._commit
            and all(number in self._shards for number in numbers)
            # A DuckDB commit that has begun shows in `changed_at`, and one that has ended in `commits`.
            and all(
                maps.changed_at < math.inf and maps.commits == seen for maps, seen in self._shards.values()
            )
        )
