"""A write's constraints may allow less than a table lock, or require a lock order.

A statement that selects rows by a unique key locks only those rows, as with the shard key. If no row has the value, the
value itself is locked, so that none can appear.

The statement cannot write an unlocked row, even when it is replayed from the WAL. `gateway/constraints/checks.py` locks
the values that it changes.
"""

from __future__ import annotations

from collections.abc import Collection, Sequence
from dataclasses import replace

from ....gateway.connections.locked_rows import PinnedKey, lock_order
from ....gateway.constraints.checks import ForeignKeyCheck, lock_unique
from ....gateway.constraints.enforced_keys import (
    BoundUniqueKey,
    Value,
    enforced_keys,
    shard_key_of,
)
from ....gateway.constraints.finder import Finder, all_shards
from ....gateway.participants.interface import Scan
from ....parser.classify import StatementKind
from ....parser.insert import InsertParts
from ....parser.isolation import Isolation
from ....parser.statement import Statement
from ....planner.unique_keys import lookup_values
from ....sharding import UNDECIDED
from ....sharding.keys import types_of
from ....types import Parameters
from ...context import Context
from ..conflict import shard_key_conflict_update
from ..dml import planned_change
from ..insert import keys_of_values
from ..write_target import WriteTarget
from .conflicts import arbiter_keys
from .differences import shard_key_condition
from .listed_keys import ListedRows

UniqueValues = Sequence[tuple[BoundUniqueKey, Collection[Value]]]


def narrow_targets(
    context: Context, statement: Statement, parameters: Parameters, targets: tuple[WriteTarget, ...]
) -> tuple[WriteTarget, ...]:
    """Lock only the rows that a write selects by a unique key, and return its lock targets reduced to those rows.

    Any other write's targets are returned unchanged. Raises errors.Error.
    """
    if len(targets) != 1 or not (targets[0].table.global_keys or targets[0].table.foreign_keys):
        return targets
    (target,) = targets
    finder = Finder(context.gateway, context.connections)
    if statement.kind is StatementKind.INSERT:
        return (_narrow_insert(finder, target, statement.numbered, parameters),)
    if statement.kind in (StatementKind.UPDATE, StatementKind.DELETE) and target.keys is None:
        return (_narrow_modify(finder, target, statement.numbered, parameters),)
    return targets


def lock_with_parents(finder: Finder, target: WriteTarget, links: Sequence[ForeignKeyCheck]) -> None:
    """Lock the rows of an INSERT and the parent values that they reference. Raises errors.Error.

    A transaction that has deleted a parent may need these rows for a foreign key action, and one that holds these rows
    may be about to delete a parent. So this never waits for one lock while holding the other.
    """
    participant = finder.participant(target.table)
    acting = [check for check in links if check.link.acts]
    participant.lock(target)
    while (taken := next((check for check in acting if not check.lock("skip")), None)) is not None:
        participant.unlock(target)
        taken.lock("pass")
        participant.lock(target)


def _narrow_insert(
    finder: Finder, target: WriteTarget, statement: Statement, parameters: Parameters
) -> WriteTarget:
    """Narrow an upsert's target to rows and lock them if possible, or else return the target unchanged.

    In the second case, parent values whose foreign key has an action are locked together with the target.
    """
    gateway, table, parts = finder.gateway, target.table, statement.insert
    acting = [link for link in target.breaks.parents if link.by_value and link.acts]
    if parts is None or not (acting or parts.handles_conflicts):
        return target
    rows = ListedRows(gateway, table, parts, statement.text)
    named = _narrow_upsert(finder, target, parts, rows, parameters)
    if named is not None:
        return named
    links: list[ForeignKeyCheck] = []
    for link in acting:
        given = rows.given(link.child)
        values = None if given is None else given.values(parameters)
        if values:
            links.append(ForeignKeyCheck(finder, link, frozenset(values), are_gone=False))
    if links:
        lock_with_parents(finder, target, links)
    return target


