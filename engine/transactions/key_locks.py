"""Key locks cover the values of unique and foreign keys, as opposed to the rows of a shard.

The locks last until the transaction ends. A transaction that reads from a snapshot gets SerializationError if a
relevant write to a value is missing from that snapshot. `gateway/constraints/checks.py` decides which locks to take.
"""

from __future__ import annotations

from collections.abc import Sequence
from enum import StrEnum
from functools import partial
from typing import TYPE_CHECKING

from ..errors import SerializationError
from ..lazy import dataclass
from .locks import Mode, Resource
from .snapshots import LockTarget, Snapshots

if TYPE_CHECKING:
    from .lock_manager import Locks, WaitPolicy
    from .transaction import Transaction

Value = tuple[str, ...]

_REFERRED = "referred"


class Purpose(StrEnum):
    """A `Purpose` is the reason for locking key values."""

    UNIQUE = "unique"
    """The values are being added to a unique key."""
    REFERRED = "referred"
    """Rows are about to reference the values. These locks are shared."""
    TAKEN = "taken"
    """The values are being removed from a referenced table."""


@dataclass(frozen=True, slots=True)
class ValueLock:
    """A `ValueLock` requests `values` (None for all) of the constraint or columns `name` of `table`."""

    purpose: Purpose
    table: tuple[str, str]
    name: str
    values: frozenset[Value] | None

    @property
    def whole(self) -> Resource:
        """Return the parent lock resource, which covers all values of a unique key or a table's referenced keys."""
        return ("unique", *self.table, self.name) if self.purpose is Purpose.UNIQUE else ("keys", *self.table)

    @property
    def parts(self) -> Sequence[Value | None]:
        """Return the key values to lock, sorted so that all transactions use one order, or [None] for all."""
        if self.values is None:
            return [None]
        return [
            value if self.purpose is Purpose.UNIQUE else (self.name, *value) for value in sorted(self.values)
        ]


def acquire(
    locks: Locks,
    snapshots: Snapshots,
    transaction: Transaction,
    lock: ValueLock,
    timeout_s: float | None,
    wait: WaitPolicy,
) -> bool:
    """Lock values of a unique or foreign key for a transaction. Return False if a busy one is skipped.

    Raises errors.Error, such as SerializationError if a conflicting write came after the transaction's snapshot.
    """
    whole, referring = lock.whole, (_REFERRED, *lock.table)
    take = partial(locks.acquire, transaction.id, timeout_s=timeout_s, wait=wait)
    is_shared = lock.purpose is Purpose.REFERRED
    mode = Mode.SHARED if is_shared else Mode.EXCLUSIVE
    intention = Mode.INTENTION_SHARED if is_shared else Mode.INTENTION_EXCLUSIVE
    # Other transactions record under these resources the writes that the snapshot must include.
    unseen = [whole, referring] if lock.purpose is Purpose.TAKEN else [whole]
    recorded, parts = referring if is_shared else whole, lock.parts
    # Usually no value is busy, and locking all at once takes a fraction of the time.
    new = locks.missing(transaction.id, [((whole, value), mode) for value in parts if value is not None])
    if new and locks.try_acquire_all(transaction.id, [(whole, intention), *new]):
        transaction.locked += [(recorded, value) for (_, value), _ in new]
        if transaction.snapshot is None:
            return True
    for value in parts:
        resource = whole if value is None else (whole, value)
        is_new = not locks.holds(transaction.id, resource, mode)
        if is_new and not ((value is None or take(whole, intention)) and take(resource, mode)):
            return False
        snapshot = transaction.snapshot
        if snapshot is not None and any(snapshots.is_stale(snapshot, other, value) for other in unseen):
            raise SerializationError(
                "could not serialize access due to a concurrent update that affects a key of table "
                f'"{lock.table[1]}"',
                hint="Retry the transaction.",
            )
        if is_new:
            transaction.locked.append((recorded, value))
    return True


def await_shared(locks: Locks, owner: str, lock: ValueLock, timeout_s: float | None) -> None:
    """Wait for the transactions that block a shared lock, without keeping the lock. Raises errors.Error."""
    parts = [((lock.whole, value), Mode.SHARED) for value in lock.parts if value is not None]
    for resource, mode in [(lock.whole, Mode.INTENTION_SHARED), *parts]:
        locks.acquire(owner, resource, mode, timeout_s=timeout_s)
        locks.release(owner, resource, mode)


def foreign_key_lock_entry(resource: Resource, mode: Mode) -> LockTarget | None:
    """Return (resource, key value) for a shared lock that a foreign key check took, or None for other locks.

    The pair is an entry for `Transaction.locked`.
    """
    whole, value = (resource[0], resource[1]) if isinstance(resource[0], tuple) else (resource, None)
    if whole[0] != "keys" or mode not in (Mode.SHARED, Mode.SHARED_INTENTION_EXCLUSIVE):
        return None
    return (_REFERRED, *whole[1:]), value
