"""Locks the rows of a local table that a write names by value, in the same way on every path.

A coordinator knows keys by their columns and values as text. Here they get the names under which point statements and
change batches lock them. If the two sides disagree about the keys, shard key values are locked instead.
"""

from __future__ import annotations

from collections.abc import Collection, Iterator, Mapping, Sequence
from math import inf
from typing import TYPE_CHECKING

from ...adapter import duck
from ...catalog.objects import KeyKind, Table
from ...sharding.keys import types_of
from ...storage.key_values import Key, has_plain_form, plain_keys
from ...transactions.key_locks import Value
from ...transactions.lock_resources import note_append, rows_of
from ...transactions.locks import NEW_ROW, Mode
from ...types import fold
from ..connections.locked_rows import MAX_KEYS, LockedRows, PinnedRow, lock_order, row_order
from .interface import RowLock

if TYPE_CHECKING:
    from ...transactions.batch_keys import BatchKeys
    from ..connections.transactions import SessionTransactions

_FLOATS = ("FLOAT", "DOUBLE")


def is_lockable(kind: str) -> bool:
    """Return whether equal values of a DuckDB type are certain to get the same lock."""
    return has_plain_form(kind) or kind in _FLOATS


def lock_rows(
    transactions: SessionTransactions,
    table: Table,
    keys: Sequence[tuple[str, ...]],
    rows: Collection[RowLock],
) -> None:
    """Lock rows as `Participant.lock_rows` describes, many of them at once. Raises errors.Error."""
    pinned = tuple(sorted({(row.placement, row.shard_key) for row in rows}, key=lock_order))
    numbers, names = tuple(sorted({number for number, _ in pinned})), _key_names(table, keys)
    is_few = len(rows) <= MAX_KEYS * max(len(keys), 1)
    if names is None or (is_few and keys and len(keys[0]) == len(table.shard_key)):
        transactions.lock([LockedRows(table, numbers, pinned)])
        return
    named = sorted(_named_rows(transactions, table, keys, names, rows), key=row_order)
    if not is_few:
        from ...transactions.batch_keys import BatchKeys  # Imported lazily: it needs NumPy.

        types = types_of(table.strategy.key)
        wanted = {
            number: BatchKeys.of_rows(types, [row[1:] for row in named if row[0] == number])
            for number in numbers
        }
        if lock_batch(transactions, table, wanted):
            note_writes(transactions, table, numbers, named)
            return
    transactions.lock([LockedRows(table, numbers, pinned, rows=tuple(named))])


def _key_names(table: Table, keys: Sequence[tuple[str, ...]]) -> list[str] | None:
    """Return the name of each key in locks, or None unless they have the table's local keys, the same one first."""
    own: dict[tuple[str, ...], str] = {}
    for key in sorted(table.local_keys, key=lambda key: key.kind is not KeyKind.PRIMARY):
        own.setdefault(tuple(map(fold, key.columns)), key.name if own else "")
    if not table.has_bare_shards or (own and (own.keys() != {*keys} or own[keys[0]])):
        return None
    return [own.get(key, "") for key in keys]


def _named_rows(
    transactions: SessionTransactions,
    table: Table,
    keys: Sequence[tuple[str, ...]],
    names: Sequence[str],
    rows: Collection[RowLock],
) -> Iterator[PinnedRow]:
    """Yield the lock of each row."""
    yield from ((row.placement, row.shard_key, NEW_ROW) for row in rows if not row.value)
    for at, columns in enumerate(keys):
        if own := [row for row in rows if row.value and row.key == at]:
            values = _plain_values(transactions, table, columns, [row.value for row in own])
            for row, value in zip(own, values, strict=True):
                yield row.placement, row.shard_key, (names[at], value)


def _plain_values(
    transactions: SessionTransactions, table: Table, columns: Sequence[str], values: Sequence[Value]
) -> Sequence[Key]:
    """Return the plain form of a key's values. No other path locks a key with an expression, so that keeps its text."""
    if not all(columns):
        return values
    types = {fold(column.name): column.type for column in table.columns}
    items = (f"CAST(unnest(CAST(${at} AS VARCHAR[])) AS {types[name]})" for at, name in enumerate(columns, 1))
    query, arrays = f"SELECT {', '.join(items)}", [*map(list, zip(*values, strict=True))]
    with transactions.shared.stores[table.placements[0]].key_maps.connect() as connection:
        batches = duck.arrow_stream(connection, query, arrays, len(values), plain_texts=True)
        found = [value for batch in batches for value in plain_keys(batch, range(len(columns)))]
    # NaN does not equal itself in Python, so it shares the lock of infinity.
    return [tuple(part if part == part else inf for part in value) for value in found]


def lock_batch(transactions: SessionTransactions, table: Table, wanted: Mapping[int, BatchKeys]) -> bool:
    """Lock the keys of a batch, given by database shard. Return False if other transactions keep locking them."""
    locks, owner, timeout_s = transactions.shared.locks, transactions.open().id, transactions.lock_timeout_s
    by_resource = {rows_of(table, number): wanted[number] for number in sorted(wanted)}
    for resource in by_resource:
        locks.acquire(owner, resource, Mode.INTENTION_EXCLUSIVE, timeout_s=timeout_s)
    return locks.acquire_batch(owner, by_resource, timeout_s)


def note_writes(
    transactions: SessionTransactions, table: Table, numbers: Collection[int], rows: Sequence[PinnedRow] = ()
) -> None:
    """Record that the transaction may write `rows`, or else any row, on shards whose intention locks it holds."""
    transaction = transactions.open()
    for number in numbers:
        transactions.shared.stores[number].check()
        if not rows:
            note_append(transaction, table, number)
    resources = {number: rows_of(table, number) for number in numbers} if rows else {}
    transaction.locked += [(resources[number], key) for number, key, _ in rows]
    transaction.modes.add(table.replication)
    transactions.check_layout()
    if transaction.writers and table.local_keys:
        transactions.snapshots.start_statement(numbers)
