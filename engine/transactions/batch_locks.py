"""Tracks the keys that batches have locked, because a lock table entry per key would cost more than the write.

A transaction with batches on a shard holds one resource of its own there, `batch_resource`. A transaction that needs
one of their keys waits for that resource, so timeouts and deadlock detection work as for any lock. This is not
thread-safe.
"""

from __future__ import annotations

from collections.abc import Hashable, Iterator, Mapping
from typing import TYPE_CHECKING, Any

from .locks import INTENTIONS, LockTable, Mode, Resource, RowName

if TYPE_CHECKING:
    from .batch_keys import BatchKeys


def batch_resource(owner: str, rows: Resource) -> Resource:
    """Return the lock resource that stands for all keys which a transaction has locked in bulk in `rows`.

    `rows` is the resource for a table's rows on a shard.
    """
    return ("batch", *rows[1:], owner)


def waiter_resource(owner: str) -> Resource:
    """Return the lock resource on which new bulk writes queue while this transaction waits for one key."""
    return ("turn", owner)


def rows_of_batch(resource: Resource) -> Resource | None:
    """Return the resource of the table's rows that a batch lock is on, or None for any other lock."""
    return ("rows", *resource[1:-1]) if resource[0] == "batch" else None


class BatchLocks:
    """A `BatchLocks` records the keys that each transaction has locked in batches.

    `held` has these keys by `rows` resource and transaction, where None means all keys. `wanted` has the key that each
    transaction is waiting for, because inserts that share a shard key could otherwise starve it.
    """

    def __init__(self, table: LockTable) -> None:
        self._table = table
        self.held: dict[Hashable, dict[str, list[BatchKeys | None]]] = {}
        self.wanted: dict[str, Resource] = {}

    def blocker_of_key(self, owner: str, resource: Resource, mode: Mode) -> Resource | None:
        """Return the resource to wait for if this lock is on rows of another transaction's batch, or else None."""
        rows, key, row = _parts(resource)
        for blocker, keys in () if mode in INTENTIONS else self._batches_of_others(owner, rows):
            if keys is None or keys.has(key, row):
                return blocker
        return None

    def blocker_of_batch(self, owner: str, wanted: Mapping[Resource, BatchKeys]) -> Resource | None:
        """Return the lock to wait for before locking these keys in bulk, or None if nothing conflicts.

        It stands for another transaction's batch, or for a single key that one holds or awaits.
        """
        for rows, own in wanted.items():
            for blocker, keys in self._batches_of_others(owner, rows):
                if keys is None or keys.overlaps(own):
                    return blocker
        singles = [(key, key) for key, mode in self._table.claimed_by_others(owner) if mode not in INTENTIONS]
        # An owner that already holds batches does not queue behind the waiters, which may be waiting for it.
        if not any(owner in owners for owners in self.held.values()):
            singles += [(key, waiter_resource(other)) for other, key in self.wanted.items()]
        for key, blocker in singles:
            rows, value, row = _parts(key)
            if rows in wanted and wanted[rows].has(value, row):
                return blocker
        return None

    def add(self, owner: str, rows: Resource, keys: BatchKeys | None) -> None:
        """Record that a transaction has locked a batch's keys (None for all), merging batches of similar size."""
        known = self.held.setdefault(rows, {}).setdefault(owner, [])
        while keys is not None and known and (last := known[-1]) is not None:
            if len(last) > 2 * len(keys) or not last.is_like(keys):
                break
            keys = last.union(keys)
            known.pop()
        known.append(keys)

    def of(self, owner: str) -> dict[Hashable, list[BatchKeys | None]]:
        """Return a copy of the batches that a transaction has locked, for `restore`."""
        return {rows: list(owners[owner]) for rows, owners in self.held.items() if owner in owners}

    def restore(self, owner: str, batches: Mapping[Hashable, list[BatchKeys | None]]) -> None:
        """Drop the keys that a transaction has locked since `of` returned these batches."""
        self.release(owner)
        for rows, known in batches.items():
            self.held.setdefault(rows, {})[owner] = known

    def count(self, owner: str) -> int:
        """Return the number of rows that a transaction has locked in bulk, on all tables and shards."""
        return sum(len(keys or ()) for owners in self.held.values() for keys in owners.get(owner, ()))

    def release(self, owner: str) -> None:
        """Drop all the keys that a transaction has locked in bulk, on every table and shard."""
        for rows, owners in list(self.held.items()):
            if owners.pop(owner, None) is not None and not owners:
                del self.held[rows]

    def _batches_of_others(self, owner: str, rows: Resource) -> Iterator[tuple[Resource, BatchKeys | None]]:
        """Yield the lock resource and the keys of each batch that other transactions hold on `rows`."""
        for other, batches in self.held.get(rows, {}).items():
            if other != owner:
                yield from ((batch_resource(other, rows), keys) for keys in batches)


def _parts(resource: Resource) -> tuple[Resource, Any, RowName | None]:
    """Split a lock on a shard key value or on one of its rows into the table's rows, that value, and the row."""
    parts: Any = resource
    if isinstance(parts[0], tuple) and isinstance(parts[0][0], tuple):
        return parts[0][0], parts[0][1], parts[1]
    return parts[0], parts[-1], None
