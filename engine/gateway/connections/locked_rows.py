"""This module describes the rows of a table that a statement locks before it writes."""

from __future__ import annotations

from collections.abc import Sequence
from typing import Any

from ...catalog.model import Table
from ...lazy import dataclass

Key = tuple[Any, ...]
"""A key has the canonical values of a shard key, in column order. None is NULL."""

PinnedKey = tuple[int, Key]
"""This pairs a placement with the key of rows that are stored there."""


@dataclass(frozen=True, slots=True)
class LockedRows:
    """This is a set of rows to lock in one table.

    `shards` lists placements in ascending order. `keys` identifies the rows, or is None for all rows of these shards.
    `is_narrowed` means that the keys were looked up, so the statement's text does not prove that it writes no other
    rows. `is_batch` means that a load locks its keys once it has read its rows, and has only intention locks until
    then.
    """

    table: Table
    shards: tuple[int, ...]
    keys: tuple[PinnedKey, ...] | None = None
    is_narrowed: bool = False
    is_batch: bool = False

    @property
    def places(self) -> Sequence[tuple[int, Key | None]]:
        """Return the (placement, key) pairs to lock. A key of None means all rows of the placement."""
        return [(number, None) for number in self.shards] if self.keys is None else self.keys


def lock_order(pinned: PinnedKey) -> tuple[Any, ...]:
    """Return a NULL-safe sort key, so that all writes lock their keys in the same order."""
    shard, key = pinned
    return (shard, *((value is None, 0 if value is None else value) for value in key))
