"""This module locks and looks up the parent values of new rows before these are written, in a local parent table.

A replication group knows no foreign keys, so it does this on request for a parent that it stores with the new rows. A
transaction that removes a parent value locks it in each group that may have its children, so one group is enough.
"""

from __future__ import annotations

from collections.abc import Hashable, Set
from dataclasses import replace
from functools import partial
from typing import TYPE_CHECKING

from ...catalog.capture import lowered
from ...catalog.stored_keys import table_key
from ...node_requests import MISSING_REFERENCE
from ...transactions import key_locks
from ..connections.table_locks import Uses
from ..participants.interface import decoded, encoded
from ..results.result import Result
from .enforced_keys import MAX_LISTED_VALUES, BoundForeignKey, Key, Value, key_of
from .finder import Finder, scans_for, shards_of
from .referenced_values import ReferencedValues

if TYPE_CHECKING:
    from ...transactions.lock_manager import WaitPolicy
    from ..connections.transactions import SessionTransactions
    from ..gateway import Gateway

_FEW_VALUES = 16
"""A brief transaction with more referenced values first tries one shared lock on all values."""


def lock_referenced(
    transactions: SessionTransactions, parent: Key, values: Set[Value], wait: WaitPolicy, *, is_brief: bool
) -> bool:
    """Lock values against their removal, and return False if one was skipped. Raises errors.Error.

    `is_brief` says that the transaction ends with its statement.
    """
    lock = key_locks.ValueLock(
        key_locks.Purpose.REFERRED, parent.table.key, ", ".join(parent.columns), frozenset(values)
    )
    whole, acquire = (
        replace(lock, values=None),
        partial(key_locks.acquire, transactions.shared, transactions.open()),
    )
    if is_brief and len(values) > _FEW_VALUES and acquire(whole, None, "skip"):
        return True
    return acquire(whole if len(values) > MAX_LISTED_VALUES else lock, transactions.lock_timeout_s, wait)


def uncached_values(finder: Finder, parent: Key, values: Set[Value], *, may_block: bool = True) -> Set[Value]:
    """Return those locked values that only a query can show to exist. Raises errors.Error if it may block."""
    if finder.transactions.open().writers:
        return values
    cache = finder.gateway.shared(ReferencedValues)
    return cache.unknown(parent, values) if may_block else values - cache.known(parent)


def has_many(finder: Finder, parent: Key, values: Set[Value]) -> bool:
    """Return whether a parent has all of any number of locked values, or False if only a join could tell."""
    if parent.columns[1:]:
        return len(values) <= MAX_LISTED_VALUES and len(finder.count(parent, values)) == len(values)
    # One list is bound many times faster than a parameter for each value.
    condition = f"{parent.parts[0]} IN (SELECT {parent.read(0, 'unnest($1)')})"
    scans = scans_for(shards_of(parent, values), "system.main.count(*)", condition)
    counts = finder.rows(parent.table, scans, [[text for (text,) in values]])
    return bool(sum(count for (count,) in counts) == len(values))


def request_for(
    link: BoundForeignKey, values: Set[Value], group: str, wait: WaitPolicy, *, is_brief: bool
) -> bytes | None:
    """Return the data of a `LockReferenced` request for a group, or None if it cannot check these values alone."""
    parent = link.parent.table
    if not (link.by_value and parent.is_distributed) or link.parent.table.key == link.child.table.key:
        return None
    if parent.is_reference:
        is_there = group in parent.groups
    else:
        is_there = {parent.groups[shard] for shard in shards_of(link.parent, values)} == {group}
    key = lowered(parent.key), link.parent.columns, link.parent.types
    return encoded(*key, list(values), wait, is_brief) if is_there else None


def answer_request(finder: Finder, data: bytes, *, may_block: bool) -> Result | None:
    """Run a `LockReferenced` request. Raises errors.Error, or returns None if it may not block and would have to."""
    name, columns, types, listed, wait, is_brief = decoded(data)
    gateway, transactions, catalog = finder.gateway, finder.transactions, finder.gateway.catalog
    uses, values = Uses(written={table_key(catalog, *name)}), frozenset(listed)
    if may_block:
        transactions.check_usable()
        transactions.lock_tables(lambda: uses)
        transactions.snapshots.release_held()
    elif not (
        transactions.is_in_memory and transactions.try_lock_tables(uses, lambda: gateway.catalog is catalog)
    ):
        return None
    parent = gateway.shared(_ParentKeys).find(tuple(name), tuple(columns), tuple(types), may_block=may_block)
    if parent is not None and lock_referenced(
        transactions, parent, values, wait if may_block else "skip", is_brief=is_brief
    ):
        # A write set may remove a value from any other table, since the group does not know that it is referenced.
        missing = (
            uncached_values(finder, parent, values, may_block=may_block)
            if parent.table.is_reference
            else values
        )
        if (
            missing
            and may_block
            and any(parent.table.key in one.tables for one in transactions.open().write_sets.values())
        ):
            transactions.write_sets.spill()
        if not missing or (may_block and has_many(finder, parent, missing)):
            return Result((), "LOCK")
    return Result((), MISSING_REFERENCE) if may_block else None


class _ParentKeys:
    """This thread-safe cache has the keys that coordinators have asked for in one version of the catalog."""

    def __init__(self, gateway: Gateway) -> None:
        self._gateway = gateway
        self._known: tuple[int, dict[Hashable, Key]] = -1, {}

    def find(
        self, name: tuple[str, str], columns: tuple[str, ...], types: tuple[str, ...], *, may_block: bool
    ) -> Key | None:
        """Return a key whose values have these types, or None if it is not cached or its table is gone."""
        catalog, (version, keys) = self._gateway.catalog, self._known
        if version != catalog.version:
            _, keys = self._known = catalog.version, {}
        if (
            (name, columns, types) not in keys
            and may_block
            and (table := catalog.table(*table_key(catalog, *name)))
        ):
            keys[name, columns, types] = replace(key_of(self._gateway, table, columns), types=types)
        return keys.get((name, columns, types))
