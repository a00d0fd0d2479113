"""Exchanges shuffle and broadcast a query's rows into temporary relations in the groups that read them.

The source groups partition and buffer the rows (`shuffle_source.py`), and each destination fetches its part. Only rows
of local tables pass through this process. Rows move one batch at a time, no faster than a group can store them, and
`drop` removes them all. `planner/distributed` decides which rows move where.
"""

from __future__ import annotations

import hashlib
from collections.abc import Iterator, Sequence
from contextlib import contextmanager
from itertools import chain
from typing import TYPE_CHECKING

from .... import interruption
from ....adapter import duck
from ....dml.staged_load import are_arrow_safe
from ....executor.queries.scan_counts import FragmentRun, counted_run
from ....executor.remote.fragment_schemas import FragmentSchema, describe_fragment
from ....gateway.connections.transport import are_changed_by_arrow
from ....gateway.participants.markers import NUMBERED
from ....gateway.shards.aggregate_states import has_states
from ....gateway.shards.names import user_table
from ....gateway.shards.stub_tables import ROWID, rowid_view
from ....monitoring.recorder import work
from ....node_requests import Execute, Hint, LastScans
from ....parser.parameters import parameters_in
from ....planner.plan import ExchangeKind
from ....planner.rowids import rowid_across_groups
from ....tasks import complete
from ....types import Column, Parameters, quote_identifier
from ....wal.rows import INPUT_ROWS, empty_batch, slice_batch, without_views
from ..connections.fan_out import run_in_parallel

if TYPE_CHECKING:
    import pyarrow as pa

    from ....catalog.objects import Table
    from ....executor.context import Context
    from ....executor.remote.group_sessions import GroupSessions
    from ....gateway.services.groups import Offer
    from ....planner.plan import Fragment, PlannedExchange
    from .group_plans import GroupPlan

_BATCH_ROWS = 32_768
_DESTINATION = '"destination of the row"'


