"""A bulk load distributes a query's rows in one pass, as Arrow, to one writer per shard.

A reader runs the query and partitions each batch (`scatter.py`). A bounded queue feeds each shard's writer thread,
which inserts through the table's participant. A small load needs no threads.

The queues bound memory use. The first error in the reader or any writer stops them all and is raised. The writers work
in the caller's transactions (`gateway/connections`), which decide whether anything is committed. `insert.py`,
`copy_from.py` and `ddl/tables.py` build the query.
"""

from __future__ import annotations

import contextvars
import queue
import threading
from collections.abc import Generator, Iterable, Iterator, Sequence
from contextlib import closing, nullcontext
from dataclasses import replace
from itertools import chain
from typing import TYPE_CHECKING

from .. import interruption
from ..adapter import duck
from ..adapter.input_stream import registered_stream
from ..adapter.insertion_order import unordered
from ..errors import NoShardError
from ..executor.queries.memory import limit_bytes
from ..gateway.connections import SessionConnections
from ..gateway.participants.interface import Loader, Participant
from ..gateway.participants.placed_rows import UNPLACED, are_placed
from ..monitoring.recorder import CHANGE, Work, work
from ..parser.parameters import parameters_in
from ..sharding import SpreadStrategy
from ..threads import start_thread
from ..wal.rows import CHUNK_BYTES, INPUT_ROWS, ROWS_NAME, coalesced
from .duplicate_keys import count_duplicates
from .job import SHARD, Load, LoadResult, no_shard_error
from .scatter import Piece, scatter, scatter_round_robin
from .staged_load import load_staged, must_be_staged

if TYPE_CHECKING:
    import pyarrow as pa

    from ..gateway.participants.batches import LocalBatch
    from .scatter import ShardNumbers

BATCH_ROWS = 122_880
"""This fills whole row groups. Smaller batches cost more per row, and larger ones only cost memory."""

BATCH_BYTES = 32 << 20
"""Batches of wide rows are coalesced only up to this size."""

_ORDERED_BATCH_BYTES = 1 << 30
"""This limit applies instead if the first row of a key must win, which holds only within a batch."""

READ_ROWS = 20_480
"""This many rows are fetched from DuckDB at a time.

For each large batch the kernel must zero new pages, which is slower than coalescing small ones. A batch can also hold
only 2 GB of strings per column.
"""

QUEUED_BATCHES = 4
_SMALL_ROWS, _SMALL_BYTES = 32_768, 4 << 20
"""A load of up to this size is written without threads."""
type _ShardBatch = tuple[int, pa.RecordBatch]
_POLL_S = 0.05
_MIN_BYTES = 1 << 18
"""The size limit of a batch or chunk never falls below this, however low memory is."""


def load(
    connections: SessionConnections, participant: Participant, job: Load, batch: LocalBatch | None = None
) -> LoadResult:
    """Insert a query's rows into their shards, and return the row count and any RETURNING rows.

    `batch`, if given, locks their keys in a table that is not distributed. Raises errors.Error.
    """
    if job.returning or must_be_staged(job.table):
        return load_staged(connections, participant, job, batch)
    batch_bytes, chunk_bytes = _sizes(limit_bytes(connections), len(job.table.placements))
    # The first row of a key wins only within a batch, so the group has to join such rows into batches itself.
    placement = None if job.keeps_first else participant.placement(job.table)
    participant.prepare_load(job.table)
    with closing(_batches_with_shards(connections, job, placement, batch_bytes)) as numbered:
        pieces = _split_by_shard(job, numbered if batch is None else map(batch.note, numbered), placement)
        # An upsert is one statement for each shard, and has all its rows in memory in any case.
        first, is_all = (
            (list(pieces), True) if batch is not None and job.keeps_first else _read_first_batches(pieces)
        )
        is_check_deferred = batch is not None and batch.lock_first(has_all_rows=is_all)
        is_serial = is_all and sum(rows.num_rows for _, rows in first) <= _SMALL_ROWS
        write = replace(job.write, is_checked_later=is_check_deferred, is_serial=is_serial)
        with participant.loader(write, chunk_bytes) as loader:
            lanes = _write(connections, job, loader, chain(first, pieces), is_serial=is_serial)
    if batch is not None and is_check_deferred:
        batch.check({shard: lane.count for shard, lane in lanes.items()})
    duplicates = sum(lane.lost(connections.gateway) for lane in lanes.values())
    return LoadResult(sum(lane.count for lane in lanes.values()), [], (), duplicates)


