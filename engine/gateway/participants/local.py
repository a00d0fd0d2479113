"""The local participant serves the shard files of this process.

A write runs on the transaction's writer for its shard, which records it for the WAL so that replay produces the same
rows. Only a writer sees its own changes, so a scan queries each written shard through its writer, and all other shards
in one query. A scan takes no locks, and restarts a writer only if another transaction may have written the scanned
table on its shard.
"""

from __future__ import annotations

from collections.abc import Callable, Collection, Iterator, Mapping, Sequence
from contextlib import contextmanager
from dataclasses import replace
from functools import partial
from typing import TYPE_CHECKING, cast

from ...adapter import duck
from ...adapter.composed_sql import ComposedSql
from ...adapter.settings import Settings, without_time
from ...monitoring.recorder import CHANGE, work
from ...parser.determinism import mentions_time_zone
from ...parser.equalities import Equalities, equalities
from ...parser.parameters import parameters_in
from ...parser.reader import Reader
from ...planner.rowids import rowid_sql
from ...storage.key_lookups import find_candidates
from ...storage.key_map import KeyMaps
from ...storage.mapped_keys import hides_rowid
from ...storage.operations import Operation
from ...storage.sorted_loads import can_sort_at_once
from ...transactions import key_locks
from ...transactions.lock_resources import rows_of
from ...transactions.locks import Mode
from ...types import Parameters, Row, quote_identifier
from ...wal.rows import ROWS_NAME, Rows, arrow_rows, bound, compact
from ..connections.row_counts import committed_row_counts
from ..connections.row_transfer import BATCH_ROWS, create_table_like, describe_query, transfer_rows
from ..results.result import Result
from ..shards.definitions import indexes_of, row_counts, unique_keys
from ..shards.names import shard_table
from .affected_rows import only_inserts
from .capture import ShardCapture, cached_capture
from .interface import ROW, SHARD, Loader, Mark, RowLock, Scan, Scans, ValueWait, Write, combined
from .logged_inserts import LoggedInsert
from .logged_rows import logged_rows
from .row_changes import BEFORE_NEW_ROWS
from .row_locks import lock_rows
from .shard_statements import ShardStatement
from .time_literals import with_time_literals

if TYPE_CHECKING:
    import pyarrow as pa

    from ...catalog.objects import Table
    from ...transactions.lock_manager import WaitPolicy
    from ...transactions.writer import ShardWriter
    from ..connections import SessionConnections
    from ..connections.locked_rows import LockedRows
    from ..gateway import Gateway

_SORT_SHARE = 16


