"""Short DuckDB queries run over an Arrow batch, and the plans of those that recur are cached.

Registering a view and planning a query take four fifths of the time for 200 rows. The batch is therefore put into a
*slot*, which DuckDB knows without a view, and a query that has run before is a prepared statement over its own slot.
"""

from __future__ import annotations

import weakref
from collections.abc import Generator, Hashable
from typing import TYPE_CHECKING

from ..types import Parameters, quote_identifier
from . import duck

if TYPE_CHECKING:
    import pyarrow as pa

_CAPACITY = 16
"""A connection keeps at most this many prepared statements."""


class _Slot:
    """A `_Slot` is a source of rows with a fixed schema, which each scan reads from the start."""

    def __init__(self, schema: pa.Schema) -> None:
        self.rows: pa.RecordBatch
        self._schema = schema

    def __arrow_c_schema__(self) -> object:
        return self._schema.__arrow_c_schema__()

    def __arrow_c_stream__(self, requested_schema: object = None) -> object:
        return self.rows.__arrow_c_stream__(requested_schema)


class _Query:
    """A `_Query` reads one slot. `number` distinguishes it among the prepared statements of its connection."""

    def __init__(self, connection: duck.Connection, sql: str, name: str, schema: pa.Schema) -> None:
        self.slot = _Slot(schema)
        self.source = duck.register_source(connection, self.slot)
        relation = f"{quote_identifier(name)} AS NOT MATERIALIZED (FROM {self.source.name})"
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
) -> Generator[pa.RecordBatch, None, None]:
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
        del query.slot.rows
    if is_reusable:
        if len(known) >= _CAPACITY:
            del known[next(iter(known))]
        if earlier is None:
            query.number = min(set(range(_CAPACITY)) - {cached.number for cached in known.values()})
        known[key] = query


_Source = tuple[_Slot, "duck.Source"]
_sources: weakref.WeakKeyDictionary[duck.Connection, dict[Hashable, _Source]] = weakref.WeakKeyDictionary()


class BoundBatches:
    """`BoundBatches` lets one query on a connection read Arrow batches, until `release`.

    The same sequence of schemas gets the same names each time, so that the query's text recurs.
    """

    def __init__(self, connection: duck.Connection) -> None:
        self._connection = connection
        self._used: list[tuple[_Source, pa.RecordBatch]] = []

    def name_of(self, rows: pa.RecordBatch) -> str:
        """Return the name under which the query can read these rows. Raises errors.Error."""
        known, key = _sources.setdefault(self._connection, {}), (len(self._used), rows.schema)
        if (source := known.pop(key, None)) is None:
            duck.discard_result(self._connection)
            source = (slot := _Slot(rows.schema)), duck.register_source(self._connection, slot)
            if len(known) >= _CAPACITY:
                del known[next(iter(known))]
        known[key], source[0].rows = source, rows
        self._used.append((source, rows))
        return source[1].name

    def release(self) -> None:
        """Take the rows away, unless a later query has already put in its own."""
        while self._used:
            (slot, _), rows = self._used.pop()
            if getattr(slot, "rows", None) is rows:
                del slot.rows
