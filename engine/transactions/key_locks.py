"""Locks on the values of unique and foreign keys, which are no rows of any shard.

Promises: they last to the end of the transaction. One on a snapshot gets SerializationError for a value of which the
snapshot does not show all that matters.
Leaves to others: who takes which (`gateway/keys/checks.py`).
"""

from __future__ import annotations

from collections.abc import Collection, Hashable
from dataclasses import dataclass
from typing import TYPE_CHECKING, cast

from ..catalog.model import Table
from ..errors import SerializationError
from .locks import Mode, Resource
from .snapshots import Locked

if TYPE_CHECKING:
    from .transaction import Transaction
    from .transactions import Transactions
    from .waiting import Locks

Value = tuple[str, ...]

_REFERRED = "referred"


@dataclass(frozen=True, slots=True)
class Locking:
    """A transaction that is about to lock, and how long it waits."""

    shared: Transactions
    transaction: Transaction
    timeout_s: float | None


def lock_unique(locking: Locking, table: Table, name: str, values: Collection[Value] | None) -> None:
    """Lock values that come to a unique key, or for None all. Raises errors.Error."""
    whole = _unique(table, name)
    for value in _acquire(locking, whole, values, Mode.EXCLUSIVE):
        _check_seen(locking, table, whole, value)
        locking.transaction.locked.append((whole, value))


def lock_referred(
    locking: Locking, parent: Table, columns: tuple[str, ...], values: Collection[Value] | None
) -> None:
    """Share values to which rows are about to refer, or for None all. Raises errors.Error."""
    whole = ("keys", *parent.key)
    for value in _acquire(locking, whole, _of_columns(columns, values), Mode.SHARED):
        _check_seen(locking, parent, whole, value)
        locking.transaction.locked.append(((_REFERRED, *parent.key), value))


def lock_taken(
    locking: Locking, parent: Table, columns: tuple[str, ...], values: Collection[Value] | None
) -> None:
    """Lock values that leave a table to which rows may refer, or for None all. Raises errors.Error."""
    whole = ("keys", *parent.key)
    for value in _acquire(locking, whole, _of_columns(columns, values), Mode.EXCLUSIVE):
        _check_seen(locking, parent, whole, value)
        _check_seen(locking, parent, (_REFERRED, *parent.key), value)
        locking.transaction.locked.append((whole, value))


def locked_values(locks: Locks, table: Table, name: str) -> list[Value] | None:
    """The values of a unique key that anybody has locked; None if somebody has all."""
    whole = _unique(table, name)
    held = [one for one in locks.snapshot() if one.granted]
    if any(one.resource == whole and one.mode is Mode.EXCLUSIVE for one in held):
        return None
    return [cast("Value", one.resource[1]) for one in held if one.resource[0] == whole]


def referred(resource: Resource, mode: Mode) -> Locked | None:
    """What `Transaction.locked` has for a lock of `lock_referred`; None for any other lock."""
    whole, value = (resource[0], resource[1]) if isinstance(resource[0], tuple) else (resource, None)
    if whole[0] != "keys" or mode not in (Mode.SHARED, Mode.SHARED_INTENTION_EXCLUSIVE):
        return None
    return (_REFERRED, *whole[1:]), value


def _unique(table: Table, name: str) -> Resource:
    return ("unique", *table.key, name)


def _of_columns(columns: tuple[str, ...], values: Collection[Value] | None) -> list[Value] | None:
    """Values that tell of which of a table's keys they are."""
    return None if values is None else [(", ".join(columns), *value) for value in values]


def _acquire(
    locking: Locking, whole: Resource, values: Collection[Value] | None, mode: Mode
) -> list[Value | None]:
    """Take the locks, in an order that all share; gives the values that the transaction did not have yet."""
    locks, owner = locking.shared.locks, locking.transaction.id
    if locks.holds(owner, whole, mode):
        return []
    if values is None:
        locks.acquire(owner, whole, mode, timeout_s=locking.timeout_s)
        return [None]
    new: list[Value | None] = []
    intention = Mode.INTENTION_SHARED if mode is Mode.SHARED else Mode.INTENTION_EXCLUSIVE
    for value in sorted(values):
        if not locks.holds(owner, (whole, value), mode):
            if not new:
                locks.acquire(owner, whole, intention, timeout_s=locking.timeout_s)
            locks.acquire(owner, (whole, value), mode, timeout_s=locking.timeout_s)
            new.append(value)
    return new


def _check_seen(locking: Locking, table: Table, whole: Hashable, value: Value | None) -> None:
    snapshot = locking.transaction.snapshot
    if snapshot is not None and locking.shared.snapshots.is_stale(snapshot, whole, value):
        raise SerializationError(
            f'a transaction that this one does not see has changed what a key of "{table.name}" is about',
            hint="Run the transaction again from its beginning.",
        )