class LocalParticipant:
    """A `LocalParticipant` locks, writes and scans this process's shard files for one session.

    `altering` has the writers of uncommitted DDL by placement, which scans use.
    """

    def __init__(
        self,
        gateway: Gateway,
        connections: SessionConnections,
        altering: Mapping[int, ShardWriter] | None = None,
    ) -> None:
        self._gateway = gateway
        self._connections = connections
        self._transactions = connections.transactions
        self._altering = altering
        self._load_settings: Settings | None = None

    @contextmanager
    def writing(self, targets: Sequence[LockedRows]) -> Iterator[None]:
        """Lock a write's target rows before the block. A batch load takes only intention locks on its table."""
        own = self._transactions
        if targets and targets[0].is_batch:
            own.shared.check_accepts_writes(own.open())
            own.snapshots.release_held()
            self.lock_table(targets[0].table, Mode.INTENTION_EXCLUSIVE, "wait")
            own.open().modes.add(targets[0].table.replication)
            own.check_layout()
        else:
            own.lock(targets)
        yield

    def lock(self, rows: LockedRows, *, shared: bool = False, wait: WaitPolicy = "wait") -> bool:
        """Lock rows until the transaction ends, and refresh its snapshots. Return False if one was skipped."""
        own = self._transactions
        own.shared.check_accepts_writes(own.open())
        return own.lock([rows], shared=shared, wait=wait)

    def lock_rows(self, table: Table, keys: Sequence[tuple[str, ...]], rows: Collection[RowLock]) -> None:
        """Lock single rows until the transaction ends, and refresh its snapshots."""
        own = self._transactions
        own.shared.check_accepts_writes(own.open())
        own.snapshots.release_held()
        lock_rows(own, table, keys, rows)

    def unlock(self, rows: LockedRows, *, shared: bool = False) -> None:
        """Release the row locks of one earlier `lock` call, before the transaction ends."""
        own = self._transactions
        for place in rows.locks:
            own.shared.unlock(own.open(), rows.table, *place, shared=shared)

    def lock_table(self, table: Table, mode: Mode, wait: WaitPolicy) -> None:
        """Lock a table on all its shards in this mode until the transaction ends. A standby locks nothing."""
        own = self._transactions
        # On a standby, the lock would block the source's commits, but not its DDL.
        if not own.shared.is_standby():
            for number in table.shard_numbers:
                resource = rows_of(table, number)
                own.shared.locks.acquire(
                    own.open().id, resource, mode, timeout_s=own.lock_timeout_s, wait=wait
                )

    def lock_values(
        self, table: Table, shards: Collection[int], lock: key_locks.ValueLock, wait: ValueWait = "wait"
    ) -> bool:
        """Lock values of a unique or foreign key, or for "pass" only wait for them. Return False if one was skipped."""
        del table, shards  # All local shards share one lock table.
        own = self._transactions
        if wait == "pass":
            key_locks.await_shared(own.shared.locks, own.open().id, lock, own.lock_timeout_s)
            return True
        return key_locks.acquire(
            own.shared.locks, own.shared.snapshots, own.open(), lock, own.lock_timeout_s, wait
        )

    def can_evaluate(self, sql: str) -> bool:
        """Return True for any SQL, since local shards have all of the gateway's functions."""
        del sql
        return True

    def execute(
        self, table: Table, shards: Sequence[int], sql: str, parameters: Parameters, *, returning: bool
    ) -> Sequence[Result]:
        """Run the user's DML on each shard, check per-shard unique keys, and return one result per shard.

        The statement is logged to the WAL, and its changed rows are captured for subscribers and incremental views.
        """
        results, captures, settings = [], [], self._settings(table, sql, parameters)
        with self._transactions.atomic([table.placements[shard] for shard in shards]) as writers:
            text = with_time_literals(next(iter(writers.values())).connection, sql)
            statement = ShardStatement(self._gateway, table, text, parameters)
            operation = Operation(statement.sql, parameters, settings=settings)
            for number, writer in writers.items():
                with work(CHANGE, number) as done:
                    if capture := self._capture(table, writer):
                        capture.changes.note(operation)
                    result = statement.run(self._connections, writer, returning=returning)
                    statement.check(writer, result.rowcount)
                    done.rows = result.rowcount
                if result.rowcount:
                    writer.record(operation)
                if capture and result.rowcount:
                    captures.append(capture)
                elif capture:
                    capture.changes.close()
                results.append(result)
            ShardCapture.finish(captures, self._transactions)
        return results

    def write(self, write: Write, shard: int, query: str | None) -> Result:
        """Run DML on one shard over a gateway query's rows, log it with those rows, and check per-shard unique keys.

        If `query` is None, it runs on no rows, and nothing is logged.
        """
        connections, number = self._connections, write.table.placements[shard]
        with self._transactions.atomic([number]) as writers:
            writer = writers[number]

            statement = self._statement(write, shard, write.no_rows if query is None else ROWS_NAME)
            run = partial(
                statement.run,
                connections,
                writer,
                returning=bool(write.returning),
                suffix=f"\n{write.returning}",
            )
            if query is None:
                return run()
            results, operation = [], self._operation(write, statement)
            types, is_open = [column.type for column in write.columns], connections.snapshots.is_open
            capture = self._capture(write.table, writer)
            for chunk in logged_rows(
                connections.gateway, query, types, is_open=is_open, whole=write.is_whole
            ):
                if capture:
                    capture.changes.note(operation(chunk))
                with bound(writer.connection, chunk):
                    results.append(run())
                writer.record(operation(chunk))
            statement.check(writer, sum(result.rowcount for result in results))
            if capture and results:
                ShardCapture.finish([capture], self._transactions)
            elif capture:
                capture.changes.close()
        return combined("", results)

    def prepare_load(self, table: Table) -> None:
        """Read the settings to log with a load now, before its query occupies the gateway connection."""
        del table
        self._load_settings = self._connections.nondefault_settings()

    @contextmanager
    def loader(self, write: Write, chunk_bytes: int) -> Iterator[Loader]:
        """Yield a function that writes a stream of Arrow batches to one shard, logs them, and returns their count."""
        table, captures = write.table, list[ShardCapture]()
        statements = [self._statement(write, shard) for shard in range(len(table.placements))]
        operations = [self._operation(write, statement) for statement in statements]
        max_bytes = None if write.is_whole else chunk_bytes
        self._transactions.open()  # The writers outlast the block.
        with self._transactions.atomic(table.shard_numbers) as writers:

            def load(shard: int, schema: pa.Schema, batches: Iterator[pa.RecordBatch]) -> int:
                writer, statement = writers[table.placements[shard]], statements[shard]
                if not table.has_bare_shards:
                    batches = self._within_index_budget(table, batches)
                if capture := self._capture(table, writer):
                    captures.append(capture)
                if not only_inserts(sql := statement.sql):
                    chunked = map(operations[shard], _chunked(batches, max_bytes))
                    return self._upsert(writer, statement, capture, chunked)
                if capture:
                    capture.changes.note(Operation(sql))
                insert = LoggedInsert(writer, operations[shard], max_bytes)
                count = insert.run(sql, write.parameters, schema, batches, self._max_run_bytes(table))
                if not write.is_checked_later:
                    statement.check(writer, count)
                return count

            yield load
        ShardCapture.finish(captures, self._transactions)

    def _max_run_bytes(self, table: Table) -> int | None:
        """Return how much a load may sort at a time on a shard, or None unless memory is short."""
        limit_bytes = self._transactions.shared.memory.limit_bytes
        if not table.sort_key or limit_bytes is None or can_sort_at_once(limit_bytes, len(table.placements)):
            return None
        return limit_bytes // (_SORT_SHARE * len(table.placements))

    def _upsert(
        self,
        writer: ShardWriter,
        statement: ShardStatement,
        capture: ShardCapture | None,
        operations: Iterator[Operation],
    ) -> int:
        """Run and log a load's upsert, check per-shard unique keys, and return the row count.

        It goes in chunks, since its rows are read more than once.
        """
        count = 0
        for operation in operations:
            if capture:
                capture.changes.note(operation)
            with bound(writer.connection, cast("Rows", operation.rows)):
                count += statement.run(self._connections, writer, returning=False).rowcount
            writer.record(operation)
        statement.check(writer, count)
        return count

    def _within_index_budget(
        self, table: Table, batches: Iterator[pa.RecordBatch]
    ) -> Iterator[pa.RecordBatch]:
        """Pass a load's batches on, but raise OperationalError (53200) once the table's index must not grow."""
        gateway, loaded = self._gateway, 0

        def indexed_rows() -> int:
            with gateway.internal_connection() as connection:
                is_indexed = unique_keys(connection, table) or indexes_of(connection, table)
                return (
                    sum(row_counts(connection, table)) + loaded * len(table.shard_numbers)
                    if is_indexed
                    else 0
                )

        for batch in batches:
            gateway.transactions.memory.check_load(table.name, indexed_rows)
            loaded += batch.num_rows
            yield batch

    def _capture(self, table: Table, writer: ShardWriter) -> ShardCapture | None:
        """Start capturing a statement's changes on a shard. Return None during DDL, or if the table is not captured."""
        capture = cached_capture(self._gateway, table) if self._altering is None else None
        return None if capture is None else ShardCapture(self._gateway, table, capture, writer)

    def _statement(self, write: Write, shard: int, rows: str = ROWS_NAME) -> ShardStatement:
        """Build the `ShardStatement` that runs a write on a shard, with its input from the relation `rows`."""
        sql = write.sql(shard, rows)
        given = parameters_in(f"{sql}\n{write.returning}", write.parameters)
        return ShardStatement(self._gateway, write.table, ComposedSql(((sql, None),)), given, write.no_rows)

    def _operation(self, write: Write, statement: ShardStatement) -> Callable[[Rows], Operation]:
        """Return a function that makes the statement's WAL operation for one chunk of input rows."""
        sql = statement.sql
        given = parameters_in(sql, write.parameters)
        return partial(Operation, sql, given, settings=self._settings(write.table, sql, given))

    def _settings(self, table: Table, sql: str, parameters: Parameters) -> Settings:
        """Return the settings with which a statement must be replayed."""
        found = self._load_settings
        if found is None:
            found = self._connections.nondefault_settings()
        if found and not mentions_time_zone(sql, (column.type for column in table.columns), parameters):
            return without_time(found)
        return found

    def placement(self, table: Table) -> None:
        """Return None, since a load into local shards needs no extra column with a group's shard numbers."""
        del table

    def with_rowid(self, table: Table, shard: int) -> str:
        """Return the qualified name of the table on a shard, whose own `rowid` numbers its rows."""
        return shard_table(table, shard)

    def numbered(self, table: Table, shards: Sequence[int]) -> str:
        """Return a query for these shards' rows, with their shard, row number and table-wide `rowid` in front."""
        columns = ", ".join(quote_identifier(column.name) for column in table.columns)
        branches = []
        for shard in shards:
            rows, number = self._transactions.numbered(table, shard)
            numbers = f"{shard} AS {SHARD}, {number} AS {ROW}, {rowid_sql(shard, number)} AS rowid"
            branches.append(f"SELECT {numbers}, {columns} FROM {rows}")
        return " UNION ALL ".join(branches)

    @contextmanager
    def reading(self, query: ComposedSql, parameters: Parameters, names: str) -> Iterator[ComposedSql]:
        """Yield the query unchanged, while the gateway has a consistent snapshot with the transaction's writes."""
        del parameters
        self._transactions.overlay_own_writes(names)
        with self._connections.snapshots.consistent_snapshot():
            yield query

    def turn(self, table: Table) -> int:
        """Return the table's committed row count, which serves as its next round-robin position."""
        with self._gateway.internal_connection() as connection:
            return sum(committed_row_counts(self._gateway, connection, table))

    def written(self, table: Table) -> list[int]:
        """Return the shards on which the transaction has written and holds a write lock on this table."""
        transaction = self._transactions.current
        if transaction is None:
            return []
        holds = self._transactions.shared.locks.holds
        return [
            shard
            for shard, number in enumerate(table.placements)
            if (writer := transaction.writers.get(number)) is not None
            and writer.changed
            and (
                holds(transaction.id, rows_of(table, number), Mode.INTENTION_EXCLUSIVE)
                or holds(transaction.id, rows_of(table, number), Mode.EXCLUSIVE)
            )
        ]

    def marks(self, table: Table, shards: Collection[int]) -> Mapping[int, Mark]:
        """Return for each shard the rowid after which the transaction's next inserted rows will begin."""
        written = [shard for shard in self.written(table) if shard in shards and not hides_rowid(table)]
        last: dict[int, int | None] = dict(
            self.scan(table, {shard: Scan(f"{shard}, system.main.max(rowid)", after=()) for shard in written})
        )
        return {shard: (last.get(shard) or BEFORE_NEW_ROWS,) for shard in shards}

    def scan(
        self, table: Table, scans: Scans, parameters: Parameters = None, *, flushes: bool = True
    ) -> list[Row]:
        """Return the rows of per-shard scans, including the transaction's writes, by key indexes if possible."""
        if scans and self._altering is None:
            own, stores = self._transactions, self._transactions.shared.stores
            maps = [stores[table.placements[shard]].key_maps for shard in scans]
            epochs, equal = [key_maps.epoch for key_maps in maps], _common_equalities(scans)
            if found := equal and find_candidates(
                maps, table.key, equal, parameters, own.nondefault_settings, own.snapshot_tick
            ):
                narrowed = {
                    shard: replace(scan, condition=f"{rows.condition()} AND {scan.condition}")
                    for (shard, scan), rows in zip(scans.items(), found, strict=True)
                }
                result = self._scan(table, narrowed, parameters, flushes=flushes)
                if all(map(KeyMaps.is_unchanged, maps, epochs, strict=True)):
                    return result
        return self._scan(table, scans, parameters, flushes=flushes)

    def _scan(self, table: Table, scans: Scans, parameters: Parameters, *, flushes: bool) -> list[Row]:
        """Run per-shard scans without indexes, and return their rows, including the transaction's writes.

        They run on session connections where needed, and the rest in one query.
        """
        own, others = self._assign_connections(table, scans, in_snapshot=True, flushes=flushes)
        found = [row for connection, query in own for row in duck.rows(connection, query, parameters)]
        if others:
            with self._gateway.internal_connection() as connection:
                found += duck.rows(connection, _union(others), parameters)
        return found

    def stream(self, table: Table, shard: int, scan: Scan) -> Iterator[pa.RecordBatch]:
        """Yield the rows of one shard's scan as Arrow batches, including the transaction's writes."""
        own, others = self._assign_connections(table, {shard: scan}, in_snapshot=False)
        with self._gateway.internal_connection() as separate:
            connection, query = own[0] if own else (separate, others[0])
            yield from duck.arrow_stream(connection, query, None, BATCH_ROWS)

    def gather(
        self, table: Table, scans: Scans, connection: duck.Connection, name: str, *, copies: bool
    ) -> str:
        """Return a relation with the rows of these scans for another connection.

        The rows of written shards are copied into the temporary table `name`, and with `copies` all rows are.
        """
        own, others = self._assign_connections(table, scans, in_snapshot=False)
        if not own and not copies:
            return f"({_union(others)})"
        if own and self._altering is not None:  # No other connection knows the new columns.
            columns = describe_query(*own[0])
            listed = ", ".join(f"{column.name} {column.type}" for column in columns)
            duck.execute(connection, f"CREATE TEMP TABLE {name} ({listed})")
        else:
            columns = create_table_like(connection, name, own[0][1] if own else others[0])
        transfer_rows(connection, name, own, columns)
        if others and copies:
            duck.execute(connection, f"INSERT INTO {name} {_union(others)}")
            return name
        return f"({_union([f'FROM {name}', *others])})"

    def _assign_connections(
        self, table: Table, scans: Scans, *, in_snapshot: bool, flushes: bool = True
    ) -> tuple[list[tuple[duck.Connection, str]], list[str]]:
        """Split scans into queries that need a particular session connection, and queries that can run on any."""
        queries = {shard: _scan_sql(table, shard, scan) for shard, scan in scans.items()}
        placements, transaction = table.placements, self._transactions.current
        if self._altering is not None:
            own = {
                shard: self._altering[placements[shard]].connection
                for shard in queries
                if placements[shard] in self._altering
            }
        elif transaction is None:
            own = {}
        elif transaction.snapshot is not None and in_snapshot:
            own = {shard: self._connections.shard(placements[shard]) for shard in queries}
        else:
            written = self.written(table)
            own = {
                shard: transaction.writers[placements[shard]].connection
                for shard in queries
                if shard in written
            }
            holds = self._transactions.shared.locks.holds
            shared = {
                placements[shard]
                for shard in own
                if not holds(transaction.id, rows_of(table, placements[shard]), Mode.EXCLUSIVE)
            }
            if shared and transaction.snapshot is None:
                self._transactions.snapshots.start_statement(shared)
        if flushes:
            self._transactions.shared.flush_memtables(
                [placements[shard] for shard in queries if shard not in own]
            )
        return (
            [(connection, queries[shard]) for shard, connection in own.items()],
            [query for shard, query in queries.items() if shard not in own],
        )


