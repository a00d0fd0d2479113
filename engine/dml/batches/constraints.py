"""Checks the new rows of a change batch against other rows, by secondary unique keys and foreign keys.

Every value is locked before it is looked up. A violation, or any doubt, raises UnsupportedError.
"""

from __future__ import annotations

from collections.abc import Callable, Iterable, Sequence
from typing import Any

import pyarrow as pa

from ...catalog.objects import Table
from ...gateway.constraints.checks import UniqueCheck
from ...gateway.constraints.enforced_keys import (
    MAX_LISTED_VALUES,
    BoundForeignKey,
    BoundUniqueKey,
    Key,
    Value,
)
from ...gateway.constraints.finder import Finder
from ...gateway.constraints.references import lock_referenced, uncached_values
from ...storage.failures import UnsupportedError
from ...storage.key_values import plain_column
from ...storage.row_selection import take
from ...transactions.lock_manager import WaitPolicy
from ...types import INTEGER_TYPES, fold
from .row_locks import lock_rows
from .row_lookup import RowLookup, values_in, without_nulls
from .tables import BatchTable, LocalKey

_INCOMPARABLE = "a key that spans shards has a type that only DuckDB can compare"


def check_local_key(finder: Finder, lookup: RowLookup, key: LocalKey, rows: pa.RecordBatch) -> None:
    """Check that no other row has the value that one of these whole rows has for a local key."""
    target = lookup.target
    rows = take(rows, without_nulls(rows, target.names(key.positions)))
    if not len(rows):
        return
    values = lookup.values(key, rows)
    if len(values.position_of) < len(rows):
        raise UnsupportedError("two rows have the same key")
    lock_rows(finder.transactions, target, values)
    positions, owners = lookup.rows(values, sorted({*key.positions, *target.identity}))
    own = values_in(target, take(rows, positions), target.identity)
    if positions and (not key.name or own != values_in(target, owners, target.identity)):
        raise UnsupportedError("a key is taken")


def check_global_key(
    finder: Finder, unique: BoundUniqueKey, rows: pa.RecordBatch, old: pa.RecordBatch | None
) -> dict[int, Value]:
    """Check the values that whole rows add to a key that spans shards, and return them by the row's position.

    `old` has the previous versions of the first rows. A value that moves to another row counts as added.
    """
    if not unique.definition.is_plain:
        raise UnsupportedError("a unique key is partial, deferrable, compares NULLs or has an expression")
    values, before = key_texts(unique.key, rows), {} if old is None else key_texts(unique.key, old)
    if len(set(values.values())) < len(values):
        raise UnsupportedError("two rows have the same key")
    added = {at: value for at, value in values.items() if before.get(at) != value}
    if added and not UniqueCheck(finder, unique, tuple((0, value) for value in added.values())).would_hold():
        raise UnsupportedError("a key is taken")
    return added


def check_foreign_key(
    finder: Finder,
    link: BoundForeignKey,
    rows: pa.RecordBatch,
    describe: Callable[[Table], BatchTable | None],
) -> None:
    """Check that the parent has the values that whole rows reference."""
    if not link.by_value or link.parent.table.is_distributed:
        raise UnsupportedError("a foreign key links different types, or a distributed table")
    if not (position_of := distinct_texts(link.child, rows)):
        return
    transactions, values = finder.transactions, frozenset(position_of)
    # The action of a transaction that deletes a parent may be waiting for the rows that this one has locked.
    wait: WaitPolicy = "skip" if link.acts else "wait"
    if not lock_referenced(transactions, link.parent, values, wait, is_brief=transactions.explicit is None):
        raise UnsupportedError("a referenced row is being removed")
    missing = uncached_values(finder, link.parent, values)
    if not missing or _has_all(finder, link, take(rows, [position_of[value] for value in missing]), describe):
        return
    if len(missing) > MAX_LISTED_VALUES or not finder.has_all(link.parent, missing):
        raise UnsupportedError("a referenced row is missing")


def _has_all(
    finder: Finder,
    link: BoundForeignKey,
    rows: pa.RecordBatch,
    describe: Callable[[Table], BatchTable | None],
) -> bool:
    """Return whether a lookup by key map finds the parents of rows that reference distinct values."""
    parent = describe(link.parent.table)
    if parent is None or link.child.types != link.parent.types:
        return False
    positions = [parent.positions.get(fold(name), -1) for name in link.parent.columns]
    if sorted(positions) != sorted(parent.identity):
        return False
    if finder.transactions.open().writers:
        finder.transactions.snapshots.start_statement(parent.table.shard_numbers)
    lookup = RowLookup(finder.transactions, parent)
    wanted = lookup.values(parent.keys[0], parent.conformed(_columns(link.child, rows), positions))
    return len(lookup.rows(wanted, parent.identity)[0]) == len(rows)


def key_texts(key: Key, rows: pa.RecordBatch) -> dict[int, Value]:
    """Return the value of a key as text, by the position of each row that has one."""
    positions, columns = _key_columns(key, rows)
    return dict(zip(positions, _as_texts(key, columns), strict=True))


def distinct_texts(key: Key, rows: pa.RecordBatch) -> dict[Value, int]:
    """Return the distinct values of a key as text, each with the position of a row that has it."""
    positions, columns = _key_columns(key, rows)
    if len(columns) == 1 and _is_printable(key):  # Many rows usually reference the same parent.
        position_of = dict(zip(columns[0], positions, strict=True))
        positions, columns = list(position_of.values()), [list(position_of)]
    return dict(zip(_as_texts(key, columns), positions, strict=True))


def _key_columns(key: Key, rows: pa.RecordBatch) -> tuple[Sequence[int], list[list[Any]]]:
    """Return the positions of the rows that have a value for a key, and its columns in these rows."""
    names = list(map(str, range(len(key.columns))))
    selected = pa.RecordBatch.from_arrays(_columns(key, rows), names)
    present = take(selected, positions := without_nulls(selected, names)).columns
    try:
        return positions, [plain_column(one) if _is_printable(key) else one.to_pylist() for one in present]
    except OverflowError, ValueError:
        raise UnsupportedError(_INCOMPARABLE) from None


def _as_texts(key: Key, columns: Sequence[Sequence[Any]]) -> Iterable[Value]:
    """Return the text of each row of a key's columns."""
    if _is_printable(key):
        return zip(*(map(str, column) for column in columns), strict=True)
    try:
        values = key.values_of(zip(*columns, strict=True))
    except OverflowError, ValueError:
        values = None
    if values is None:
        raise UnsupportedError(_INCOMPARABLE)
    return values


def _is_printable(key: Key) -> bool:
    """Return whether Python prints the plain values of a key as DuckDB does."""
    return all(kind in (*INTEGER_TYPES, "VARCHAR") and not kind.endswith("HUGEINT") for kind in key.types)


def _columns(key: Key, rows: pa.RecordBatch) -> Sequence[pa.Array]:
    """Return the columns of a key from rows that have the table's names."""
    named = dict(zip(map(fold, rows.schema.names), rows.columns, strict=True))
    if not all(fold(name) in named for name in key.columns):
        raise UnsupportedError("a key has a generated column")
    return [named[fold(name)] for name in key.columns]
