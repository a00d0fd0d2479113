"""Rows into tables over groups, in bulk: one pass over a query's rows, dealt to the groups as Arrow.

To each group leads a bounded queue, and a thread that sends on what comes there. The group keeps it aside, on its disk,
until all rows have been read; then it inserts them by one statement.
Promises: memory is bounded by the queues. Nothing is inserted before all rows were read; the first error of whoever
reads or sends stops all.
Leaves to others: the query (`inserting.py`), the transaction (`connections/sessions.py`, `transactions/committing.py`).
"""

from __future__ import annotations

import contextvars
import itertools
from collections.abc import Callable, Generator, Iterable, Iterator, Sequence
from contextlib import closing, suppress
from functools import partial
from typing import TYPE_CHECKING

from ....catalog.model import GroupedTable
from ....errors import Error, QueryCanceledError
from ....gateway.connections.transport import arrived, leaving
from ....lazy import dataclass
from ....results.opening import exactly
from ....sharding import SpreadStrategy
from ....sql.parameters import parameters_in
from ....storage import duck, interruption
from ....storage.rows import HANDED_IN, parts, without_views
from ....threads import start_thread
from ....types import Column, Parameters, quote_identifier
from ...changing.job import SHARD, no_shard
from ...changing.staged import must_be_staged
from ...context import Context
from ...reading.channel import Channel
from ..connections.answers import arrow_wanted
from ..connections.at_once import at_once
from ..connections.sessions import GroupSessions

if TYPE_CHECKING:
    import threading

    import pyarrow as pa

    from ....gateway.gateway import Gateway
    from ....results.result import Result
    from ...changing.scatter import Piece, ShardNumbers

_BATCH_ROWS = 32_768
_QUEUED_BATCHES = 4
_MANY_ROWS = 10_000
"""From here on all groups insert at once. Fewer rows are inserted by one group after the other, always in the same
order, so that statements that lock the same rows wait for each other in turn."""


@dataclass(frozen=True, slots=True)
class GroupLoad:
    """Rows for a table. query: gives exactly `columns`, of their types. is_here: whether the session's own connection
    must run it, since it reads what only that has.

    verb, alias, tail: as in INSERT, with `parameters` for both.
    """

    table: GroupedTable
    columns: Sequence[Column]
    query: str
    parameters: Parameters
    is_here: bool
    verb: str = "INSERT INTO"
    alias: str = ""
    tail: str = ""

    @property
    def key_columns(self) -> tuple[str, ...]:
        """The columns of the rows that tell the group."""
        return self.table.table.shard_key

    @property
    def is_broadcast(self) -> bool:
        """Whether every group gets every row."""
        return self.table.table.is_reference

    @property
    def target(self) -> str:
        """The table's name in a group."""
        return ".".join(map(quote_identifier, (self.table.table.schema, self.table.table.name)))

    @property
    def insert(self) -> str:
        """What each group runs for its rows."""
        return self.insert_of(quote_identifier(HANDED_IN))

    def insert_of(self, source: str) -> str:
        """The same for the rows of another relation."""
        names = ", ".join(quote_identifier(column.name) for column in self.columns)
        rows = f"SELECT {arrived(self.columns, {})} FROM {source}"
        return f"{self.verb} {self.target}{self.alias} ({names}) {rows} {self.tail}".rstrip()

    @property
    def numbered_query(self) -> str:
        """The rows as they travel, each with the number of its part of the table if a key has one."""
        strategy, number = self.table.table.strategy, ""
        if not (isinstance(strategy, SpreadStrategy) or self.is_broadcast):
            keys = [quote_identifier(name) for name in self.table.table.shard_key]
            number = f", CAST({strategy.shard_sql(keys) if keys else 0} AS USMALLINT) AS {SHARD}"
        return f"SELECT {leaving(self.columns)}{number} FROM ({self.query}\n)"


class Turns:
    """Which group of a table gets the next rows that have no shard key. Of one database."""

    def __init__(self, _gateway: Gateway) -> None:
        self._turns = itertools.count()

    def next(self, count: int) -> int:
        """The place of one of so many groups."""
        return next(self._turns) % count


def load(
    context: Context, sessions: GroupSessions, job: GroupLoad, begin: Callable[[str], None]
) -> Sequence[Result]:
    """What the groups return that got rows. begin: called before one inserts. Raises errors.Error."""
    sending = _Sending(context, sessions)
    try:
        with closing(_batches(context, job)) as batches:
            for group, piece in _pieces(context, job, batches):
                sending.put(group, piece)
        sending.finish()
    except BaseException as error:
        sending.give_up()
        raise sending.failure or error from None
    groups = sorted(sending.lanes)
    for group in groups:
        begin(group)

    def insert(group: str) -> Result:
        given = parameters_in(job.tail, job.parameters)
        return sessions.execute(group, job.insert, given, arrow=arrow_wanted(context))

    return [*map(insert, groups)] if sending.count < _MANY_ROWS else at_once(insert, groups)


