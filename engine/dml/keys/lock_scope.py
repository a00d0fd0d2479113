"""A write that DuckDB runs locks only the rows that it names by value (`named_rows.py`), as a change batch does.

Rows that it finds by another key than the identifying one are looked up. If no row has such a value, the value itself
is locked, so that none can appear. The statement therefore cannot write an unlocked row, even when it is replayed from
the WAL. `gateway/constraints/checks.py` locks the values that it adds to keys which span shards.
"""

from __future__ import annotations

from collections.abc import Collection, Iterator, Sequence
from contextlib import ExitStack, suppress
from dataclasses import replace

from ...adapter.composed_sql import numbered_from
from ...catalog.objects import SCHEMA, Table
from ...errors import NoShardError
from ...executor.context import Context
from ...gateway.connections.locked_rows import LockedRows, PinnedKey, lock_order
from ...gateway.constraints.checks import ForeignKeyCheck, lock_unique
from ...gateway.constraints.enforced_keys import MAX_LISTED_VALUES, Key, Value, enforced_keys
from ...gateway.constraints.finder import Finder, scans_for, shards_of
from ...gateway.participants.interface import RowLock
from ...parser.classify import StatementKind
from ...parser.dml import DmlParts
from ...parser.insert import InsertParts, parse_conflict
from ...parser.isolation import Isolation
from ...parser.parameters import check_parameters
from ...parser.statement import Statement
from ...sharding import UNDECIDED
from ...sharding.keys import types_of
from ...storage.failures import UnsupportedError
from ...types import Parameters, fold
from ..batch_targets import as_batch
from ..computed_rows import expressions_of
from ..dml import planned_change, runs_on_shards
from ..insert import runs_as_written, values_shard
from ..write_target import WriteTarget
from .differences import shard_key_condition
from .listed_keys import ListedRows
from .named_rows import (
    NamedRows,
    check_clauses,
    lookup_keys,
    naming_key,
    rows_of_change,
    rows_of_insert,
    stage_insert,
)
from .row_keys import has_lockable_values, row_keys

_CHANGES = (StatementKind.UPDATE, StatementKind.DELETE, StatementKind.MERGE)


def narrow_target(
    context: Context,
    statement: Statement,
    parameters: Parameters,
    target: WriteTarget,
    stack: ExitStack,
    *,
    is_outermost: bool,
    locks_reads: bool,
) -> WriteTarget:
    """Return a write's target reduced to the rows that it names, which may be locked by then. Raises errors.Error.

    `stack` ends with the statement. `locks_reads` says that the transaction is SERIALIZABLE.
    """
    finder, table, numbered = Finder(context.gateway, context.connections), target.table, statement.numbered
    other = (
        as_batch(context, statement, target)
        if is_outermost and not context.connections.row_guards
        else target
    )
    insert = numbered.insert
    parents = (
        []
        if insert is None or other.is_batch
        else _acting_parents(finder, target, insert, numbered.text, parameters)
    )
    is_left_to_groups = (
        table.is_distributed
        and is_outermost
        and not parents
        and _groups_lock(context, numbered, parameters, other)
    )
    if not is_left_to_groups and _locks_other_rows(context, other):
        with suppress(UnsupportedError), numbered_from(statement.text):
            check_parameters(numbered.text, parameters)
            keys = row_keys(context.gateway, table)
            if insert is not None:
                check_clauses(context, table, _clause_texts(insert), locks_reads=locks_reads)
                stage_insert(context, table, insert, parameters, stack)
                target, other = (replace(one, is_staged=True) for one in (target, other))
                named = rows_of_insert(context, table, keys, insert)
                for check in parents:
                    check.lock("pass")
                return _lock_named(finder, target, named)
            if statement.kind in _CHANGES and (change := numbered.change) is not None:
                check_clauses(context, table, _clause_texts(change), locks_reads=locks_reads)
                return _lock_named(finder, target, rows_of_change(context, table, keys, change, parameters))
    if parents:
        lock_with_parents(finder, other, parents)
    return other


def _locks_other_rows(context: Context, target: WriteTarget) -> bool:
    """Return whether a target may cover rows that another transaction could write at the same time."""
    table = target.table
    if not table.shard_key or table.schema == SCHEMA or context.connections.is_subscriber:
        return False
    if context.temporaries.has_macros or (target.keys and target.rows and not table.is_distributed):
        return False
    if target.keys is None and not target.is_batch:
        return True
    keys = row_keys(context.gateway, table)
    is_by_shard_key = context.connections.transactions.open().isolation is Isolation.REPEATABLE_READ
    return not (is_by_shard_key or keys.is_shard_key_unique or (target.is_batch and not keys.locked))


def _groups_lock(context: Context, statement: Statement, parameters: Parameters, target: WriteTarget) -> bool:
    """Return whether the groups get a write before its coordinator has read or locked anything."""
    gateway, connections, table = context.gateway, context.connections, target.table
    if target.is_batch:
        return True
    if target.breaks and not target.change.only_inserts:
        return False
    if (parts := statement.insert) is not None:
        return (
            runs_as_written(gateway, connections, table, parts, statement.text)
            and values_shard(gateway, table, parts, statement.text, parameters) is not None
        )
    planned = planned_change(gateway, statement, parameters)
    if planned is None or not runs_on_shards(gateway, connections, planned):
        return False
    if not (table.global_keys and table.shard_key):
        return True
    keys = row_keys(gateway, table)  # The groups do not know the global keys.
    found = naming_key(table, lookup_keys(gateway, table, keys), planned.parts)
    return found is None or found[0] in keys.local