class GroupExchanges:
    """This class runs the exchanges of one query. `is_lent` means that `sessions` are rolled back when it ends."""

    def __init__(
        self,
        context: Context,
        sessions: GroupSessions,
        planned: GroupPlan,
        parameters: Parameters,
        *,
        is_lent: bool,
    ) -> None:
        self._hints = Hint.MOVED_ROWS if is_lent else Hint.NONE
        self.ticket = context.nodes.in_groups().ticket
        self._context = context
        self._sessions = sessions
        self._planned = planned
        self._parameters = parameters
        self._schemas = planned.forms
        self._tables: dict[str, str] = {}
        """This maps the name of each exchange to its temporary table in the destination groups."""
        self._to_drop: list[tuple[str, str]] = []

    def text(self, fragment: Fragment, shard: int) -> str:
        """Return the SQL that a group runs for a plan fragment, whose inputs `bring` must have delivered."""
        is_narrowed = self._planned.plan.is_bound and bool(self._group(fragment, shard))

        def name_of(table: Table) -> str:
            if table.columns[-1] is ROWID:
                return _numbered(table, fragment.place(shard))
            return _projection(fragment, table) if is_narrowed else _name(table)

        return fragment.sql(name_of, lambda move: self._tables[move.name], shard)

    def bring(self, fragment: Fragment) -> None:
        """Run the exchanges that deliver a fragment's inputs to its groups. Raises errors.Error."""
        for move in fragment.moves():
            if move.name not in self._tables:
                self.bring(move.source)
                interruption.check()
                self._move(move, {shard: self._group(fragment, shard) for shard in move.destinations})

    @contextmanager
    def profiled(self, group: str, hints: Hint, run: FragmentRun | None) -> Iterator[Hint]:
        """Yield request flags that profile a fragment for EXPLAIN ANALYZE, and then fetch its scan statistics.

        If `run` is None or the plan is not bound, `hints` are yielded unchanged and nothing is fetched.
        """
        if run is None or not self._planned.plan.is_bound:
            yield hints
            return
        yield hints | Hint.PROFILED
        run.receive(
            text for (text,) in complete(self._sessions.reader(group).submit(group, LastScans())).fetchall()
        )

    def _group(self, fragment: Fragment, shard: int) -> str:
        """Return the group that runs a fragment for one shard, or "" for the local database."""
        return self._planned.group_of(fragment.place(shard))

    def _move(self, move: PlannedExchange, readers: dict[int, str]) -> None:
        """Shuffle, broadcast or materialize a fragment's rows into a temporary table in each destination group.

        `readers` maps the destination shards to their groups.
        """
        form = self._schema_of(move.source)
        columns = form.columns
        # Equal exchanges get the same name, so that the groups can reuse cached plans.
        digest = hashlib.blake2b(repr(columns).encode(), digest_size=8).hexdigest()
        table = self._tables[move.name] = f"temp.{quote_identifier(f'{move.name} {digest}')}"
        self._to_drop += [(group, table) for group in readers.values()]
        sources = {self._group(move.source, shard): shard for shard in move.source.shards}
        create = f"CREATE OR REPLACE TEMP TABLE {table} AS"
        # A group keeps the rows as Arrow if the statement would only copy them (`fragments.receive_rows`).
        has_destination = move.number_sql is not None and ("" in sources or not are_arrow_safe(columns))
        needs_table = (
            has_destination
            or are_changed_by_arrow(columns)
            or has_states(columns)
            or self._planned.plan.needs_statistics
        )
        listed = form.arrived if needs_table else "*"
        create_sql = f"{create} SELECT {listed} FROM {quote_identifier(INPUT_ROWS)}"
        if move.kind is ExchangeKind.MATERIALIZE:
            run_in_parallel(
                lambda group: self._materialize(move, create, group, sources[group]), list(sources)
            )
        elif "" in sources:
            self._send(move, create_sql, readers)
        else:
            self._move_between_groups(move, columns, create_sql, readers, sources)

    def _hints_of(self, move: PlannedExchange) -> Hint:
        """Return the hints for the statement that stores an exchange's rows, marking a broadcast as such."""
        return self._hints | Hint.BROADCAST if move.kind.copies else self._hints

    def _materialize(self, move: PlannedExchange, create: str, group: str, shard: int) -> None:
        """Store a fragment's rows in a temporary table of the group that computes them, moving nothing."""
        sql = f"{create} {self.text(move.source, shard)}"
        with self.profiled(group, self._hints, counted_run()) as hints, work(move.source.name, shard) as done:
            made = self._sessions.reader(group).execute(group, sql, hints=hints)
            done.rows, done.bytes = max(0, made.rowcount), 0
            made.close()

    def drop(self) -> None:
        """Drop the temporary tables in the groups. Never raises."""
        while self._to_drop:
            group, table = self._to_drop.pop()
            self._sessions.reader(group).drop(group, table)

    def _schema_of(self, fragment: Fragment) -> FragmentSchema:
        """Return a fragment's columns and transfer format, describing it locally on first use."""
        if fragment.name not in self._schemas:
            with self._context.connections.reader(None) as connection:
                self._schemas[fragment.name] = describe_fragment(
                    fragment, connection, stand_in(fragment), self._parameters, is_remote=True
                )
        return self._schemas[fragment.name]

    def _move_between_groups(
        self,
        move: PlannedExchange,
        columns: Sequence[Column],
        create_sql: str,
        readers: dict[int, str],
        sources: dict[str, int],
    ) -> None:
        """Move rows between groups. `create_sql` is the SQL that stores them; `sources` maps groups to shards."""
        is_partitioned = move.number_sql is not None and are_arrow_safe(columns)
        # Rows that Arrow cannot partition are broadcast, and DuckDB filters them.
        is_filtered = move.number_sql is not None and not is_partitioned

        copies = 1 if is_partitioned else len(readers)

        def offer(group: str) -> Offer:
            sql = self._outgoing_sql(move, sources[group])
            with (
                self.profiled(group, self._planned.hints, counted_run()) as hints,
                work(move.source.name, sources[group]) as done,
            ):
                session = self._sessions.exchange_session(group)
                made = session.offer(
                    Execute(sql, parameters_in(sql, self._parameters), hints, ticket=self.ticket),
                    is_partitioned=is_partitioned,
                )
                done.rows, done.bytes = made.rows, made.bytes * copies
            return made

        offers = run_in_parallel(offer, list(sources))

        def take(shard: int) -> None:
            where = f" WHERE {_DESTINATION} = {shard}" if is_filtered else ""
            self._sessions.exchange_session(readers[shard]).take(
                Execute(create_sql + where, hints=self._hints_of(move)),
                offers,
                shard if is_partitioned else 0,
            )

        run_in_parallel(take, list(readers))

    def _send(self, move: PlannedExchange, create_sql: str, readers: dict[int, str]) -> None:
        """Run a fragment on non-distributed tables here, and send its rows to temporary tables in the groups."""
        sessions = {shard: self._sessions.exchange_session(group) for shard, group in readers.items()}
        for session in sessions.values():
            session.upload_rows(None)
        # The query runs once, since it might give other rows the next time. Each group picks its own.
        with work(move.source.name, move.source.shards[0]) as done:
            done.bytes = 0
            for batch in self._batches(self._outgoing_sql(move, move.source.shards[0])):
                done.rows += batch.num_rows
                done.bytes += batch.nbytes * len(sessions)
                for part in slice_batch(without_views(batch)):
                    for session in sessions.values():
                        session.upload_rows(part)
        for shard, group in readers.items():
            where = "" if move.number_sql is None else f" WHERE {_DESTINATION} = {shard}"
            self._sessions.reader(group).execute(
                group, create_sql + where, hints=self._hints_of(move)
            ).close()

    def _batches(self, sql: str) -> Iterator[pa.RecordBatch]:
        """Return a query's batches after an empty one, so that the table is created even without rows."""
        connection, parameters = self._context.connections.gateway, parameters_in(sql, self._parameters)
        none = empty_batch(duck.arrow_schema(connection, sql, parameters))
        return chain([none], duck.arrow_stream(connection, sql, parameters, _BATCH_ROWS))

    def _outgoing_sql(self, move: PlannedExchange, shard: int) -> str:
        """Return the query for the rows in transfer format. For a shuffle, the last column is the destination."""
        number = "" if move.number_sql is None else f", {move.number_sql} AS {_DESTINATION}"
        return f"SELECT {self._schema_of(move.source).leaving}{number} FROM ({self.text(move.source, shard)})"


