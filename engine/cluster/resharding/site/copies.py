"""Rows are read from a site's tables and written to its shadows, in batches by destination shard.

A batch (`Piece`) preserves every value exactly. Writes are logged as values and never use DuckDB's hash function, which
may differ between versions. `routes.py` selects the rows, and `requests.py` validates the requests.
"""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from contextlib import contextmanager
from typing import TYPE_CHECKING, Any, NamedTuple

from ....adapter import duck, settings
from ....dml.job import SHARD
from ....dml.scatter import scatter
from ....gateway.connections.table_locks import Uses
from ....gateway.shards.names import shard_table, table_on
from ....storage.operations import Operation
from ....transactions.prepared import MAJORITY_MODE
from ....types import fold, quote_identifier
from ....wal.rows import ROWS_NAME, Rows, arrow_rows, round_trips_in_arrow, rows_of, without_views
from ..protocol.steps import Scope
from .routes import KEPT_PLACE, NO_PLACE, MovedTable, Route, no_shard_error, outdated_task_error

if TYPE_CHECKING:
    from collections.abc import Callable, Mapping

    import pyarrow as pa

    from ....catalog.objects import Table
    from ....executor.context import Context
    from ....transactions.writer import ShardWriter

_BATCH_ROWS = 122_880


class Piece(NamedTuple):
    """A `Piece` holds rows of table number `leg` for the destination `cell`. `format` and `data` are as in `Rows`."""

    leg: int
    cell: int
    rows: int
    format: Any
    data: bytes


class Cursor(NamedTuple):
    """A `Cursor` is the position at which a backfill continues.

    `part` counts the finished shards, and `row` is the next row number in the current one. `end` is where that shard's
    rows ended when its copy began, or -1 before then.
    """

    part: int
    row: int
    end: int


