"""Locks on the values of unique and foreign keys, which are no rows of any shard.

Promises: they last to the end of the transaction. One on a snapshot gets SerializationError for a value of which the
snapshot does not show all that matters.
Leaves to others: who takes which (`gateway/keys/checks.py`).
"""

from __future__ import annotations

from collections.abc import Collection, Sequence
from functools import partial
from typing import TYPE_CHECKING, cast

from ..catalog.model import Table
from ..errors import SerializationError
from ..lazy import dataclass
from .locks import Mode, Resource
from .snapshots import Locked

if TYPE_CHECKING:
    from .transaction import Transaction
    from .transactions import Transactions
    from .waiting import IfTaken, Locks

Value = tuple[str, ...]

_REFERRED = "referred"


@dataclass(frozen=True, slots=True)
class Locking:
    """A transaction that is about to lock, and how long it waits."""

    shared: Transactions
    transaction: Transaction
    timeout_s: float | None
    wait: IfTaken = "wait"


def lock_unique(locking: Locking, table: Table, name: str, values: Collection[Value] | None) -> None:
    """Lock values that come to a unique key, or for None all. Raises errors.Error."""
    whole = _unique(table, name)
    _lock(locking, table, whole, values, Mode.EXCLUSIVE, unseen=[whole], noted=whole)


def lock_referred(
    locking: Locking, parent: Table, columns: tuple[str, ...], values: Collection[Value] | None
) -> bool:
    """Share values to which rows are about to refer, or for None all; False if one is skipped. Raises errors.Error."""
    whole, referred = ("keys", *parent.key), (_REFERRED, *parent.key)
    return _lock(
        locking, parent, whole, _of_columns(columns, values), Mode.SHARED, unseen=[whole], noted=referred
    )


def lock_taken(
    locking: Locking, parent: Table, columns: tuple[str, ...], values: Collection[Value] | None
) -> bool:
    """The same for values that leave a table to which rows may refer: nobody shares these."""
    whole, referred = ("keys", *parent.key), (_REFERRED, *parent.key)
    own = _of_columns(columns, values)
    return _lock(locking, parent, whole, own, Mode.EXCLUSIVE, unseen=[whole, referred], noted=whole)


def await_referred(
    locking: Locking, parent: Table, columns: tuple[str, ...], values: Collection[Value]
) -> None:
    """Wait for whoever is in the way of `lock_referred`, and keep nothing. Raises errors.Error."""
    locks, owner, whole = locking.shared.locks, locking.transaction.id, ("keys", *parent.key)
    parts = [((whole, value), Mode.SHARED) for value in _of_columns(columns, values) or ()]
    for resource, mode in [(whole, Mode.INTENTION_SHARED), *parts]:
        locks.acquire(owner, resource, mode, timeout_s=locking.timeout_s)
        locks.release(owner, resource, mode)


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


def _lock(
    locking: Locking,
    table: Table,
    whole: Resource,
    values: Collection[Value] | None,
    mode: Mode,
    *,
    unseen: Sequence[Resource],
    noted: Resource,
) -> bool:
    """Take the locks, in an order that all share; False if one is skipped.

    unseen: under which others have noted what a snapshot must show. noted: under which this transaction notes its own.
    """
    locks, transaction = locking.shared.locks, locking.transaction
    acquire = partial(locks.acquire, transaction.id, timeout_s=locking.timeout_s, wait=locking.wait)
    intention = Mode.INTENTION_SHARED if mode is Mode.SHARED else Mode.INTENTION_EXCLUSIVE
    for value in [None] if values is None else sorted(values):
        resource = whole if value is None else (whole, value)
        is_new = not locks.holds(transaction.id, resource, mode)
        if is_new and not ((value is None or acquire(whole, intention)) and acquire(resource, mode)):
            return False
        snapshot = transaction.snapshot
        if snapshot is not None and any(
            locking.shared.snapshots.is_stale(snapshot, one, value) for one in unseen
        ):
            raise SerializationError(
                "could not serialize access due to a concurrent update that affects a key of table "
                f'"{table.name}"',
                hint="Retry the transaction.",
            )
        if is_new:
            transaction.locked.append((noted, value))
    return True
