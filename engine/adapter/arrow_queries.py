"""Short DuckDB queries run over an Arrow batch, and the plans of those that recur are cached.

Registering a view and planning a query take four fifths of the time for 200 rows. The batch is therefore put into a
slot (`arrow_slot.py`), and a query that has run before is a prepared statement over its own slot.
"""

from __future__ import annotations

import weakref
from collections.abc import Generator, Hashable
from typing import TYPE_CHECKING

from ..types import Parameters, quote_identifier
from . import duck

if TYPE_CHECKING:
    import pyarrow as pa

    from .arrow_slot import Slot

_CAPACITY = 16
"""A connection keeps at most this many prepared statements."""


def _new_slot(connection: duck.Connection, schema: pa.Schema) -> Slot:
    """Register a slot with a connection."""
    from .arrow_slot import Slot  # Imported lazily: it loads all of DuckDB's client.

    return Slot(connection, schema)


class _Query:
    """A `_Query` reads one slot. `number` distinguishes it among the prepared statements of its connection."""

    def __init__(self, connection: duck.Connection, sql: str, name: str, schema: pa.Schema) -> None:
        self.slot = _new_slot(connection, schema)
        relation = f"{quote_identifier(name)} AS NOT MATERIALIZED (FROM {self.slot.name})"
        self.sql = f"WITH {relation} FROM ({sql}\n)"
        self.number = 0
        self.is_prepared = False


_queries: weakref.WeakKeyDictionary[duck.Connection, dict[Hashable, _Query]] = weakref.WeakKeyDictionary()


def query_batch(
    connection: duck.Connection,
    sql: str,
    name: str,
    rows: pa.RecordBatch,
    batch_rows: int,
    *,
    is_plain: bool,
    parameters: Parameters = None,
    version: Hashable = None,
) -> Generator[pa.RecordBatch]:
    """Yield the result of a query that reads `rows` as the table `name`. Raises errors.Error.

    The plan is kept if `version` is given, which must change with all that the query depends on besides the rows.
    `batch_rows` and `is_plain` are as in `duck.arrow_stream`.
    """
    is_reusable = version is not None and is_plain and not parameters
    known, key = _queries.setdefault(connection, {}), (sql, version, *rows.schema.names, *rows.schema.types)
    # A query that fails is not put back, so that the next one is planned anew.
    earlier = known.pop(key, None) if is_reusable else None
    query = earlier or _Query(connection, sql, name, rows.schema)
    query.slot.rows, text = rows, query.sql
    try:
        if earlier is not None:
            if not query.is_prepared:
                duck.execute(connection, f"PREPARE duckraft_batch_{query.number} AS {query.sql}")
                query.is_prepared = True
            text = f"EXECUTE duckraft_batch_{query.number}"
        yield from duck.arrow_stream(
            connection, text, parameters, batch_rows, plain_texts=True, is_plain=is_plain
        )
    finally:
        query.slot.rows = None
    if is_reusable:
        if len(known) >= _CAPACITY:
            del known[next(iter(known))]
        if earlier is None:
            query.number = min(set(range(_CAPACITY)) - {cached.number for cached in known.values()})
        known[key] = query


_slots: weakref.WeakKeyDictionary[duck.Connection, dict[Hashable, Slot]] = weakref.WeakKeyDictionary()


class BoundBatches:
    """`BoundBatches` lets one query on a connection read Arrow batches, until `close`.

    The same sequence of schemas gets the same names each time, so that the query's text recurs.
    """

    def __init__(self, connection: duck.Connection) -> None:
        self._connection = connection
        self._used: list[tuple[Slot, pa.RecordBatch]] = []

    def name_of(self, rows: pa.RecordBatch) -> str:
        """Return the name under which the query can read these rows. Raises errors.Error."""
        known, key = _slots.setdefault(self._connection, {}), (len(self._used), rows.schema)
        if (slot := known.pop(key, None)) is None:
            duck.discard_result(self._connection)
            slot = _new_slot(self._connection, rows.schema)
            if len(known) >= _CAPACITY:
                del known[next(iter(known))]
        known[key], slot.rows = slot, rows
        self._used.append((slot, rows))
        return slot.name

    def close(self) -> None:
        """Take the rows away, unless a later query has already put in its own."""
        while self._used:
            slot, rows = self._used.pop()
            if slot.rows is rows:
                slot.rows = None
