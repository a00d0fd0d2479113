"""Lets a load into a sorted table end as one run for each period on each shard, also where it is replayed.

The WAL has a load's rows in chunks, each with the same INSERT. Replayed one by one, they would become as many runs,
which compaction would have to merge. The periods (`periods.py`) depend on all rows, so the primary, too, logs the
chunks before it inserts them. In the statement, a comment after ORDER BY has the position of the column with the time.
"""

from __future__ import annotations

from collections.abc import Callable, Iterable, Iterator, Sequence
from itertools import chain, compress
from typing import TYPE_CHECKING, NamedTuple

from ..adapter import duck
from ..adapter.input_stream import registered_stream
from ..adapter.settings import Settings, overridden
from ..lazy import regex
from ..parser.sort_keys import order_by
from ..wal.rows import ROWS_NAME, deserialize_batches, schema_of
from . import periods
from .change_batches import marked_table
from .keyed_writes import KeyedWrites
from .operations import Operation

if TYPE_CHECKING:
    import pyarrow as pa

Chunks = Callable[[], Iterable[Operation]]
"""Each call of this reads all chunks of a load."""

_SPILLING_SORT_BYTES = 256 << 20
_QUOTED = r'"(?>[^"]|"")*+"'
_SORTED_LOAD = regex(
    rf'(?s)(?P<head>INSERT INTO (?P<table>(?:[^"(]|{_QUOTED})*+)\((?:[^")]|{_QUOTED})*+\) SELECT \* FROM {ROWS_NAME})'
    r" (?P<order>ORDER BY (?:/\*time (?P<time>\d+)\*/ )?.* NULLS (?:FIRST|LAST))"
)


class SortedLoad(NamedTuple):
    """A `SortedLoad` is what the chunks of a load have in common. `head` is its statement up to `order`."""

    head: str
    table: str
    order: str
    time_position: int | None
    settings: Settings
    schema: pa.Schema


def can_sort_at_once(limit_bytes: int, shards: int) -> bool:
    """Return whether a `memory_limit` suffices for the sorts of so many shards to spill at the same time."""
    return limit_bytes >= _SPILLING_SORT_BYTES * shards


def load_order(terms: Sequence[tuple[str, str]], time_position: int | None) -> str:
    """Return the ORDER BY clause of a load, given what `sort_terms` and `time_position` say of its columns."""
    comment = "" if time_position is None else f"/*time {time_position}*/ "
    return order_by(terms).replace("ORDER BY ", f"ORDER BY {comment}", 1)


def parse_load(sql: str, settings: Settings, schema: pa.Schema) -> SortedLoad | None:
    """Return the sorted load that a statement is, or None for any other statement."""
    if (parts := _SORTED_LOAD.fullmatch(sql)) is None:
        return None
    position = None if parts["time"] is None else int(parts["time"])
    return SortedLoad(parts["head"], parts["table"], parts["order"], position, settings, schema)


def load_of(operation: Operation) -> SortedLoad | None:
    """Return the sorted load of which an operation is a chunk, or None for any other operation."""
    sql, rows = operation.sql, operation.rows
    if rows is None or rows.format != "arrow" or operation.parameters or marked_table(sql):
        return None
    return parse_load(sql, operation.settings, schema_of(rows))


def apply_load(keyed: KeyedWrites, load: SortedLoad, chunks: Sequence[Operation]) -> None:
    """Replay one or more chunks of a load. Raises errors.Error."""
    keyed.note(chunks[0])
    with overridden(keyed.connection, load.settings, ()):
        insert_load(keyed.connection, load, lambda: chunks)


def insert_load(connection: duck.Connection, load: SortedLoad, chunks: Chunks) -> int:
    """Insert the rows of some chunks by one statement for each period, and return their count. Raises errors.Error."""
    if load.time_position is None or not (chosen := _periods(connection, load, load.time_position, chunks)):
        return _insert(connection, load, "true", chunks())
    hour, spans = periods.hour_sql(load.time_position), _spans(connection, load, load.time_position, chunks)
    return sum(
        _insert(
            connection,
            load,
            period.condition(hour),
            compress(chunks(), [period.overlaps(*span) for span in spans]),
        )
        for period in chosen
    )


def _insert(
    connection: duck.Connection, load: SortedLoad, condition: str, chunks: Iterable[Operation]
) -> int:
    """Insert those rows of some chunks that meet a condition as one run, and return their count."""
    with registered_stream(connection, ROWS_NAME, load.schema, _batches(chunks)):
        return int(duck.rows(connection, f"{load.head} WHERE {condition} {load.order}")[0][0])


def _periods(
    connection: duck.Connection, load: SortedLoad, position: int, chunks: Chunks
) -> list[periods.Period]:
    """Return the periods of a load, or nothing if it is small, or too small a part of its table for them to last."""
    with registered_stream(connection, ROWS_NAME, _only(load.schema, position), _batches(chunks(), position)):
        chosen = periods.choose_periods(connection, ROWS_NAME, periods.hour_sql(0))
    if len(chosen) == 1:
        return []
    ((stored,),) = duck.rows(connection, f"SELECT system.main.count(*) FROM {load.table}")
    return chosen if stored <= sum(period.rows for period in chosen) else []


def _spans(
    connection: duck.Connection, load: SortedLoad, position: int, chunks: Chunks
) -> list[tuple[int, int]]:
    """Return the first and last hour of each chunk. If rows arrive in order, a period need not read the others."""
    hour, schema, spans = periods.hour_sql(0), _only(load.schema, position), []
    for chunk in chunks():
        with registered_stream(connection, ROWS_NAME, schema, _batches([chunk], position)):
            query = f"SELECT system.main.min({hour}), system.main.max({hour}) FROM {ROWS_NAME}"
            ((first, last),) = duck.rows(connection, query)
        spans.append((first, last))
    return spans


def _only(schema: pa.Schema, position: int) -> pa.Schema:
    """Return the schema of one column."""
    import pyarrow as pa

    return pa.schema([schema.field(position)])


def _batches(chunks: Iterable[Operation], only: int | None = None) -> Iterator[pa.RecordBatch]:
    """Decompress the rows of some chunks as they are read, or `only` the column at one position."""
    return chain.from_iterable(deserialize_batches(chunk.rows.data, only) for chunk in chunks if chunk.rows)
