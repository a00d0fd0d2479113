"""Reduces the writes of single rows and of change batches (`change_batches.py`) to their net effect by key.

In the WAL, single-row writes are ordinary SQL, which every release can replay one statement at a time:

    UPDATE "main"."t" /*row 1*/ SET "v" = ?::INTEGER WHERE "k" = ?::BIGINT

The comment gives the number of key columns. It guarantees that an inserted key is new, that any other exists, and that
no constraint relates two rows, so that `add_logged` can merge many such statements into a few.
"""

from __future__ import annotations

from collections.abc import Hashable, Iterable, Iterator, Mapping, Sequence, Set
from decimal import Decimal
from functools import lru_cache
from itertools import chain, groupby
from typing import Any, NamedTuple

from ..lazy import dataclass, regex
from ..wal.rows import Rows, arrow_rows
from .change_batches import QUOTED_NAME, ChangeBatch, strip_batch_marker
from .key_values import Key, is_already_plain, plain_value

Field = tuple[str, str]
"""A field is the quoted name and the type of a column."""
Values = Mapping[Field, Any]

_ALIASES = {
    "TIMESTAMP WITH TIME ZONE": "TIMESTAMPTZ",
    "INT": "INTEGER",
    "TEXT": "VARCHAR",
    "TEXT[]": "VARCHAR[]",
}
_SOURCE = '"duckraft keys"'
_HEAD = regex(rf"(INSERT INTO|UPDATE|DELETE FROM) ({QUOTED_NAME}\.{QUOTED_NAME}) /\*row (\d+)\*/")
_NAME_OR_TYPE = regex(rf"({QUOTED_NAME})|\?::(\w+(?:\(\d+,\d+\))?)")


@dataclass(frozen=True, slots=True)
class RowFilter:
    """A query with this filter reads only rows that have one of the `values` in each listed column."""

    table: tuple[str, str]
    values: Mapping[Field, Set[Any]]


Filters = Sequence[RowFilter] | None
"""These filters cover all rows that a query may read. None means any row."""


class Step(NamedTuple):
    """A `Step` is one statement that applies writes. `head` is the length of an INSERT before its VALUES rows."""

    sql: str
    parameters: list[Any] | None = None
    head: int = 0
    rows: Rows | None = None