def _clause_texts(parts: InsertParts | DmlParts) -> list[str]:
    """Return the expressions that a write evaluates for an existing row."""
    if isinstance(parts, DmlParts):
        return [piece.text for piece in expressions_of(parts)]
    conflict = parse_conflict(parts.tail)
    return [] if conflict is None else [conflict.sets, conflict.condition or "true"]


def _acting_parents(
    finder: Finder, target: WriteTarget, parts: InsertParts, sql: str, parameters: Parameters
) -> list[ForeignKeyCheck]:
    """Return the checks of the constant values that an INSERT gives to foreign keys with an action."""
    checks: list[ForeignKeyCheck] = []
    for link in target.breaks.parents:
        if link.by_value and link.acts:
            given = ListedRows(finder.gateway, target.table, parts, sql).given(link.child)
            if given is not None and (values := given.values(parameters)):
                checks.append(ForeignKeyCheck(finder, link, frozenset(values), are_gone=False))
    return checks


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


def _lock_named(finder: Finder, target: WriteTarget, named: NamedRows) -> WriteTarget:
    """Lock the named rows, or else their shard keys, and return them as a target. Raises UnsupportedError."""
    table, keys, participant = target.table, named.keys, finder.participant(target.table)
    columns = [tuple(map(fold, key.columns)) for key in keys.locked]
    is_by_row = named.is_complete and all(map(has_lockable_values, keys.locked[:1]))
    if finder.transactions.open().isolation is Isolation.REPEATABLE_READ:
        finder.transactions.snapshots.start_statement()
        is_by_row = False  # Write conflicts are detected by shard key.
    given = set(_placed(table, named.given))
    is_required = bool(keys.locked) and {*keys.locked[0].columns} <= {*table.primary_key}
    if target.breaks and not target.change.only_inserts and not is_required:
        is_by_row &= all(row.value for row in given if not row.key)  # The checks must find each new row.
    locked, absent = set[RowLock](), set[tuple[Key, Value]]()
    # Until the rows and absent values are locked, other transactions may reassign the values, so read again.
    while True:
        owners, missing = _owners(finder, named)
        if is_by_row and not all(row.value for row in owners):
            is_by_row, locked = False, set()
        if new := (given | owners) - locked:
            locked |= new
            if is_by_row:
                participant.lock_rows(table, columns, new)
            else:
                participant.lock(_by_shard_key(target, locked))
        elif missing - absent:
            for unique in enforced_keys(finder.gateway, table).uniques:
                if values := [value for key, value in missing - absent if key is unique.key]:
                    lock_unique(finder, unique, values)
            absent |= missing
        else:
            break
    identified = frozenset(row.value for row in locked if row.value and not row.key)
    rows = (keys.locked[0], identified) if is_by_row and keys.locked else None
    return replace(target, keys=_shard_keys(locked), is_narrowed=True, rows=None, identified=rows)


def _by_shard_key(target: WriteTarget, rows: Collection[RowLock]) -> LockedRows:
    """Return the shard keys of some rows, to be locked in their place. Raises UnsupportedError."""
    keys = _shard_keys(rows)
    if len(keys) > MAX_LISTED_VALUES or shard_key_condition(target.table, keys) is None:
        raise UnsupportedError("no condition selects the rows of its shard keys")
    return LockedRows(target.table, target.shards, keys)


def _shard_keys(rows: Collection[RowLock]) -> tuple[PinnedKey, ...]:
    """Return the shard keys of some rows in locking order."""
    return tuple(sorted({(row.placement, row.shard_key) for row in rows}, key=lock_order))


def _owners(finder: Finder, named: NamedRows) -> tuple[set[RowLock], set[tuple[Key, Value]]]:
    """Return the rows that have the sought values, and the values of global keys that no row has."""
    keys, found, missing = named.keys, set[tuple[Value, int, Value]](), set[tuple[Key, Value]]()
    table, placing = keys.shard_key.table, keys.shard_key.texts
    identity = keys.locked[0].texts if keys.locked else ()
    for key, values in named.sought.items():
        if not values:
            continue
        parameters: list[object] = []
        select = ", ".join([*placing, *identity, *key.texts])
        scans = scans_for(shards_of(key, values), select, key.among(values, parameters))
        rows, end = finder.rows(table, scans, parameters), len(placing) + len(identity)
        for row in rows:
            value = row[len(placing) : end]
            found.add((row[: len(placing)], 0, () if None in value else value))
        if key not in keys.local:
            missing.update((key, value) for value in values.difference(row[end:] for row in rows))
    return set(_placed(table, found)), missing


def _placed(table: Table, rows: Collection[tuple[Value, int, Value]]) -> Iterator[RowLock]:
    """Yield the locks of rows that begin with their shard key as text. A row without a shard cannot be written."""
    places: dict[Value, PinnedKey] = {}
    for texts in {row[0] for row in rows}:
        with suppress(NoShardError):
            places[texts] = _place(table, texts)
    return (RowLock(*places[texts], at, value) for texts, at, value in rows if texts in places)


def _place(table: Table, texts: Sequence[str | None]) -> PinnedKey:
    """Return the placement and the canonical form of a shard key value. Raises NoShardError or UnsupportedError."""
    kinds = types_of(table.strategy.key)
    typed = [None if text is None else kind.coerce(text) for kind, text in zip(kinds, texts, strict=True)]
    if UNDECIDED in typed:
        raise UnsupportedError("only DuckDB can represent a shard key value")
    canonical = (
        None if value is None else kind.canonical(value) for kind, value in zip(kinds, typed, strict=True)
    )
    return table.placements[table.strategy.shard_of(typed)], tuple(canonical)
