"""The participant for distributed tables forwards each call to replication groups.

A shard is one group. All copies of a reference table are one shard, which is written everywhere and read anywhere.
Groups are locked in the order of their names. Only a group that has written rows, or locked some on request, takes part
in two-phase commit. A single statement for a single group needs one round trip.

`transactions/commit_driver.py` handles the commit, and `queries/remote_rows.py` handles queries.
"""

from __future__ import annotations

from collections.abc import Collection, Hashable, Iterator, Mapping, Sequence, Set
from contextlib import closing, contextmanager
from dataclasses import astuple, replace
from typing import TYPE_CHECKING, Any

from ...adapter import duck
from ...adapter.composed_sql import ComposedSql, at_position, in_statement
from ...adapter.input_stream import registered_stream
from ...adapter.returning import ReturnedArrow, run_returning
from ...catalog.capture import lowered
from ...errors import invariant
from ...executor import statement_state
from ...executor.remote.group_sessions import GroupSessions
from ...gateway.connections.row_transfer import BATCH_ROWS, create_table_like
from ...gateway.connections.transport import decoding_list, encoding_list
from ...gateway.participants.interface import (
    ROW,
    SHARD,
    BatchPart,
    Loader,
    Mark,
    RowLock,
    Scan,
    Scans,
    ValueWait,
    Write,
    decoded,
    encoded,
)
from ...gateway.participants.markers import NUMBERED
from ...gateway.participants.placed_rows import placement_sql
from ...gateway.participants.time_literals import with_time_literals
from ...gateway.results.lossless import lossless
from ...gateway.results.query_start import ArrowToEncode, WantsArrow, exact_arrow
from ...gateway.results.result import Result
from ...gateway.schema.user_types import inline_user_types
from ...gateway.shards.aggregate_states import has_states
from ...gateway.shards.names import user_table
from ...gateway.shards.stub_tables import rowid_view, stub_name
from ...monitoring.recorder import CHANGE, work
from ...node_requests import MISSING_REFERENCE, Call, Execute, Hint, LockReferenced, StageBatch
from ...parser.parameters import parameters_in
from ...planner.rowids import group_and_rowid
from ...tasks import complete
from ...transactions.locks import Mode
from ...types import Column, Parameters, Row, quote_identifier
from ...wal.rows import INPUT_ROWS, ROWS_NAME
from . import serial_keys
from .connections import loads
from .names.named_tables import called_macro, calls_sequence
from .queries import remote_rows
from .transactions.consistent_snapshots import enlist

if TYPE_CHECKING:
    import pyarrow as pa

    from ...catalog.objects import Table
    from ...executor.context import Context
    from ...gateway.connections.locked_rows import Key, LockedRows
    from ...parser.statement import Statement
    from ...transactions.key_locks import ValueLock
    from ...transactions.lock_manager import WaitPolicy