def _batches(context: Context, job: GroupLoad) -> Generator[pa.RecordBatch]:
    """The rows with their numbers."""
    query = job.numbered_query
    parameters = parameters_in(query, job.parameters)
    if job.is_here:
        yield from duck.arrow_stream(context.connections.gateway, query, parameters, _BATCH_ROWS)
        return
    result = context.run_for(exactly, query, parameters)
    with closing(result):
        if context.group_sessions is not None and context.group_sessions.begun:
            result.move(context.gateway.scratch.path)  # The groups that give the rows are to take them.
        yield from result.batches(_BATCH_ROWS)


def _pieces(
    context: Context, job: GroupLoad, batches: Iterable[pa.RecordBatch]
) -> Iterator[tuple[str, Piece]]:
    """The rows by group."""
    import numpy as np

    from ...changing.scatter import Piece, deal, scatter

    cut = partial(_cut_by_duckdb, context)
    groups = list(dict.fromkeys(job.table.groups))
    places = np.array([groups.index(group) for group in job.table.groups])
    is_spread = isinstance(job.table.table.strategy, SpreadStrategy)
    turn = context.gateway.shared(Turns).next(len(groups)) if is_spread else 0
    for batch in batches:
        if not batch.num_rows:
            continue
        pieces: Iterable[tuple[int, Piece]]
        if job.is_broadcast:
            pieces = [(place, Piece(batch)) for place in range(len(groups))]
        elif is_spread:
            pieces = deal(batch, turn, len(groups))
            turn += batch.num_rows
        else:
            numbers = batch.column(batch.num_columns - 1)
            rows = batch.select(range(batch.num_columns - 1))
            if numbers.null_count:
                raise _no_shard(job, rows, numbers)
            found = places[numbers.to_numpy()]
            pieces = (
                cut(rows, found) if must_be_staged(job.table.table) else scatter(rows, found, len(groups))
            )
        yield from ((groups[place], piece) for place, piece in pieces)


def _cut_by_duckdb(
    context: Context, rows: pa.RecordBatch, places: ShardNumbers
) -> Iterator[tuple[int, Piece]]:
    """As `scatter`, for types whose values Arrow cannot gather."""
    import numpy as np

    from ...changing.scatter import Piece

    numbered = rows.append_column(SHARD, places.astype("int64"))
    with context.connections.reader(None) as connection:
        duck.register(connection, "duckraft_batch", numbered)
        for place in map(int, np.unique(places)):
            query = f"SELECT * EXCLUDE ({SHARD}) FROM duckraft_batch WHERE {SHARD} = {place}"
            for batch in duck.arrow_stream(connection, query, None, rows.num_rows):
                yield place, Piece(batch)


def _no_shard(job: GroupLoad, rows: pa.RecordBatch, numbers: pa.Array) -> Error:
    """The error that names the first row that no part takes."""
    import pyarrow.compute as compute

    at, table = compute.index(numbers.is_null(), True).as_py(), job.table.table
    return no_shard(table, [rows.column(name)[at].as_py() for name in job.key_columns])


class _Sending:
    """Rows on their way to groups. count: how many. failure: why no more are sent."""

    def __init__(self, context: Context, sessions: GroupSessions) -> None:
        self.lanes: dict[str, Channel[Piece]] = {}
        self.count = 0
        self.failure: BaseException | None = None
        self._sessions = sessions
        self._threads: list[threading.Thread] = []
        self._on_interrupt = context.connections.on_interrupt
        self._on_interrupt.add(self.stop)

    def put(self, group: str, piece: Piece) -> None:
        """Hand over some rows; waits while the group is behind. Raises what stopped the sending."""
        lane = self.lanes.get(group)
        if lane is None:
            self._sessions.open(group).hand_in(None)  # None may be left of a statement that failed.
            lane = self.lanes[group] = Channel(_QUEUED_BATCHES, 1)
            run = contextvars.copy_context().run
            self._threads.append(start_thread(run, self._send, group, lane, name=f"duckraft-load-{group}"))
        self.count += piece.batch.num_rows if piece.rows is None else len(piece.rows)
        if not lane.put(piece):
            interruption.check()
            raise self.failure or QueryCanceledError("the statement was canceled")

    def finish(self) -> None:
        """That was all: return when the groups have it. Raises what stopped the sending."""
        for lane in self.lanes.values():
            lane.done()
        self._join()
        if self.failure is not None:
            raise self.failure

    def give_up(self) -> None:
        """Nothing is to be inserted: the groups forget what they have got. Never raises."""
        self.stop()
        self._join()
        for group in self.lanes:
            with suppress(Error):
                self._sessions.open(group).hand_in(None)

    def stop(self) -> None:
        """No more rows are sent. Any thread may call it."""
        for lane in list(self.lanes.values()):
            lane.close()

    def _join(self) -> None:
        for thread in self._threads:
            thread.join()
        self._on_interrupt.discard(self.stop)

    def _send(self, group: str, lane: Channel[Piece]) -> None:
        try:
            session = self._sessions.open(group)
            for piece in lane:
                for part in parts(without_views(piece.gathered())):
                    session.hand_in(part)
        except BaseException as error:  # Raised again by the thread that runs the statement.
            self.failure = self.failure or error.with_traceback(None)
            self.stop()
