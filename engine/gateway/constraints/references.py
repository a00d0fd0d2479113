"""Locks and looks up the parent values of new rows, without a query where possible."""

from __future__ import annotations

from collections.abc import Set
from dataclasses import replace
from functools import partial
from typing import TYPE_CHECKING

from ...transactions import key_locks
from .enforced_keys import MAX_LISTED_VALUES, Key, Value
from .finder import Finder, scans_for, shards_of
from .referenced_values import referenced_values

if TYPE_CHECKING:
    from ...transactions.lock_manager import WaitPolicy
    from ..connections.transactions import SessionTransactions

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
        partial(
            key_locks.acquire, transactions.shared.locks, transactions.shared.snapshots, transactions.open()
        ),
    )
    if is_brief and len(values) > _FEW_VALUES and acquire(whole, None, "skip"):
        return True
    return acquire(whole if len(values) > MAX_LISTED_VALUES else lock, transactions.lock_timeout_s, wait)


def uncached_values(finder: Finder, parent: Key, values: Set[Value], *, may_block: bool = True) -> Set[Value]:
    """Return those locked values that only a query can show to exist. Raises errors.Error if it may block."""
    if finder.transactions.open().writers:
        return values
    cache = referenced_values(finder.gateway)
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