class RowWrites:
    """This is the net effect of writes to one table. Without a primary `key`, only inserts of single rows are possible.

    It is applied in this order: the deletes of single rows, the `batch`, and the updates and inserts of single rows.
    """

    __slots__ = ("_deleted", "_inserted", "_updated", "batch", "key")

    def __init__(self, key: tuple[Field, ...] = ()) -> None:
        self.key = key
        self.batch: ChangeBatch | None = None
        self._deleted: list[Key] = []
        self._inserted: dict[Hashable, Values] = {}
        self._updated: dict[Key, Values] = {}

    def plain(self, key: Key) -> Key:
        """Return the key of a single-row write in the form that batches use."""
        return tuple([plain_value(value, kind) for value, (_, kind) in zip(key, self.key, strict=True)])

    def among(self, keys: Mapping[Any, object], plain_keys: Mapping[Key, object]) -> list[Key]:
        """Return those keys of single-row writes whose plain form is in `plain_keys`."""
        if not (keys and self.key):
            return []
        if is_already_plain([kind for _, kind in self.key]):
            return list(keys.keys() & plain_keys.keys())
        return [key for key in keys if self.plain(key) in plain_keys]

    def add_batch(self, batch: ChangeBatch) -> None:
        """Record a batch, which replaces the earlier inserts and updates of its keys. It is left unchanged."""
        for key in self.among(self._inserted, batch.locations):
            del self._inserted[key]
        for key in self.among(self._updated, batch.locations):
            del self._updated[key]
        self.batch = self.batch or ChangeBatch()
        self.batch.extend(batch)

    def insert(self, key: Hashable, values: Values) -> None:
        """Record an insert. `values` must begin with the key columns."""
        self._inserted[key or object()] = values

    def update(self, key: Key, values: Values) -> None:
        """Record an update of only the changed columns, since Python may not hold the others losslessly."""
        if key in self._inserted:
            self._inserted[key] = {**self._inserted[key], **values}
        else:
            self._updated[key] = {**self._updated.get(key, {}), **values}

    def delete(self, key: Key) -> None:
        """Record a delete, discarding the row's pending update. If the row was inserted here, both cancel out."""
        self._updated.pop(key, None)
        if self._inserted.pop(key, None) is None:
            self._deleted.append(key)
        if self.batch is not None:
            self.batch.discard(self.plain(key))

    def extend(self, later: RowWrites) -> None:
        """Merge a later set of deletes, inserts and updates into this one, keeping their net effect per key."""
        self.key = later.key or self.key
        if not (self._deleted or self._inserted or self._updated or self.batch):
            self._deleted, self._inserted = [*later._deleted], {**later._inserted}
            self._updated = {**later._updated}
            if later.batch is not None:
                self.batch = ChangeBatch()
                self.batch.extend(later.batch)
            return
        for key in later._deleted:
            self.delete(key)
        if later.batch is not None:
            self.add_batch(later.batch)
        self._inserted.update(later._inserted)
        for key, values in later._updated.items():
            self.update(key, values)

    def wal_statements(self, table: str) -> Iterator[Step]:
        """Yield the net writes for the WAL. `table` includes the schema."""
        table = f"{table} /*row {len(self.key)}*/"
        for key in self._deleted:
            yield Step(_by_key(table, self.key, ()), _bindable(key))
        yield from self._batch_steps()
        for key, values in self._updated.items():
            yield Step(_by_key(table, self.key, tuple(values)), _bindable([*values.values(), *key]))
        for fields, rows in self._inserts() if self._inserted else ():
            head, row = _insert(table, fields)
            yield Step(head + ", ".join([row] * len(rows)), _bindable(chain.from_iterable(rows)), len(head))

    def bulk_statements(self, table: str) -> Iterator[Step]:
        """Yield the fewest statements that apply these writes, on a connection that uses their shard."""
        yield from self._changes_in_bulk(table, {key: {} for key in self._deleted})
        yield from self._batch_steps()
        yield from self._changes_in_bulk(table, self._updated)
        yield from (Step(*batch_insert(table, fields, rows)) for fields, rows in self._inserts())

    def _batch_steps(self) -> Iterator[Step]:
        """Yield the statements of the batch."""
        if self.batch is not None:
            for sql, rows in chain(self.batch.deletes(), self.batch.inserts()):
                yield Step(sql, rows=arrow_rows([rows], compresses=False))

    def _changes_in_bulk(self, table: str, changes: Mapping[Key, Values]) -> Iterator[Step]:
        """Yield one UPDATE for all rows that get the same columns, or a DELETE for those that get none."""
        by_fields: dict[tuple[Field, ...], list[Sequence[Any]]] = {}
        for key, values in changes.items():
            by_fields.setdefault(tuple(values), []).append((*values.values(), *key))
        for fields, rows in by_fields.items():
            if len(rows) == 1:  # A single row needs no join.
                yield Step(_by_key(table, self.key, fields), _bindable(rows[0]))
            else:
                yield Step(_by_keys(table, self.key, fields), _columns(rows))

    @property
    def growth(self) -> int:
        """Return about how many rows the writes add to their table."""
        return len(self._inserted) - len(self._deleted) + (0 if self.batch is None else self.batch.growth)

    @property
    def inserted(self) -> list[tuple[Any, ...]]:
        """Return the single rows that are inserted."""
        return [tuple(row.values()) for row in self._inserted.values()]

    @property
    def deleted(self) -> Sequence[Key]:
        """Return the keys of the single rows that are deleted."""
        return self._deleted

    @property
    def updated(self) -> Mapping[Key, Values]:
        """Return the new column values of the single rows that are updated, by key."""
        return self._updated

    def _inserts(self) -> Iterator[tuple[tuple[Field, ...], list[Sequence[Any]]]]:
        """Yield (columns, rows) for each run of inserted rows that have the same columns."""
        for fields, rows in groupby(self._inserted.values(), key=tuple):
            yield fields, [tuple(row.values()) for row in rows]


def type_name(kind: str) -> str:
    """Normalize a type name from DuckDB or sqlglot to the form without spaces that a `Field` has."""
    return _ALIASES.get(kind, kind).replace(", ", ",")


def batch_insert(table: str, fields: Sequence[Field], rows: Sequence[Sequence[Any]]) -> tuple[str, list[Any]]:
    """Return one INSERT for one or more rows, and its parameters."""
    return f"INSERT INTO {table} ({_names(fields)}) {_unnested(fields)}", _columns(rows)


