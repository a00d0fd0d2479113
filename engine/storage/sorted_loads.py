"""Lets a load into a sorted table end as one run on each shard, also where it is replayed.

A load is one INSERT for each shard, but the WAL has its rows in chunks, each with the same statement. Replayed one by
one, they would become as many runs, which compaction would have to merge.
"""

from __future__ import annotations

from collections.abc import Iterator
from itertools import chain
from typing import TYPE_CHECKING, NamedTuple

from ..adapter import duck
from ..adapter.input_stream import registered_stream
from ..adapter.settings import Settings, overridden
from ..lazy import regex
from ..wal.rows import ROWS_NAME, deserialize_batches, schema_of
from .change_batches import marked_table
from .keyed_writes import KeyedWrites
from .operations import Operation

if TYPE_CHECKING:
    import pyarrow as pa

_SPILLING_SORT_BYTES = 256 << 20
_SORTED_LOAD = regex(rf"(?s)INSERT INTO .*\) SELECT \* FROM {ROWS_NAME} ORDER BY .* NULLS (?:FIRST|LAST)")


class SortedLoad(NamedTuple):
    """A `SortedLoad` is what the chunks of a load have in common."""

    sql: str
    settings: Settings
    schema: pa.Schema


def can_sort_at_once(limit_bytes: int, shards: int) -> bool:
    """Return whether a `memory_limit` suffices for the sorts of so many shards to spill at the same time."""
    return limit_bytes >= _SPILLING_SORT_BYTES * shards


def load_of(operation: Operation) -> SortedLoad | None:
    """Return the sorted load of which an operation is a chunk, or None for any other operation."""
    sql, rows = operation.sql, operation.rows
    if rows is None or rows.format != "arrow" or operation.parameters or marked_table(sql):
        return None
    return SortedLoad(sql, operation.settings, schema_of(rows)) if _SORTED_LOAD.fullmatch(sql) else None


def apply_load(keyed: KeyedWrites, load: SortedLoad, chunks: Iterator[Operation]) -> None:
    """Insert one or more chunks by one statement, which decompresses them as it reads. Raises errors.Error."""
    keyed.note(first := next(chunks))
    streams = (deserialize_batches(chunk.rows.data) for chunk in chain([first], chunks) if chunk.rows)
    with (
        overridden(keyed.connection, load.settings, ()),
        registered_stream(keyed.connection, ROWS_NAME, load.schema, chain.from_iterable(streams)),
    ):
        duck.rows(keyed.connection, load.sql)
