"""Describes the rows of a table that a statement locks before it writes, and the order of their locks."""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from datetime import MAXYEAR, MINYEAR, date, datetime
from typing import Any
from uuid import UUID

from ...catalog.objects import KeyKind, Table
from ...lazy import dataclass
from ...storage.key_values import plain_value
from ...transactions.locks import RowName
from ...types import Column, fold

MAX_KEYS = 64
"""A write with more keys than this does not lock them one by one."""
_EXACT_TYPES: Mapping[str, type] = {
    **{sign + name: int for sign in ("", "U") for name in ("TINYINT", "SMALLINT", "INTEGER", "BIGINT")},
    **dict.fromkeys(("TIMESTAMP", "TIMESTAMP WITH TIME ZONE"), datetime),
    "VARCHAR": str,
    "UUID": UUID,
    "DATE": date,
}

Key = tuple[Any, ...]
"""A key has the canonical values of a shard key, in column order. None is NULL."""

PinnedKey = tuple[int, Key]
"""This pairs a placement with the key of rows that are stored there."""

PinnedRow = tuple[int, Key, RowName]
"""This adds the name of one row to a `PinnedKey`."""


@dataclass(frozen=True, slots=True)
class LockedRows:
    """This is a set of rows to lock in one table.

    `shards` lists placements in ascending order. `keys` identifies the rows, or is None for all rows of these shards.
    `is_narrowed` means that the rows, which have these keys, are locked already (`dml/keys/lock_scope.py`).
    `is_batch` means that a load locks its keys once it has read its rows, and has only intention locks until
    then. If `rows` are given, only these rows of the `keys` are locked, on local shards.
    """

    table: Table
    shards: tuple[int, ...]
    keys: tuple[PinnedKey, ...] | None = None
    is_narrowed: bool = False
    is_batch: bool = False
    rows: tuple[PinnedRow, ...] | None = None

    @property
    def locks(self) -> Sequence[tuple[int, Key | None, RowName | None]]:
        """Return the arguments of `Transactions.lock` for each lock to take, in order."""
        if self.is_narrowed:
            return ()
        if self.rows is None or not self.keys:
            return [(number, key, None) for number, key in self.places]
        return self.rows

    @property
    def places(self) -> Sequence[tuple[int, Key | None]]:
        """Return the (placement, key) pairs to lock. A key of None means all rows of the placement."""
        return [(number, None) for number in self.shards] if self.keys is None else self.keys


def lock_order(pinned: PinnedKey) -> tuple[Any, ...]:
    """Return a NULL-safe sort key, so that all writes lock their keys in the same order."""
    shard, key = pinned
    return (shard, *((value is None, 0 if value is None else value) for value in key))


def row_order(pinned: PinnedRow) -> tuple[Any, ...]:
    """Return the sort key for the locks of single rows, whose names have no NULL."""
    return lock_order(pinned[:2]), pinned[2]


def naming_columns(table: Table) -> tuple[Column, ...]:
    """Return the primary key of a table whose rows can be locked one by one, or () if shard key values are locked.

    There is no difference if the two keys are the same.
    """
    primary = next((key for key in table.local_keys if key.kind is KeyKind.PRIMARY), None)
    if primary is None or table.is_distributed or not table.has_bare_shards:
        return ()
    known = {fold(column.name): column for column in table.columns}
    columns = tuple(known[fold(name)] for name in primary.columns)
    return columns if 0 < len(table.shard_key) < len(columns) else ()


def row_name(columns: Sequence[Column], values: Sequence[Any]) -> RowName | None:
    """Return the name under which the row with this primary key is locked, or None if a value may be inexact."""
    for column, value in zip(columns, values, strict=True):
        if (
            type(value) is not _EXACT_TYPES.get(column.type)
            or (isinstance(value, date) and not MINYEAR < value.year < MAXYEAR)
            or (isinstance(value, datetime) and (value.tzinfo is None) != (column.type == "TIMESTAMP"))
        ):
            return None
    return "", tuple(plain_value(value, column.type) for column, value in zip(columns, values, strict=True))
