"""The rows of a table that a statement locks before it writes."""

from __future__ import annotations

from collections.abc import Sequence
from typing import Any

from ...catalog.model import Table
from ...lazy import dataclass

Key = tuple[Any, ...]
"""The canonical forms of a shard key's values, in the order of its columns; None is NULL."""

PinnedKey = tuple[int, Key]
"""A placement, and a key of rows that are stored there."""


@dataclass(frozen=True, slots=True)
class LockedRows:
    """shards: placements of the table, ascending. keys: of the rows there; None for all rows of these shards.

    is_narrowed: the keys were looked up, so the statement's text does not show that it writes no other rows.
    is_batch: a load will lock its keys once it has read its rows, and has only intention locks until then.
    """

    table: Table
    shards: tuple[int, ...]
    keys: tuple[PinnedKey, ...] | None = None
    is_narrowed: bool = False
    is_batch: bool = False

    @property
    def places(self) -> Sequence[tuple[int, Key | None]]:
        """Each placement with a key, or with None for all its rows."""
        return [(number, None) for number in self.shards] if self.keys is None else self.keys


def lock_order(pinned: PinnedKey) -> tuple[Any, ...]:
    """What keys are sorted by, so that all changes lock them in one order: NULL compares with nothing."""
    shard, key = pinned
    return (shard, *((value is None, 0 if value is None else value) for value in key))