def _narrow_upsert(
    finder: Finder, target: WriteTarget, parts: InsertParts, rows: ListedRows, parameters: Parameters
) -> WriteTarget | None:
    """Lock an upsert's new rows and those they may conflict with, and return them as a target, or None if unknown."""
    table = target.table
    keys = arbiter_keys(finder.gateway, table, parts)
    if (
        not keys
        or rows.values is None
        or not table.shard_key
        or shard_key_conflict_update(table, parts) is not None
    ):
        return None
    pinned = keys_of_values(table, rows.names, rows.values)
    own = None if pinned is None else pinned.keys(parameters)
    if own is None or parts.verb == "INSERT OR REPLACE INTO":
        return None
    named: list[tuple[BoundUniqueKey, Collection[Value]]] = []
    for unique in enforced_keys(finder.gateway, table).uniques:
        if unique.key in keys:
            given = rows.given(unique.key)
            values = None if given is None else given.values(parameters)
            if values is None:
                return None
            named.append((unique, values))
    return _lock_matching_rows(finder, target, named, own)


def _narrow_modify(
    finder: Finder, target: WriteTarget, statement: Statement, parameters: Parameters
) -> WriteTarget:
    """Lock the rows that an UPDATE or DELETE selects by a global unique key, and narrow its target to them.

    The target of any other statement is returned unchanged.
    """
    planned = planned_change(finder.gateway, statement, parameters) if target.table.global_keys else None
    if planned is None or planned.by_unique is None or planned.places_rows or not target.table.shard_key:
        return target
    key, comparisons = planned.by_unique
    unique = enforced_keys(finder.gateway, target.table).unique(key)
    values = unique.key.values_of(lookup_values(comparisons, parameters))
    return target if values is None else _lock_matching_rows(finder, target, [(unique, values)], ()) or target


def _lock_matching_rows(
    finder: Finder, target: WriteTarget, named: UniqueValues, own: Sequence[PinnedKey]
) -> WriteTarget | None:
    """Lock the rows with the unique key values `named` or the shard keys `own`, and any value that no row has.

    Return the write target reduced to those rows, or None if they cannot be determined.
    """
    transactions = finder.transactions
    transaction = transactions.open()
    if transaction.isolation is Isolation.REPEATABLE_READ:
        transactions.snapshots.start_statement()
    locked: set[PinnedKey] = set()
    missed: set[tuple[BoundUniqueKey, Value]] = set()
    while True:
        keys, missing = set(own), set[tuple[BoundUniqueKey, Value]]()
        for unique, values in named:
            found = _locate_rows(finder, unique, values)
            if found is None:
                return None
            keys.update(found.values())
            missing.update((unique, value) for value in values if value not in found)
        narrow = replace(
            target, keys=tuple(sorted(keys | locked, key=lock_order)), is_narrowed=True, rows=None
        )
        if shard_key_condition(target.table, narrow.keys or ()) is None:
            return None
        # Until the rows and absent values are locked, other transactions may reassign the values, so read again.
        if not keys <= locked:
            finder.participant(target.table).lock(narrow)
            locked |= keys
        elif not missing <= missed:
            for unique, _ in named:
                absent = [value for other, value in missing if other is unique]
                lock_unique(finder, unique, absent)
            missed |= missing
        else:
            return narrow


def _locate_rows(
    finder: Finder, unique: BoundUniqueKey, values: Collection[Value]
) -> dict[Value, PinnedKey] | None:
    """Map each unique key value that a row has to that row's shard and shard key, or return None if one is
    uncertain."""
    key, table = unique.key, unique.key.table
    if not values:
        return {}
    placing, kinds = shard_key_of(table), types_of(table.strategy.key)
    parameters: list[object] = []
    condition = key.among(values, parameters)
    found: dict[Value, PinnedKey] = {}
    select = ", ".join([*key.texts, *placing.texts])
    queries = {shard: Scan(f"{shard}, {select}", condition) for shard in all_shards(table)}
    for shard, *texts in finder.rows(table, queries, parameters):
        value, own = tuple(texts[: len(key.texts)]), texts[len(key.texts) :]
        typed = [None if text is None else kind.coerce(text) for kind, text in zip(kinds, own, strict=True)]
        if UNDECIDED in typed:
            return None
        canonical = (
            None if value is None else kind.canonical(value) for kind, value in zip(kinds, typed, strict=True)
        )
        found[value] = (table.placements[shard], tuple(canonical))
    return found