def has_row_marker(sql: str) -> bool:
    """Return whether a WAL statement has the `/*row n*/` marker of a mergeable row write."""
    return _HEAD.match(sql) is not None


def strip_row_marker(sql: str) -> str:
    """Return a user's SQL with any imitation of a marker of the WAL blanked, so replay cannot merge it."""
    head = _HEAD.match(sql)
    return (
        strip_batch_marker(sql) if head is None else sql[: head.end(2)].ljust(head.end()) + sql[head.end() :]
    )


def add_logged(tables: dict[str, RowWrites], sql: str, parameters: Sequence[Any]) -> None:
    """Parse a WAL statement with the `/*row n*/` marker, and add its effect to its table's net writes."""
    verb, table, key, fields = _parsed(sql)
    writes, width = tables.get(table) or tables.setdefault(table, RowWrites()), len(fields)
    writes.key = key
    if verb == "DELETE FROM":
        writes.delete(tuple(parameters))
    elif verb == "UPDATE":
        writes.update(tuple(parameters[width:]), dict(zip(fields, parameters[:width], strict=True)))
    else:
        for start in range(0, len(parameters), width):
            row = parameters[start : start + width]
            writes.insert(tuple(row[: len(key)]), dict(zip(fields, row, strict=True)))


@lru_cache(256)
def _parsed(sql: str) -> tuple[str, str, tuple[Field, ...], tuple[Field, ...]]:
    """Return the verb, the table, its key and the written columns of a logged statement."""
    _, verb, table, count, rest = _HEAD.split(sql, maxsplit=1)
    names, types = zip(*_NAME_OR_TYPE.findall(rest), strict=True)
    fields = tuple(zip(filter(None, names), filter(None, types), strict=False))
    if verb == "INSERT INTO":
        return verb, table, fields[: int(count)], fields
    return verb, table, fields[-int(count) :], fields[: -int(count)]


@lru_cache(1024)
def _insert(table: str, fields: tuple[Field, ...]) -> tuple[str, str]:
    """Return the prefix of an INSERT, and the placeholders for one row."""
    return (
        f"INSERT INTO {table} ({_names(fields)}) VALUES ",
        f"({', '.join(f'?::{kind}' for _, kind in fields)})",
    )


@lru_cache(1024)
def _by_key(table: str, key: tuple[Field, ...], fields: tuple[Field, ...]) -> str:
    """Return an UPDATE of `fields` in one row, or a DELETE if there are no fields."""
    assigned, matched = ([f"{name} = ?::{kind}" for name, kind in some] for some in (fields, key))
    change = f"UPDATE {table} SET {', '.join(assigned)}" if fields else f"DELETE FROM {table}"
    return f"{change} WHERE {' AND '.join(matched)}"


def _by_keys(table: str, key: tuple[Field, ...], fields: tuple[Field, ...]) -> str:
    """Return an UPDATE of `fields` in many rows by key, or a DELETE without fields. Each parameter is a list."""
    assigned = ", ".join(f"{name} = {_SOURCE}.{name}" for name, _ in fields)
    matched = " AND ".join(f"target.{name} = {_SOURCE}.{name}" for name, _ in key)
    change = (
        f"UPDATE {table} AS target SET {assigned} FROM" if fields else f"DELETE FROM {table} AS target USING"
    )
    return f"{change} ({_unnested(fields + key)}) AS {_SOURCE} WHERE {matched}"


def _names(fields: Sequence[Field]) -> str:
    """Return the fields' quoted column names, separated by commas."""
    return ", ".join(name for name, _ in fields)


def _unnested(fields: Sequence[Field]) -> str:
    """Return a SELECT that turns one typed list parameter per field into rows."""
    return "SELECT " + ", ".join(f"unnest(?::{kind}[]) AS {name}" for name, kind in fields)


def _columns(rows: Sequence[Sequence[Any]]) -> list[Any]:
    """Transpose rows into one list parameter per column, with decimals as strings."""
    return [_bindable(column) for column in zip(*rows, strict=True)]


def _bindable(values: Iterable[Any]) -> list[Any]:
    """Convert decimals to strings, because DuckDB may bind a list of them as doubles."""
    return [f"{value:f}" if type(value) is Decimal else value for value in values]