class RowCopier:
    """This class reads and writes rows for one request.

    `live` and `shadows` are indexed by leg, and are empty if this site has none. `files` maps each shadow shard that is
    not retained to its file. `check` raises if any of these are outdated.
    """

    def __init__(
        self,
        context: Context,
        route: Route,
        live: Sequence[Table],
        shadows: Sequence[Table],
        files: Mapping[int, int],
        check: Callable[[], object],
    ) -> None:
        self._context = context
        self._route = route
        self._live = live
        self._shadows = shadows
        self._files = files
        self._check = check

    def fill(self, number: int, shards: Sequence[int], at: Cursor, rows: int) -> tuple[Cursor, list[Piece]]:
        """Read the next rows of a resharding backfill; return the new cursor and the rows, batched by destination.

        Up to `rows` rows are read, starting at `at`. Small shards are combined, since the cost depends mostly on the
        number of destination files. A checkpoint may renumber rows, in which case some are missed.
        """
        leg, (part, row, end) = self._route.legs[number], at
        has_numbers = all(fold(column.name) != "rowid" for column in leg.table.columns)
        counted = "coalesce(system.main.max(rowid) + 1, 0)" if has_numbers else "count(*)"
        sources = []
        with self._reading() as connection:
            for shard in shards:
                name = shard_table(self._live[number], shard)
                if end < 0:
                    end = duck.rows(connection, f"SELECT {counted} FROM {name}")[0][0]
                last = min(row + rows, end)
                if has_numbers:
                    sources.append((shard, name, f"rowid >= {row} AND rowid < {last}"))
                else:
                    sources.append((shard, f"(FROM {name} LIMIT {last - row} OFFSET {row})", "true"))
                rows -= last - row
                part, row, end = (part, last, end) if last < end else (part + 1, 0, -1)
                if not rows:
                    break
            pieces = self._pieces(connection, number, self._moving_rows_sql(leg, sources, "true"))
        return Cursor(part, row, end), pieces

    def read(self, scope: Scope, max_rows: int | None) -> list[Piece] | None:
        """Read the rows with given keys or hashes that resharding moves, and return them batched by destination.

        Return None if there are more than `max_rows` (`steps.Read`).
        """
        pieces: list[Piece] = []
        limit = "" if max_rows is None else f" LIMIT {max_rows + 1}"
        with self._reading() as connection:
            for number in self._route.families[scope.family]:
                leg, table = self._route.legs[number], self._live[number]
                routed = leg.routed(scope, table.strategy)
                wheres = dict.fromkeys(range(len(table.placements)), "true") if routed is None else routed
                sources = [(shard, shard_table(table, shard), where) for shard, where in wheres.items()]
                if sources:
                    rows = self._moving_rows_sql(
                        leg, sources, leg.within(scope) if routed is None else "true"
                    )
                    pieces += self._pieces(connection, number, rows + limit)
        return None if max_rows is not None and sum(piece.rows for piece in pieces) > max_rows else pieces

    def digests(self, scope: Scope, bits: int, *, of_shadows: bool) -> list[bytes]:
        """Return Arrow streams of (hash bucket, row count, checksum) for the rows to move, or for their copies."""
        selects = []
        for number in self._route.families[scope.family]:
            leg = self._route.legs[number]
            if of_shadows:
                rows = self._shadow_rows_sql(leg, scope)
            else:
                table = self._live[number]
                sources = [
                    (shard, shard_table(table, shard), "true") for shard in range(len(table.placements))
                ]
                rows = self._moving_rows_sql(leg, sources, leg.within(scope))
            selects.append(f"SELECT {leg.bucket_sql(bits)} AS bucket, {leg.digest_sql} AS digest {rows}")
        total = f"(system.main.sum(digest) & {(1 << 64) - 1})::UBIGINT"
        query = f"SELECT bucket, count(*) AS rows, {total} AS digest FROM ({' UNION ALL '.join(selects)}) GROUP BY 1"
        with self._reading() as connection:
            return [file.data for file in rows_of(connection, query, ())]

    def write(self, scope: Scope | None, pieces: Sequence[Piece]) -> None:
        """Insert batches of moved rows into the shadow tables, first deleting the rows that `scope` selects, if any.

        Each batch's `cell` is a shard number of this database.
        """
        legs = () if scope is None else self._route.families[scope.family]
        if scope is not None and len(legs) == 1:
            self._commit(self._deletes(legs[0], scope), pieces)
            return
        # DuckDB checks a foreign key against what was there when the transaction began.
        for number in reversed(legs):
            if scope is not None:
                self._commit(self._deletes(number, scope), ())
        for number in sorted({piece.leg for piece in pieces}):
            self._commit([], [piece for piece in pieces if piece.leg == number])

    def _moving_rows_sql(self, leg: MovedTable, sources: Sequence[tuple[int, str, str]], where: str) -> str:
        """Return FROM and WHERE for the rows that must move. `sources` holds (shard, relation, condition) triples.

        Common conditions appear only once, or DuckDB would take longer to parse the query than to run it.
        """
        needs_rowid = "rowid" in leg.place_sql + leg.shard_sql and "rowid" not in map(fold, leg.stored)
        listed = _column_list(leg) + ", rowid" * needs_rowid
        selects = (
            f"SELECT {listed}, {self._route.stays_sql(shard)} FROM {name} WHERE {own}"
            for shard, name, own in sources
        )
        return f"FROM ({' UNION ALL '.join(selects)}) WHERE {where} AND {self._route.must_move_sql(leg)}"

    def _shadow_rows_sql(self, leg: MovedTable, scope: Scope) -> str:
        """Return FROM and WHERE for selected rows in all shard files of a shadow table, with each file's number."""
        selects = (
            f"SELECT {_column_list(leg)}, {file} AS {SHARD} FROM {_table_in_file(file, leg)}"
            for file in self._files.values()
        )
        return f"FROM ({' UNION ALL '.join(selects)}) WHERE {leg.within(scope)}"

    def _pieces(self, connection: duck.Connection, number: int, rows: str) -> list[Piece]:
        """Query the rows that resharding moves, and return them serialized, in batches by destination shard.

        `rows` comes from `_moving_rows_sql`. Raises errors.Error for a row that cannot move.
        """
        leg = self._route.legs[number]
        query = f"SELECT {_column_list(leg)}, {self._route.destination_sql(leg)} AS {SHARD} {rows}"
        pieces: list[Piece] = []
        types = [column.type for column in leg.columns(leg.stored)]
        if not round_trips_in_arrow(types):
            for cell, count in duck.rows(connection, f"SELECT {SHARD}, count(*) FROM ({query}) GROUP BY 1"):
                _check_cell(leg, cell)
                some = f"SELECT {_column_list(leg)} FROM ({query}) WHERE {SHARD} = {cell}"
                files = rows_of(connection, some, types, whole=True)
                pieces += [Piece(number, cell, count, file.format, file.data) for file in files]
            return pieces
        by_cell = _by_cell(connection, query)
        _check_cell(leg, min(by_cell, default=0))
        return [
            Piece(number, cell, sum(map(len, batches)), "arrow", arrow_rows(batches).data)
            for cell, batches in by_cell.items()
        ]

    def _deletes(self, number: int, scope: Scope) -> list[tuple[int, Operation]]:
        """Return (shard file, DELETE) pairs that remove the rows with given keys or hashes from a shadow table."""
        leg = self._route.legs[number]
        routed = leg.routed(scope, self._shadows[number].strategy)
        if routed is not None:
            files = {self._files[shard]: where for shard, where in routed.items() if shard in self._files}
            return [
                (file, Operation(f"DELETE FROM {_table_in_file(file, leg)} WHERE {where}"))
                for file, where in files.items()
            ]
        names = [f'"duckraft identity {at}"' for at in range(len(leg.identity))]
        pairs = list(zip(leg.identity_sql, names, strict=True))
        # With `=`, DuckDB skips the parts of a table that contain none of the values.
        equals = "=" if set(leg.identity) <= set(leg.table.primary_key) else "IS NOT DISTINCT FROM"
        same = " AND ".join(f"{value} {equals} {name}" for value, name in pairs)
        listed = ", ".join(f"{value} AS {name}" for value, name in pairs)
        with self._reading() as connection:
            found = _by_cell(
                connection, f"SELECT DISTINCT {listed}, {SHARD} {self._shadow_rows_sql(leg, scope)}"
            )
        return [
            (
                file,
                Operation(
                    f"DELETE FROM {_table_in_file(file, leg)} USING {ROWS_NAME} WHERE {same}",
                    rows=arrow_rows(batches),
                ),
            )
            for file, batches in found.items()
        ]

    def _commit(self, deletes: list[tuple[int, Operation]], pieces: Sequence[Piece]) -> None:
        """Run DELETEs and insert batches of moved rows into the shadow tables, in one logged transaction."""
        operations = list(deletes)
        for piece in pieces:
            leg, file = self._route.legs[piece.leg], self._files[piece.cell]
            sql = f"INSERT INTO {_table_in_file(file, leg)} ({_column_list(leg)}) SELECT * FROM {ROWS_NAME}"
            operations.append((file, Operation(sql, rows=Rows(piece.format, piece.data))))
        if operations:
            with writing(
                self._context,
                sorted({file for file, _ in operations}),
                self._check,
                [leg.table for leg in self._route.legs],
            ) as writers:
                apply_operations(self._context, writers, operations)

    @contextmanager
    def _reading(self) -> Iterator[duck.Connection]:
        """Yield a connection with a consistent snapshot of all commits."""
        with self._context.connections.reader(None) as connection:
            settings.apply_baseline(connection)
            # This version has no string or binary views, which Arrow cannot filter inside lists, structs or JSON.
            duck.execute(connection, "SET SESSION arrow_output_version = '1.0'")
            self._context.connections.snapshots.begin_snapshot(connection)
            yield connection


