"""What a change writes, as far as it is known before it runs: what its transaction locks.

Leaves to others: finding it (`running/changing/targets.py`).
"""

from __future__ import annotations

from collections.abc import Sequence
from typing import Any

from ...catalog.model import Table
from ...lazy import dataclass
from ..keys.kept import RowChange, TableKeys

Key = tuple[Any, ...]
"""The canonical forms of a shard key's values, in the order of its columns; None is NULL."""

PinnedKey = tuple[int, Key]
"""The number of the database's shard, and a key of rows that are there."""

_NO_KEYS, _NO_CHANGE = TableKeys(), RowChange()


@dataclass(frozen=True, slots=True)
class WriteTarget:
    """A table that a change can write.

    shards: numbers of the database's shards, ascending. keys: the shard keys of all rows that it reads or writes there,
    with their shards; None if they are many or not certain, so that it may be any row of the shards. turn: the shard
    that takes the rows, if they are `DealtRows`. breaks: the keys that duckraft keeps and the change can break;
    if there are any, change: what it does.
    """

    table: Table
    shards: tuple[int, ...]
    keys: tuple[PinnedKey, ...] | None = None
    turn: int | None = None
    breaks: TableKeys = _NO_KEYS
    change: RowChange = _NO_CHANGE

    @property
    def places(self) -> Sequence[tuple[int, Key | None]]:
        """What is locked for it: shards of the database, each with a key, or with None for all its rows."""
        return [(number, None) for number in self.shards] if self.keys is None else self.keys