class RemoteParticipant:
    """This participant locks, writes and scans distributed tables for one session, by requests to groups."""

    def __init__(self, context: Context) -> None:
        self._context = context
        self._placement: tuple[Table, str] | None = None
        self._targets: Sequence[LockedRows] = ()
        self._are_locked = True
        """The targets are locked lazily, because a group that receives the user's SQL takes its own locks."""

    @property
    def _sessions(self) -> GroupSessions:
        """Return the sessions that this client's session has in the replication groups."""
        return self._context.nodes.in_groups()

    @contextmanager
    def serving(self, context: Context) -> Iterator[None]:
        """Run the queries that the block's writes need as a part of the statement that has this context."""
        outer, self._context = self._context, context
        try:
            yield
        finally:
            self._context = outer

    # Locks

    @contextmanager
    def writing(self, targets: Sequence[LockedRows]) -> Iterator[None]:
        """Record the rows that the enclosed statement may write, to be locked when that is first needed."""
        outer = self._targets, self._are_locked
        self._targets, self._are_locked = targets, False
        try:
            yield
        finally:
            self._targets, self._are_locked = outer

    def _lock_targets(self) -> None:
        """Lock the rows that the statement may write in their groups, once. Batch loads lock later."""
        if not self._are_locked:
            self._are_locked = True
            for rows in sorted(self._targets, key=lambda target: target.table.key):
                for group, keys in () if rows.is_batch or rows.is_narrowed else _keys_by_group(rows):
                    self._call(group, "lock", rows.table, keys, False, "wait")

    def _lock_for_streams(self, table: Table) -> None:
        """Lock the table in each group in a fixed order, since streaming a batch would lock them in any order."""
        for group in sorted(table.groups):
            if not self._sessions.open_group(group).is_legacy and self._call(group, "takes_batches", table):
                self._call(group, "lock_table", table, int(Mode.INTENTION_EXCLUSIVE), "wait")
            else:
                self._call(group, "lock", table, None, False, "wait")

    def lock(self, rows: LockedRows, *, shared: bool = False, wait: WaitPolicy = "wait") -> bool:
        """Lock rows in their groups, which then join the commit. Return False if a lock was skipped."""
        for group, keys in _keys_by_group(rows):
            if not self._call(group, "lock", rows.table, keys, shared, wait):
                return False
            self._sessions.changed.add(group)
        return True

    def lock_rows(self, table: Table, keys: Sequence[tuple[str, ...]], rows: Collection[RowLock]) -> None:
        """Lock single rows in their groups, in name order. A node of an earlier release locks their shard keys."""
        for group, placement in sorted(zip(table.groups, table.placements, strict=True)):
            if not (own := [row[1:] for row in rows if row.placement == placement]):
                continue
            self._enlist(group)
            if self._sessions.open_group(group).has_row_locks:
                self._call(group, "lock_rows", table, keys, own)
            else:
                self._call(group, "lock", table, list({key for key, _, _ in own}), False, "wait")

    def unlock(self, rows: LockedRows, *, shared: bool = False) -> None:
        """Release in the groups the row locks that one call of `lock` has taken."""
        for group, keys in _keys_by_group(rows):
            self._call(group, "unlock", rows.table, keys, shared)

    def lock_table(self, table: Table, mode: Mode, wait: WaitPolicy) -> None:
        """Lock a whole table in each of its groups, in name order, and make them join the commit."""
        for group in sorted(table.groups):
            self._call(group, "lock_table", table, int(mode), wait)
            self._sessions.changed.add(group)

    def lock_values(
        self, table: Table, shards: Collection[int], lock: ValueLock, wait: ValueWait = "wait"
    ) -> bool:
        """Lock a constraint's values in the groups of `shards`. Return False if a lock was skipped."""
        values = None if lock.values is None else list(lock.values)
        sent = lock.purpose.value, lowered(lock.table), lock.name, values
        groups = sorted(table.groups[shard] for shard in shards)
        return all(self._call(group, "lock_values", table, sent, wait) for group in groups)

    def lock_referenced(self, table: Table, references: Mapping[int, bytes]) -> bool | None:
        """Lock parent values in the groups of a table's shards, in name order, and return whether they all exist."""
        sessions, groups = self._sessions, {table.groups[shard]: data for shard, data in references.items()}
        if not all(sessions.open_group(group).has_batch_requests for group in groups):
            return None
        for group in sorted(groups):
            self._enlist(group)
            if complete(sessions.submit(group, LockReferenced(groups[group]))).tag == MISSING_REFERENCE:
                return False
        return True

    # Writes

    def can_evaluate(self, sql: str) -> bool:
        """Return whether groups can run the SQL: it uses no user macro, sequence or internal row numbers."""
        if NUMBERED in sql:
            return False  # A group would mistake it for SQL generated by the coordinator.
        return called_macro(self._context, sql) is None and not calls_sequence(sql)

    def execute(
        self, table: Table, shards: Sequence[int], sql: str, parameters: Parameters, *, returning: bool
    ) -> Sequence[Result]:
        """Run the user's DML in the groups of those `shards` that it can affect, and return a result for each.

        All groups use one value for `now()`. An autocommit statement for a single group may commit there at once.
        """
        connections, text = self._context.connections, ComposedSql(((sql, 0),))
        is_narrowed = any(target.is_narrowed for target in self._targets)
        if is_narrowed:
            places = {place for target in self._targets for place, _ in target.places}
            shards = [shard for shard in shards if table.placements[shard] in places] or shards[:1]
        is_single_group = len(shards) == 1 and len(_groups_of_shard(table, 0)) == 1
        if not is_single_group:
            text = with_time_literals(connections.gateway, sql)
        transactions = connections.transactions
        is_only_write = (
            is_single_group
            and len(self._targets) < 2
            and not self._sessions.begun
            and transactions.keys.work is None
        )
        is_alone = is_single_group and [len(target.shards) for target in self._targets] == [1]
        self._are_locked, results = True, []
        for shard in sorted(shards, key=table.groups.__getitem__):
            with (
                at_position(None) if is_narrowed else in_statement(text),
                work(CHANGE, table.placements[shard]) as done,
            ):
                for group in _groups_of_shard(table, shard):
                    if not (
                        is_only_write and transactions.open().implicit
                    ):  # Otherwise the group commits at once.
                        self._enlist(group)
                    request = self._request(text.sql, parameters, is_locked=is_narrowed)
                    result = self._run(group, request, returning=returning, is_alone=is_alone)
                done.rows = result.rowcount
            results.append(result)
        return results

    def execute_referencing(
        self, table: Table, shard: int, request: Execute, *, returning: bool
    ) -> Result | None:
        """Commit the user's DML in one group, which checks its references. Return None if it has had no effect."""
        if self._sessions.begun:
            return None
        group = table.groups[shard]
        request = replace(request, sql=inline_user_types(self._context.gateway, request.sql))
        with work(CHANGE, table.placements[shard]) as done:
            result = self._run(group, request, returning=returning, is_alone=True)
            done.rows = result.rowcount
        return None if result.tag == MISSING_REFERENCE else result

    def draw(self, generated: tuple[str, str], count: int) -> Sequence[str | None]:
        """Return so many durable values of a call of `nextval`, as text."""
        return serial_keys.draw(self._context, generated, count)

    def write_batch(
        self, write: Write, parts: Mapping[int, BatchPart], keys: Set[Hashable] | None
    ) -> int | None:
        """Run a change batch in all groups at once, and return its row count, or None without an effect."""
        from .transactions.parallel_batches import write_in_parallel  # Imported lazily: it needs Arrow.

        execute = self._write_request(write, 0, has_rows=True)
        by_group = {write.table.groups[shard]: part for shard, part in parts.items()}
        invariant(len(by_group) == len(parts), "a group is one shard of a distributed table")
        request = StageBatch(execute.sql, execute.parameters, execute.checked)
        return write_in_parallel(self._context, write.table, request, by_group, keys)

    def write_returning(self, write: Write, shard: int, rows: pa.RecordBatch) -> Result:
        """Send rows to a group, run a write with RETURNING on them there, and return its result."""
        self._enlist(group := write.table.groups[shard])
        loads.send_ahead(self._sessions, [group], [rows])
        with at_position(None):
            return self._run(group, self._write_request(write, shard, has_rows=True), returning=True)

    def write_executions(self, write: Write, shard: int, rows: pa.RecordBatch) -> Sequence[int] | None:
        """Run a write as a change batch in a group, and return the count of each of the executions that have run."""
        group, sessions = write.table.groups[shard], self._sessions
        if not sessions.open_group(group).has_batch_requests:
            return None
        self._enlist(group)
        loads.send_ahead(sessions, [group], [rows])
        request = self._write_request(write, shard, has_rows=True)
        request.hints |= Hint.OPTIONAL_ROWS | Hint.EXECUTIONS
        with at_position(None), closing(complete(sessions.submit(group, request))) as result:
            counts = [count for (count,) in result.fetchall()]
        if any(counts):
            sessions.note_write(group)
        return counts

    def write(self, write: Write, shard: int, query: str | None) -> Result:
        """Send a query's rows to the groups that store a shard, and run a write on them there.

        If `query` is None, the write gets no input rows. The result is that of the first group.
        """
        self._lock_targets()
        groups = _groups_of_shard(write.table, shard)
        for group in groups:
            self._enlist(group)
        if query is not None:
            rows = f"SELECT {encoding_list(write.columns)} FROM ({query})"
            batches = duck.arrow_stream(self._context.connections.gateway, rows, None, BATCH_ROWS)
            loads.send_ahead(self._sessions, groups, batches)
        request = self._write_request(write, shard, has_rows=query is not None)
        with at_position(None):
            results = [self._run(group, request, returning=bool(write.returning)) for group in groups]
        return results[0]

    def prepare_load(self, table: Table) -> None:
        """Take a load's locks and enlist its groups, before its query occupies the gateway connection."""
        self._lock_targets()
        for group in self._loaded_groups(table):
            self._enlist(group)
            self._sessions.open(group)  # Passing on the settings may need the gateway connection.

    @contextmanager
    def loader(self, write: Write, chunk_bytes: int) -> Iterator[Loader]:
        """Yield a function that streams Arrow batches into a shard's groups and returns the row count."""
        del chunk_bytes  # Rows are sent as they come.
        if not write.is_serial and any(target.is_batch for target in self._targets):
            self._lock_for_streams(write.table)
        elif self._context.connections.is_subscriber:  # It calls `load` from several threads.
            for group in write.table.groups:
                self._enlist(group)

        def load(shard: int, _: pa.Schema, batches: Iterator[pa.RecordBatch]) -> int:
            groups = _groups_of_shard(write.table, shard)
            for group in groups:
                self._enlist(group)
            request = self._write_request(write, shard, has_rows=True)
            with at_position(None):
                count = loads.load(self._sessions, groups, request, batches)
            for group in groups if count else ():
                self._sessions.note_write(group)
            return count

        yield load

    def placement(self, table: Table) -> str:
        """Return the SQL of the extra column by which a load assigns rows to a group's own shards."""
        if not table.shard_key:
            return placement_sql(table)
        # Caching is safe, because a group ignores an outdated placement.
        if self._placement is None or self._placement[0] is not table:
            self._placement = table, str(self._call(self._loaded_groups(table)[0], "placement", table))
        return self._placement[1]

    def _loaded_groups(self, table: Table) -> Sequence[str]:
        """Return the table's groups that the statement's write targets touch, or all if they touch none."""
        locked = [group for rows in self._targets for group, _ in _keys_by_group(rows)]
        return [group for group in locked if group in table.groups] or table.groups

    def _write_request(self, write: Write, shard: int, *, has_rows: bool) -> Execute:
        """Build the request that runs a write in a group, on the rows sent to it or on an empty input."""
        rows = f"(SELECT {decoding_list(write.columns, {})} FROM {quote_identifier(INPUT_ROWS)})"
        sql = f"{write.sql(shard, rows if has_rows else write.no_rows)}\n{write.returning}"
        # From this text the group could only lock the whole table.
        is_locked = bool(write.table.shard_key) and any(target.keys is not None for target in self._targets)
        request = self._request(sql, parameters_in(sql, write.parameters), is_locked=is_locked)
        request.checked = write.checked
        return request

    def _request(self, sql: str, parameters: Parameters, *, is_locked: bool) -> Execute:
        """Wrap SQL as a request to a group, with user types inlined and a hint if its rows are locked."""
        hints = Hint.ROWS_LOCKED if is_locked else Hint.NONE
        return Execute(inline_user_types(self._context.gateway, sql), parameters, hints)

    def _run(self, group: str, request: Execute, *, returning: bool, is_alone: bool = False) -> Result:
        """Run DML in a group and return its row count and RETURNING rows, in a local shard's format.

        A group that has changed rows is recorded as a writer. `is_alone` says that it returns all of the rows.
        """
        sessions, connections = self._sessions, self._context.connections
        wants = connections.wants_exact if returning else None
        arrow = lossless if wants is lossless else wants and exact_arrow
        if is_alone and isinstance(wants, ArrowToEncode):
            request.hints |= Hint.TAKES_VALUES
        with closing(complete(sessions.submit(group, request, arrow=arrow))) as result:
            if wants is None or not result.comes_as_arrow:
                rows = result.fetchall() if returning and result.columns else []
            elif wants is lossless:  # Its casts must come before Arrow, so the group has made them.
                rows = ReturnedArrow(result.fetch_arrow_table()).rows(
                    has_mark=result.columns[-1].type == "UBIGINT"
                )
            else:
                columns = [Column(f"c{at}", column.type) for at, column in enumerate(result.columns)]
                table = result.fetch_arrow_table().rename_columns([column.name for column in columns])
                casts = ", ".join(
                    column.name if has_states([column]) else f"CAST({column.name} AS {column.type})"
                    for column in columns
                )
                with registered_stream(connections.gateway, ROWS_NAME, table.schema, table.to_batches()):
                    _, rows = run_returning(
                        connections.gateway, f"SELECT {casts} FROM {ROWS_NAME}", None, wants
                    )
        count = len(rows) if returning else result.rowcount
        if count:
            sessions.note_write(group)
        return Result(result.columns, result.tag, rows=rows, rowcount=count)

    def with_rowid(self, table: Table, shard: int) -> str:
        """Return the SQL relation by which a group reads its part of a table with a `rowid` column."""
        del shard
        return f"{NUMBERED}({user_table(table)})"

    # Reads

    def numbered(self, table: Table, shards: Sequence[int]) -> str:
        """Return a query of all rows of a table, led by their shard, their number in it and `rowid`."""
        del shards  # The planner prunes the others by the same conditions.
        group, row = group_and_rowid(len(table.placements))
        columns = ", ".join(quote_identifier(column.name) for column in table.columns)
        numbers = f"CAST({group} AS INTEGER) AS {SHARD}, {row} AS {ROW}, rowid"
        return f"SELECT {numbers}, {columns} FROM {rowid_view(table)}"

    @contextmanager
    def reading(self, query: ComposedSql, parameters: Parameters, names: str) -> Iterator[ComposedSql]:
        """Lock the write targets, run a distributed query, and yield local SQL that reads its rows once."""
        del names
        self._lock_targets()
        with at_position(None), remote_rows.fetched(self._context, query.sql, parameters) as rows:
            yield ComposedSql(((rows, None),))

    def query(self, sql: str, parameters: Parameters, wants: WantsArrow | None) -> Result | None:
        """Run a query on the groups' primaries, or return None if it reads no distributed table."""
        context = self._context
        return (
            remote_rows.run_nested_query(context, sql, parameters, wants)
            if remote_rows.is_remote(context, sql)
            else None
        )

    @contextmanager
    def fetching(
        self, statement: Statement, parameters: Parameters, target: Table | None
    ) -> Iterator[tuple[Statement, Parameters]]:
        """Fetch any remote rows that DML reads, and yield the statement and parameters that use the copies."""
        if not remote_rows.needs_remote_rows(self._context, statement, target):
            yield statement, parameters
            return
        self._lock_targets()
        with remote_rows.localized(self._context, statement, parameters, target) as text:
            yield statement.with_text(text), parameters_in(text, parameters)

    def turn(self, table: Table) -> int:
        """Return the next value of the counter that spreads loads without a shard key by round robin."""
        del table
        return self._context.gateway.round_robin.next_load()

    def written(self, table: Table) -> Sequence[int]:
        """Return the shards of a table in whose groups the transaction has written or locked rows."""
        return [
            shard for shard in range(len(table.placements)) if table.groups[shard] in self._sessions.changed
        ]

    def marks(self, table: Table, shards: Collection[int]) -> Mapping[int, Mark]:
        """Return a marker per shard of how far the transaction's inserts have come, or () if it is unwritten."""
        written = self.written(table)
        return {
            shard: self._call(table.groups[shard], "mark", table) if shard in written else ()
            for shard in shards
        }

    def scan(
        self, table: Table, scans: Scans, parameters: Parameters = None, *, flushes: bool = True
    ) -> list[Row]:
        """Lock the write targets, run each shard's scan in its group, and return all rows as one list."""
        del flushes
        self._lock_targets()
        return [
            row
            for shard, scan in scans.items()
            for row in self._call(table.groups[shard], "scan", table, astuple(scan), parameters)
        ]

    def stream(self, table: Table, shard: int, scan: Scan) -> Iterator[pa.RecordBatch]:
        """Lock the write targets, run one shard's scan in its group, and yield the rows as Arrow batches."""
        self._lock_targets()
        self._enlist(table.groups[shard])
        request = Call(encoded("stream", table.key, astuple(scan)))
        with closing(
            complete(self._sessions.submit(table.groups[shard], request, arrow=exact_arrow))
        ) as result:
            yield from result.batches() if result.columns else ()

    def gather(
        self, table: Table, scans: Scans, connection: duck.Connection, name: str, *, copies: bool
    ) -> str:
        """Copy the rows of the groups' scans into a temporary table on `connection`, and return its name."""
        del copies
        create_table_like(
            connection, name, f"SELECT {next(iter(scans.values())).select} FROM {stub_name(table)}"
        )
        for shard, scan in scans.items():
            for batch in self.stream(table, shard, scan):
                with registered_stream(connection, ROWS_NAME, batch.schema, [batch]):
                    duck.execute(connection, f"INSERT INTO {name} FROM {ROWS_NAME}")
        return name

    def _call(self, group: str, call: str, table: Table, *arguments: object) -> Any:
        """Send a named call about a table, such as a lock or scan, to a group in the transaction; return its answer.

        `gateway/participants/requests.py` serves the call.
        """
        self._enlist(group)
        answer = complete(self._sessions.value(group, Call(encoded(call, table.key, *arguments))))
        return decoded(answer)[0]

    def _enlist(self, group: str) -> None:
        """Enlist a group in the current transaction, if any. CREATE TABLE AS has none, and needs none."""
        transaction = self._context.connections.transactions.current
        if transaction is not None:
            enlist(self._context, self._sessions, transaction, group)


def attach(context: Context) -> RemoteParticipant:
    """Return the object through which a session locks, writes and scans distributed tables, creating it if needed."""
    if not isinstance(remote := context.connections.remote, RemoteParticipant):
        remote = context.connections.remote = RemoteParticipant(context.with_call(statement_state.Call()))
    return remote


def _groups_of_shard(table: Table, shard: int) -> Sequence[str]:
    """Return the groups that store a shard."""
    return table.groups if table.is_reference else [table.groups[shard]]


def _keys_by_group(rows: LockedRows) -> list[tuple[str, list[Key] | None]]:
    """Return the keys to lock per group, in locking order.

    None stands for all rows. New rows of a table without a shard key need no lock.
    """
    table, found = rows.table, dict[str, "list[Key] | None"]()
    for place in {place for place, _ in rows.places}:
        keys = (
            None if rows.keys is None else [key for at, key in rows.keys if at == place and table.shard_key]
        )
        found |= dict.fromkeys(_groups_of_shard(table, table.placements.index(place)), keys)
    return sorted(found.items())
