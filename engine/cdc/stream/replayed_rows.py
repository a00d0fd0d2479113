"""Operations are replayed on the private copy, to capture the rows that they add and remove.

`decoder.py` decides which tables are captured, and when.
"""

from __future__ import annotations

from collections.abc import Callable, Iterable, Iterator, Sequence
from itertools import groupby

from ... import interruption
from ...adapter import duck, settings
from ...archive.changes import Commit
from ...catalog.objects import Table
from ...gateway.gateway import Gateway
from ...gateway.participants import affected_rows
from ...gateway.participants.row_changes import BEFORE_NEW_ROWS, RowChanges
from ...gateway.shards.names import table_on, use_shard
from ...parser.target import name_of_target
from ...storage.operations import (
    MAX_MERGED_INSERTS,
    RUN_PREPARED,
    Operation,
    apply,
    expanded,
    merge_operations,
)
from ...types import fold, quote_identifier
from ...wal.rows import CHUNK_BYTES
from .row_buffer import ChangeBuffer

_Numbered = tuple[int, Operation]
"""This pairs a commit's index in the batch with one of its operations."""


class Replay:
    """This replays commits on a single connection to the private copy. All methods raise errors.Error."""

    def __init__(self, gateway: Gateway) -> None:
        self._gateway = gateway
        self.connection = gateway.instance.cursor()
        self._shard: int | None = None
        settings.apply_baseline(self.connection)

    def run(self, commits: Sequence[Commit], buffers: Sequence[ChangeBuffer]) -> None:
        """Replay commits, and buffer their changed rows under each commit's index in the list."""
        for shard, operations in _by_shard(self.connection, commits):
            if shard != self._shard:
                use_shard(self.connection, shard)
                self._shard = shard
            shard_buffers = {
                buffer.table.key: buffer for buffer in buffers if shard in buffer.table.placements
            }
            target_of = self._targets(shard_buffers)
            for key, some in groupby(operations, key=lambda pair: target_of(pair[1])):
                if key is None:
                    for operation in merge_operations(operation for _, operation in some):
                        interruption.check()
                        apply(self.connection, operation)
                else:
                    self._capture(shard_buffers[key], shard, some)

    def execute(self, sql: str) -> None:
        """Run an SQL statement on the private database copy, discarding its result."""
        duck.execute(self.connection, sql)

    def _defined(self, buffer: ChangeBuffer) -> Table:
        """Return the full definition of a buffer's table from the copy's current catalog."""
        return self._gateway.catalog.tables[buffer.table.key]

    def _targets(
        self, shard_buffers: dict[tuple[str, str], ChangeBuffer]
    ) -> Callable[[Operation], tuple[str, str] | None]:
        """Return a function that finds which of these tables an operation writes, if any."""
        schemas = {
            fold(definition.name)
            for definition in self._gateway.catalog.definitions
            if definition.kind == "SCHEMA"
        }

        def target_of(operation: Operation) -> tuple[str, str] | None:
            sql = operation.sql[: operation.head or None]
            name = name_of_target(sql) if shard_buffers and affected_rows.verb_of(sql) is not None else None
            if name is None:
                return None
            # In a two-part name, the first part is a database unless it is a schema. Every shard has `duckraft`.
            has_schema = len(name) > 2 or (len(name) == 2 and fold(name[0]) in {*schemas, "duckraft"})
            key = (fold(name[-2]) if has_schema else "main", fold(name[-1]))
            return key if key in shard_buffers else None

        return target_of

    def _capture(self, buffer: ChangeBuffer, shard: int, operations: Iterable[_Numbered]) -> None:
        """Replay operations on one shard of a subscribed table, and buffer the rows that they change."""
        has_rowids = all(fold(column.name) != "rowid" for column in self._defined(buffer).columns)
        for is_listed, some in groupby(operations, key=lambda pair: has_rowids and _lists_rows(pair[1])):
            waiting = list(some)
            step = MAX_MERGED_INSERTS if is_listed else 1
            for start in range(0, len(waiting), step):
                interruption.check()
                self.execute("BEGIN")
                if is_listed:
                    self._capture_inserts(buffer, shard, waiting[start : start + step])
                else:
                    self._capture_one(buffer, shard, *waiting[start])
                self.execute("COMMIT")

    def _capture_inserts(self, buffer: ChangeBuffer, shard: int, inserts: Sequence[_Numbered]) -> None:
        """Replay many small inserts at once, and attribute the new rows to commits by their order."""
        changes = [
            change for change, operation in inserts for _ in range(affected_rows.values_row_count(operation))
        ]
        for operation in merge_operations(operation for _, operation in inserts):
            apply(self.connection, operation)
        table = table_on(shard, buffer.table.schema, buffer.table.name)
        buffer.add(
            f"SELECT * FROM (SELECT unnest(CAST('{changes}' AS INTEGER[])), 1) POSITIONAL JOIN"
            f" (SELECT {_column_list(buffer.table)} FROM {table} WHERE rowid > {BEFORE_NEW_ROWS} ORDER BY rowid)"
        )

    def _capture_one(self, buffer: ChangeBuffer, shard: int, change: int, operation: Operation) -> None:
        """Replay one operation, and buffer the rows that it removed and added under its commit's number."""
        changes = RowChanges(
            self._gateway, self.connection, self._defined(buffer), shard, buffer.table.columns
        )
        changes.note(operation, has_settings=False)
        apply(self.connection, operation)
        buffer.add(f"SELECT {change}, * FROM ({changes.query(buffer.table.columns)})")
        changes.close()


def rows_of(table: Table) -> str:
    """Return a query for all rows of a table in a private copy."""
    places = (table_on(home, table.schema, table.name) for home in table.shard_numbers)
    return " UNION ALL ".join(f"SELECT {_column_list(table)} FROM {place}" for place in places)


def _column_list(table: Table) -> str:
    """Return a table's column names, quoted and separated by commas."""
    return ", ".join(quote_identifier(column.name) for column in table.columns)


def _lists_rows(operation: Operation) -> bool:
    """Return whether an operation is an INSERT that adds exactly the rows that it lists."""
    return bool(operation.head) and operation.sql[:11].upper() == "INSERT INTO"


def _by_shard(
    connection: duck.Connection, commits: Sequence[Commit]
) -> Iterator[tuple[int, list[_Numbered]]]:
    """Group the commits' operations by shard, as far as memory allows. This is safe as no shard reads another."""
    waiting: dict[int, list[_Numbered]] = {}
    size_bytes = 0
    for number, commit in enumerate(commits):
        for shard, logged in commit.operations():
            if logged.sql == RUN_PREPARED:  # It reads rows that the waiting operations may insert.
                yield from waiting.items()
                waiting, size_bytes = {}, 0
            for operation in expanded(connection, logged):
                waiting.setdefault(shard, []).append((number, operation))
                size_bytes += len(operation.sql) + (0 if operation.rows is None else len(operation.rows.data))
                if size_bytes > CHUNK_BYTES:
                    yield from waiting.items()
                    waiting, size_bytes = {}, 0
    yield from waiting.items()
