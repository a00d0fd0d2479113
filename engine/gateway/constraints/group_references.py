"""Checks the foreign keys of new rows in the replication groups that store these rows.

A group knows no foreign keys, so it checks on request a parent that it stores too. A transaction that removes a parent
value locks it in each group that may have its children, so one group is enough. The rows are written first, because a
transaction that has locked them may go on to remove their parent.
"""

from __future__ import annotations

import json
from collections.abc import Hashable, Mapping, Set
from dataclasses import replace
from typing import TYPE_CHECKING

from ...catalog.capture import lowered
from ...catalog.stored_keys import table_key
from ...node_requests import MISSING_REFERENCE
from ..catalog_cache import per_catalog_version
from ..connections.table_locks import Uses
from ..results.result import Result
from .checks import ForeignKeyCheck
from .enforced_keys import MAX_LISTED_VALUES, BoundForeignKey, Key, Value, key_of
from .finder import Finder, shards_of
from .references import has_many, lock_referenced, uncached_values

if TYPE_CHECKING:
    from ...transactions.lock_manager import WaitPolicy
    from ..gateway import Gateway


def check_written(finder: Finder, link: BoundForeignKey, values: Mapping[int, Set[Value]]) -> None:
    """Check or defer a foreign key after a write that may have added these values, by shard. Raises errors.Error."""
    transactions, every = finder.transactions, frozenset[Value]().union(*values.values())
    check = ForeignKeyCheck(finder, link, every if len(every) <= MAX_LISTED_VALUES else None, are_gone=False)
    if transactions.explicit is not None and transactions.keys.defers(check):
        transactions.keys.check([check])
    elif not has_parents(finder, link, values, locks=True):
        check.run()  # This passes if the rows with the missing value were not written.


def has_parents(
    finder: Finder, link: BoundForeignKey, values: Mapping[int, Set[Value]], *, locks: bool
) -> bool:
    """Return whether the parent certainly has the values that rows on each shard reference. Raises errors.Error."""
    table, is_brief = link.child.table, finder.transactions.explicit is None
    requests = {
        shard: data
        for shard, own in values.items()
        if (data := request_for(link, own, table.groups[shard], "wait" if locks else None, is_brief=is_brief))
    }
    if len(requests) == len(values) and (found := finder.remote.lock_referenced(table, requests)) is not None:
        return found
    every = frozenset[Value]().union(*values.values())
    if locks:
        listed = None if (is_brief and len(values) > 1) or len(every) > MAX_LISTED_VALUES else every
        ForeignKeyCheck(finder, link, listed, are_gone=False).lock(written=values)
    return has_many(finder, link.parent, every)


def request_for(
    link: BoundForeignKey, values: Set[Value], group: str, wait: WaitPolicy | None, *, is_brief: bool
) -> bytes | None:
    """Return the data of a `LockReferenced` request for a group, or None if it cannot check these values alone.

    Without `wait`, the values are looked up but not locked.
    """
    parent = link.parent.table
    if not (link.by_value and parent.is_distributed) or link.parent.table.key == link.child.table.key:
        return None
    if parent.is_reference:
        is_there = group in parent.groups
    else:
        is_there = {parent.groups[shard] for shard in shards_of(link.parent, values)} == {group}
    key = lowered(parent.key), link.parent.columns, link.parent.types
    return json.dumps([*key, list(values), wait, is_brief]).encode() if is_there else None


def answer_request(finder: Finder, data: bytes, *, may_block: bool) -> Result | None:
    """Run a `LockReferenced` request. Raises errors.Error, or returns None if it may not block and would have to."""
    name, columns, types, listed, wait, is_brief = json.loads(data)
    gateway, transactions, catalog = finder.gateway, finder.transactions, finder.gateway.catalog
    uses, values = Uses(written={table_key(catalog, *name)}), frozenset(map(tuple, listed))
    if may_block:
        transactions.check_usable()
        transactions.lock_tables(lambda: uses)
        transactions.snapshots.release_held()
    elif not (
        transactions.is_in_memory and transactions.try_lock_tables(uses, lambda: gateway.catalog is catalog)
    ):
        return None
    parent = _parent_key(gateway, tuple(name), tuple(columns), tuple(types), may_block=may_block)
    if parent is not None and (
        wait is None
        or lock_referenced(transactions, parent, values, wait if may_block else "skip", is_brief=is_brief)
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
            and any(
                parent.table.key in write_set.tables for write_set in transactions.open().write_sets.values()
            )
        ):
            transactions.write_sets.spill()
        if not missing or (may_block and has_many(finder, parent, missing)):
            return Result((), "LOCK")
    return Result((), MISSING_REFERENCE) if may_block else None


@per_catalog_version
def _known_keys(_gateway: Gateway) -> dict[Hashable, Key]:
    """Return the cache of the keys that coordinators have asked for."""
    return {}


def _parent_key(
    gateway: Gateway,
    name: tuple[str, str],
    columns: tuple[str, ...],
    types: tuple[str, ...],
    *,
    may_block: bool,
) -> Key | None:
    """Return a key whose values have these types, or None if it is not cached or its table is gone."""
    keys, catalog = _known_keys(gateway), gateway.catalog
    if (
        (name, columns, types) not in keys
        and may_block
        and (table := catalog.table(*table_key(catalog, *name)))
    ):
        keys[name, columns, types] = replace(key_of(gateway, table, columns), types=types)
    return keys.get((name, columns, types))