def _common_equalities(scans: Scans) -> Equalities:
    """Return the equality filters that all scans share, or {} if their conditions differ or all read new rows."""
    condition, *others = {scan.condition for scan in scans.values()}
    if others or all(scan.after is not None for scan in scans.values()):
        return {}
    reader = Reader(condition)
    return equalities(reader, 0, reader.find(0, "GROUP", "LIMIT") or reader.end, [""])


def _scan_sql(table: Table, shard: int, scan: Scan) -> str:
    """Return the SELECT for a scan of one shard, limited by rowid to newly inserted rows if it asks for those."""
    is_new = (
        ""
        if scan.after is None or hides_rowid(table)
        else f"rowid > {max(scan.after, default=BEFORE_NEW_ROWS)} AND "
    )
    return f"SELECT {scan.select} FROM {shard_table(table, shard)} WHERE {is_new}{scan.condition}"


def _union(queries: Sequence[str]) -> str:
    """Combine queries with UNION ALL, each in parentheses."""
    return " UNION ALL ".join(f"({query})" for query in queries)


def _chunked(batches: Iterator[pa.RecordBatch], max_bytes: int | None) -> Iterator[Rows]:
    """Serialize Arrow batches for the WAL: each as its own chunk, or all as one if `max_bytes` is None."""
    if max_bytes is not None:
        yield from (arrow_rows([compact(batch)]) for batch in batches)
    elif whole := [compact(batch) for batch in batches]:
        yield arrow_rows(whole)