def _read_first_batches(pieces: Iterator[_ShardBatch]) -> tuple[list[_ShardBatch], bool]:
    """Read (shard, rows) batches up to the size limit of a small load. Return them, and whether that was all."""
    first, count, size_bytes = [], 0, 0
    for shard, rows in pieces:
        first.append((shard, rows))
        count, size_bytes = count + rows.num_rows, size_bytes + rows.nbytes
        if count > _SMALL_ROWS or size_bytes > _SMALL_BYTES:
            return first, False
    return first, True


def _write(
    connections: SessionConnections,
    job: Load,
    loader: Loader,
    pieces: Iterator[_ShardBatch],
    *,
    is_serial: bool,
) -> dict[int, _Lane]:
    """Insert Arrow batches into their shards, serially or in a thread per shard. Return the writers by shard."""
    failed, shards = threading.Event(), job.in_lock_order(range(len(job.table.placements)))
    lanes = {shard: _Lane(shard, loader, job, failed) for shard in shards}
    # Where no other session writes, the groups need not be locked in order, and can work at the same time.
    is_unordered = job.table.is_distributed and connections.is_subscriber
    if is_serial and not is_unordered:
        listed = list(pieces)
        for shard, lane in lanes.items():
            if own := [rows for number, rows in listed if number == shard]:
                lane.write_all(own)
        return lanes
    # The query has been planned by now, so a LIMIT in it takes the rows that come first.
    with nullcontext() if job.keeps_first else unordered(connections.instance):
        _feed(
            pieces, lanes, failed, ends_in_turn=job.is_batch and job.table.is_distributed and not is_unordered
        )
    _raise_writer_error(lanes.values())
    return lanes