@contextmanager
def writing(
    context: Context,
    files: Sequence[int],
    check: Callable[[], object] | None = None,
    tables: Sequence[Table] = (),
) -> Iterator[dict[int, ShardWriter]]:
    """Yield a writer per shard file, in one transaction that commits on a majority of nodes after the block.

    `check` is called once `tables` are locked against DDL.
    """
    transactions = context.connections.transactions
    with transactions.changing("") as transaction:
        transaction.modes.add(MAJORITY_MODE)
        transaction.is_counted = False
        transaction.is_decided = True  # No query sees these writes, so snapshots need not pause them.
        if check is not None:
            transactions.lock_tables(lambda: Uses(read={table.key for table in tables}))
            check()
        with transactions.atomic(files) as writers:
            yield writers


def apply_operations(
    context: Context, writers: Mapping[int, ShardWriter], operations: Sequence[tuple[int, Operation]]
) -> None:
    """Apply and log operations, each in its file, as WAL replay would. Raises errors.Error."""
    deviating = context.connections.transactions.nondefault_settings()
    for file, operation in operations:
        writers[file].keyed.apply(operation, deviating)
        writers[file].record(operation)


def _by_cell(connection: duck.Connection, query: str) -> dict[int, list[pa.RecordBatch]]:
    """Run a query, and return its Arrow batches by destination: the last column, which is removed.

    Raises errors.Error.
    """
    found: dict[int, list[pa.RecordBatch]] = {}
    for batch in duck.arrow_stream(connection, query, None, _BATCH_ROWS):
        if batch.num_rows:
            cells = batch.column(batch.num_columns - 1).to_numpy()
            first, rows = int(cells.min()), batch.select(range(batch.num_columns - 1))
            for cell, part in scatter(rows, cells - first, int(cells.max()) - first + 1):
                found.setdefault(first + cell, []).append(without_views(part.gathered()))
    return found


def _check_cell(leg: MovedTable, cell: int) -> None:
    """Raise an error if a row's destination says that it has no shard, or that the plan is out of date."""
    if cell == KEPT_PLACE:
        raise outdated_task_error("found rows to move that were expected to stay in place")
    if cell == NO_PLACE:
        raise no_shard_error(leg.table)


def _table_in_file(file: int, leg: MovedTable) -> str:
    """Return the qualified SQL name, in one shard file, of a table that is being resharded."""
    return table_on(file, leg.table.schema, leg.table.name)


def _column_list(leg: MovedTable) -> str:
    """Return the quoted, comma-separated names of a table's non-generated columns."""
    return ", ".join(map(quote_identifier, leg.stored))
