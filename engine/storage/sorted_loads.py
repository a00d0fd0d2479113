"""Lets a load into a sorted table end as one run for each period on each shard, also where it is replayed.

The WAL has a load's rows in chunks, each with the same INSERT. Replayed one by one, they would become as many runs,
which compaction would have to merge. The periods (`periods.py`) depend on all rows, so the primary, too, logs the
chunks before it inserts them. In the statement, a comment after ORDER BY has the position of the column with the time.
"""

from __future__ import annotations

from collections import Counter
from collections.abc import Callable, Iterable, Iterator, Sequence
from itertools import chain
from typing import TYPE_CHECKING, NamedTuple

from ..adapter import duck
from ..adapter.input_stream import registered_stream
from ..adapter.settings import Settings, overridden
from ..errors import invariant
from ..lazy import regex
from ..parser.sort_keys import order_by
from ..wal.rows import ROWS_NAME, deserialize_batches, schema_of
from . import periods
from .change_batches import QUOTED_NAME, marked_table
from .keyed_writes import KeyedWrites
from .operations import Operation

if TYPE_CHECKING:
    import pyarrow as pa

Part = Callable[[], Sequence[Operation]]
"""Each call of this reads the same few chunks of a load."""

_SPILLING_SORT_BYTES = 256 << 20
_SORTED_LOAD = regex(
    rf'(?s)(?P<head>INSERT INTO (?P<table>(?>[^"(]|{QUOTED_NAME})*+)'
    rf'\((?>[^")]|{QUOTED_NAME})*+\) SELECT \* FROM {ROWS_NAME})'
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


def may_have_periods(sql: str) -> bool:
    """Return whether a statement is a sorted load with a time in its sort key."""
    return (parsed := _SORTED_LOAD.fullmatch(sql)) is not None and parsed["time"] is not None


def load_of(operation: Operation) -> SortedLoad | None:
    """Return the sorted load of which an operation is a chunk, or None for any other operation."""
    sql, rows = operation.sql, operation.rows
    if rows is None or rows.format != "arrow" or operation.parameters or marked_table(sql):
        return None
    if (parsed := _SORTED_LOAD.fullmatch(sql)) is None:
        return None
    head, table, order, time = parsed.group("head", "table", "order", "time")
    return SortedLoad(head, table, order, int(time) if time else None, operation.settings, schema_of(rows))


def apply_load(keyed: KeyedWrites, load: SortedLoad, chunks: Sequence[Operation]) -> None:
    """Replay one or more chunks of a load. Raises errors.Error."""
    keyed.note(chunks[0])
    with overridden(keyed.connection, load.settings, ()):
        insert_load(keyed.connection, load, [[chunk].copy for chunk in chunks])


def insert_load(connection: duck.Connection, load: SortedLoad, parts: Sequence[Part]) -> int:
    """Insert the rows of a load by one statement for each period, and return their count. Raises errors.Error."""
    if (position := load.time_position) is None:
        return _insert(connection, load, "true", parts)
    counts, spans = Counter[int](), dict[Part, tuple[int, int]]()
    for part in parts:
        if own := _rows_by_hour(connection, load, position, part):
            counts.update(own)
            spans[part] = min(own), max(own)
    chosen, hour, inserted = periods.choose_periods(counts), periods.hour_sql(position), 0
    # In a much larger table, the periods would be small runs, which compaction has to merge.
    if len(chosen) == 1 or _stored_rows(connection, load) > counts.total():
        return _insert(connection, load, "true", parts)
    for period in chosen:
        # If rows arrive in the order of their times, each part is thus read only once more.
        overlapping = [part for part, span in spans.items() if period.overlaps(*span)]
        inserted += _insert(connection, load, period.condition(hour), overlapping)
    invariant(inserted == counts.total(), "each row of a load is in one period")
    return inserted


def _insert(connection: duck.Connection, load: SortedLoad, condition: str, parts: Iterable[Part]) -> int:
    """Insert those rows of some parts that meet a condition as one run, and return their count."""
    with registered_stream(connection, ROWS_NAME, load.schema, _batches(parts)):
        return int(duck.rows(connection, f"{load.head} WHERE {condition} {load.order}")[0][0])


def _stored_rows(connection: duck.Connection, load: SortedLoad) -> int:
    """Return how many rows the table of a load has on this shard."""
    return int(duck.rows(connection, f"SELECT system.main.count(*) FROM {load.table}")[0][0])


def _rows_by_hour(connection: duck.Connection, load: SortedLoad, position: int, part: Part) -> dict[int, int]:
    """Count a part's rows by their hour. This decompresses only the column with the time."""
    import pyarrow as pa

    schema = pa.schema([load.schema.field(position)])
    with registered_stream(connection, ROWS_NAME, schema, _batches([part], position)):
        return periods.rows_by_hour(connection, ROWS_NAME, periods.hour_sql(0))


def _batches(parts: Iterable[Part], only: int | None = None) -> Iterator[pa.RecordBatch]:
    """Decompress the rows of some parts as they are read, or `only` the column at one position."""
    streams = (chunk.rows.data for part in parts for chunk in part() if chunk.rows)
    return chain.from_iterable(deserialize_batches(stream, only) for stream in streams)