def _sizes(limit: int | None, lanes: int) -> tuple[int, int]:
    """Return the byte limits of a load's Arrow batches and of each shard's WAL chunks, given `memory_limit`.

    DuckDB counts neither. The batches in flight take about a quarter of `limit`, and so do the chunks of all shards.
    """
    if limit is None:
        return BATCH_BYTES, CHUNK_BYTES
    quarter = limit // 4
    return (
        min(BATCH_BYTES, max(_MIN_BYTES, quarter // (2 * QUEUED_BATCHES))),
        min(CHUNK_BYTES, max(_MIN_BYTES, quarter // lanes)),
    )


def _feed(
    batches: Iterator[_ShardBatch],
    lanes: dict[int, _Lane],
    failed: threading.Event,
    *,
    ends_in_turn: bool,
) -> None:
    """Queue every batch for its shard's writer thread (its lane), and wait until all have finished.

    `ends_in_turn` finishes the lanes in lock order, because a group locks a batch's keys when its rows end.
    """
    try:
        for shard, piece in batches:
            lanes[shard].put(piece)
            if failed.is_set():
                break
    except BaseException:
        failed.set()
        raise
    finally:
        # End all lanes before joining any: a writer compresses most of its last rows only when its input ends.
        for lane in lanes.values():
            lane.end()
            if ends_in_turn:
                lane.join()
        for lane in lanes.values():
            lane.join()


def _split_by_shard(
    job: Load, numbered: Iterable[pa.RecordBatch], placement: str | None
) -> Iterator[_ShardBatch]:
    """Split Arrow batches by their shard number column, or round robin, and yield (shard, rows) in order.

    With `placement`, the rows are also split by their shard inside a replication group, which then need not copy them
    again. Raises NoShardError.
    """
    strategy, offset = job.table.strategy, job.row_offset
    for batch in numbered:
        rows = batch.select(range(batch.num_columns - 1))
        if isinstance(strategy, SpreadStrategy):
            yield from _gathered(scatter_round_robin(rows, offset, strategy.shard_count))
            offset += rows.num_rows
            continue
        if batch.column(-1).null_count:
            raise _no_shard(job, rows, batch.column(-1))
        numbers, parts = _last_column(batch), 1
        if placement is not None and job.table.shard_key:
            inner = _last_column(rows)
            parts = int(inner.max()) + 1
            numbers = numbers.astype("uint32") * parts + inner
        for number, piece in _gathered(scatter(rows, numbers, strategy.shard_count * parts)):
            yield number // parts, piece


def _last_column(batch: pa.RecordBatch) -> ShardNumbers:
    """Return a batch's last column, which has shard numbers, as a NumPy array without copying it."""
    import numpy as np

    numbers = batch.column(-1)
    # Avoid `to_numpy`, which imports pandas.
    return np.frombuffer(numbers.buffers()[1], np.uint16)[numbers.offset :][: len(numbers)]


def _gathered(pieces: list[tuple[int, Piece]]) -> list[tuple[int, pa.RecordBatch]]:
    """Copy each shard's rows into an Arrow batch of their own, and return (shard, batch) pairs.

    All are copied before waiting for a lane. Once the rows leave the CPU caches, it takes a third longer.
    """
    return [(shard, piece.gathered()) for shard, piece in pieces]


def _batches_with_shards(
    connections: SessionConnections, job: Load, placement: str | None, batch_bytes: int
) -> Generator[pa.RecordBatch]:
    """Yield a load's rows as Arrow batches of up to about `BATCH_ROWS`, with the shard number as the last column.

    They come from running its query or, if that would change nothing, straight from the caller. None is empty.
    """
    from ..gateway.participants.key_hashes import hash_strategy_of  # Imported lazily: it needs NumPy.

    uploaded = connections.uploaded_rows
    if (
        uploaded is not None
        and uploaded.is_from_coordinator
        and INPUT_ROWS in job.query
        and are_placed(uploaded.schema, job.table, job.columns)
    ):
        for batch in uploaded.take():
            interruption.check()
            if batch.num_rows:
                yield (
                    _with_shard_numbers(job, batch.drop_columns(UNPLACED))
                    if UNPLACED in batch.schema.names
                    else batch
                )
        return
    max_bytes = _ORDERED_BATCH_BYTES if job.keeps_first else batch_bytes
    if hash_strategy_of(job.table) is None:
        sql = job.numbered_query(placement)
    else:
        sql = job.query if placement is None else f"SELECT *, {placement} FROM ({job.query}\n)"
    # The query of a batch casts all its columns, so none of them is an aggregate state.
    is_plain = job.is_batch and all(column.type != "INTERVAL" for column in job.table.columns)
    parameters = parameters_in(sql, job.parameters)
    batches = duck.arrow_stream(
        connections.gateway, sql, parameters, min(READ_ROWS, BATCH_ROWS), plain_texts=True, is_plain=is_plain
    )
    with connections.snapshots.consistent_snapshot() if job.reads_tables else nullcontext(), closing(batches):
        for batch in coalesced(batches, BATCH_ROWS, max_bytes):
            yield _with_shard_numbers(job, batch)


def _with_shard_numbers(job: Load, batch: pa.RecordBatch) -> pa.RecordBatch:
    """Return an Arrow batch with a column of shard numbers hashed from its keys, unless its query added one."""
    from ..gateway.participants.key_hashes import hashed_shards  # Imported lazily: it needs NumPy.

    numbers = hashed_shards(job.table, batch)
    return batch if numbers is None else batch.append_column(SHARD, numbers)


def _no_shard(job: Load, rows: pa.RecordBatch, numbers: pa.Array) -> NoShardError:
    """Return the error that names the first row without a shard."""
    import pyarrow.compute as compute

    at = compute.index(numbers.is_null(), True).as_py()
    key = [rows.column(rows.schema.get_field_index(name))[at].as_py() for name in job.table.shard_key]
    return no_shard_error(job.table, key)


def _raise_writer_error(lanes: Iterable[_Lane]) -> None:
    """Raise the first writer's error, if any has failed."""
    errors: list[BaseException] = []
    for lane in lanes:
        if lane.error is not None:
            errors.append(lane.error)
            lane.error = None
    try:
        if errors:
            raise errors[0]
    finally:
        # The traceback references the lanes, and that reference cycle would keep connections open.
        errors.clear()


class _AbandonedError(Exception):
    """The reader or another lane has failed, so the rows that have arrived are not to be written."""


class _Lane:
    """A `_Lane` is the queue and writer thread of one shard. The thread starts with the first batch."""

    def __init__(self, shard: int, loader: Loader, job: Load, failed: threading.Event) -> None:
        self.count = 0
        self._input_count = 0
        self.error: BaseException | None = None
        self._shard = shard
        self._loader = loader
        self._job = job
        self._queue: queue.Queue[pa.RecordBatch | None] = queue.Queue(QUEUED_BATCHES)
        self._failed = failed
        self._keys: list[pa.RecordBatch] = []
        """These are the key columns of the lane's rows, if duplicates must be counted."""
        self._thread: threading.Thread | None = None

    def put(self, piece: pa.RecordBatch) -> None:
        """Queue rows for the shard's writer thread, starting it if needed. Wait for room unless the load has failed."""
        if self._thread is None:
            run = contextvars.copy_context().run
            self._thread = start_thread(
                run, self._write, piece.schema, name=f"duckraft-load-{self._shard}", daemon=None
            )
        while not self._failed.is_set():
            try:
                self._queue.put(piece, timeout=_POLL_S)
                return
            except queue.Full:
                continue

    def end(self) -> None:
        """Signal the end of the input to the writer."""
        while self._thread is not None and self._thread.is_alive():
            try:
                self._queue.put(None, timeout=_POLL_S)
                return
            except queue.Full:
                continue

    def join(self) -> None:
        """Wait until the shard's writer thread has finished, if it was started."""
        if self._thread is not None:
            self._thread.join()

    def lost(self, connection: duck.Connection) -> int:
        """Return how many rows were skipped because an earlier row had the same key."""
        duplicates = self._input_count - self.count if self._job.unique else 0
        if not (duplicates and self._job.has_condition):
            return duplicates
        with registered_stream(connection, ROWS_NAME, self._keys[0].schema, self._keys):
            return count_duplicates(connection, ROWS_NAME, self._job.unique)

    def write_all(self, pieces: Sequence[pa.RecordBatch]) -> None:
        """Insert all of this shard's Arrow batches in the calling thread, bypassing the queue. Raises errors.Error."""
        with work(CHANGE, self._job.table.placements[self._shard]) as done:
            done.rows = sum(piece.num_rows for piece in pieces)
            self._load(pieces[0].schema, iter(pieces), done)

    def _load(self, schema: pa.Schema, batches: Iterator[pa.RecordBatch], done: Work) -> None:
        """Insert batches into the lane's shard, and record how many rows were given and how many written."""
        if self._job.has_condition:
            batches = _collecting_keys(batches, self._job.unique, self._keys)
        self.count = self._loader(self._shard, schema, batches)
        self._input_count, done.rows = done.rows, self.count

    def _write(self, schema: pa.Schema) -> None:
        """Insert the queued batches in the writer thread. On an error, store it and stop the whole load."""
        try:
            with work(CHANGE, self._job.table.placements[self._shard]) as done:
                self._load(schema, _queued_batches(self._queue, self._failed, done), done)
        except _AbandonedError as error:
            error.__traceback__ = error.__context__ = None
        except BaseException as error:  # Raised again by `load`, in the thread that waits for this one.
            # Drop the traceback, whose frames reference the rows. DuckDB holds those as long as any reference exists.
            error.__context__ = None
            self.error = error.with_traceback(None)
            self._failed.set()


def _collecting_keys(
    batches: Iterator[pa.RecordBatch], columns: Sequence[str], collected: list[pa.RecordBatch]
) -> Iterator[pa.RecordBatch]:
    """Yield the batches, and append their `columns` to `collected`."""
    for batch in batches:
        collected.append(batch.select(list(columns)))
        yield batch


def _queued_batches(
    batches: queue.Queue[pa.RecordBatch | None], failed: threading.Event, done: Work
) -> Iterator[pa.RecordBatch]:
    """Yield the batches from a shard's queue until its end, and record their rows and the waiting time in `done`.

    Raises _AbandonedError if the load fails. DuckDB holds this generator, so it must reference no connection. Such a
    cycle would never be freed.
    """
    while True:
        try:
            with done.waiting():
                batch = batches.get(timeout=_POLL_S)
        except queue.Empty:
            if not failed.is_set():
                continue
        if failed.is_set():
            raise _AbandonedError
        if batch is None:
            return
        done.rows += batch.num_rows
        yield batch