def stand_in(fragment: Fragment) -> str:
    """Return a query that the coordinator can bind to find the columns of a plan fragment.

    It also gives the fragment's rows if they are stored on the coordinator.
    """
    return fragment.row_type or fragment.sql(_name, lambda move: f"({stand_in(move.source)})")


def _projection(fragment: Fragment, table: Table) -> str:
    """Return a subquery of the columns that a bound fragment mentions.

    A group plans that faster than the whole table (`fragments.over_shards`).
    """
    text = "".join(piece for piece in fragment.pieces if isinstance(piece, str))
    names = [quote_identifier(column.name) for column in table.columns]
    return f"(SELECT {', '.join(name for name in names if name in text) or 'true'} FROM {_name(table)})"


def _numbered(table: Table, place: int) -> str:
    """Return a subquery for a group's part of a table, with a `rowid` that is unique across groups."""
    count = len(table.placements)
    rowid = rowid_across_groups(table.placements.index(place), count) if count > 1 else "rowid"
    return f"(SELECT * REPLACE ({rowid} AS rowid) FROM {NUMBERED}({user_table(table)}))"


def _name(table: Table) -> str:
    """Return a table's name in SQL, or that of its numbered view if the plan reads its `rowid`."""
    return rowid_view(table) if table.columns[-1] is ROWID else user_table(table)
