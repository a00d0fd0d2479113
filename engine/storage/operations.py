"""A WAL *operation* encodes a statement with everything that is needed to replay it identically.

    version (1 byte), number of operations (4 bytes), then each operation:
    SQL, parameters, settings, head: values as in `wal/value_codec.py`
    rows: 0 for none; 1 for Arrow, 2 for a DuckDB file, then their length (8 bytes) and content

Two operations are *directives* instead of SQL. With them, a prepared transaction logs its writes only once:

    STORE PREPARED   in the record that commits: the transaction's earlier records on this shard are not executed, but
                     inserted as rows of the table of prepared transactions (`of_commit`)
    RUN PREPARED     executes the operations in these rows (`expanded`)

Their parameters are the fields of `StoredParts`. A third directive is never executed:

    CAPTURED         old and new rows for subscribers. Its parameters are a table's schema and name and, unless the
                     operation has rows, a list of them. Each row begins with a weight: 1 if it was added, -1 if removed

Only a body with a directive has `VERSION_WITH_DIRECTIVES`, so earlier releases read all other bodies and reject these.

`decode` restores what `encode` was given, as far as DuckDB can distinguish. `apply` runs an operation as it originally
ran, and `merge_operations` preserves the effect of the operations that it merges. `parser/determinism.py` and
`dml` ensure determinism, `wal/log.py` stores the bytes, and the caller manages transactions.
"""

from __future__ import annotations

import struct
from collections.abc import Callable, Iterable, Iterator, Sequence
from contextlib import AbstractContextManager, closing, contextmanager, nullcontext
from functools import lru_cache
from itertools import chain, groupby, islice
from typing import Any, NamedTuple, cast

from ..adapter import duck
from ..adapter.arrow_queries import BoundBatches
from ..adapter.settings import Settings, overridden
from ..errors import LogDamagedError, OperationalError
from ..lazy import dataclass
from ..types import Parameters, Row
from ..wal.rows import Rows, bound, deserialize_batches
from ..wal.value_codec import read_value, write_value
from .change_batches import ChangeBatch, insert_from, marked_table
from .row_selection import concatenated
from .row_writes import RowWrites, Step, add_logged, has_row_marker

VERSION = 2
VERSION_WITH_DIRECTIVES = 3
STORE_PREPARED, RUN_PREPARED = "STORE PREPARED", "RUN PREPARED"
CAPTURED = "CAPTURED"
MAX_MERGED_INSERTS = 256
"""At most this many inserts are merged into one statement."""

_MAX_MERGED_WRITES, _MAX_MERGED_BYTES = 2048, 16 << 20
_VECTOR_ROWS = 2048
_HEAD = struct.Struct("<BI")
_ROWS = struct.Struct("<BQ")
_NO_ROWS = b"\0"
_FORMATS: dict[int, str] = {1: "arrow", 2: "duckdb"}
_NUMBERS = {name: number for number, name in _FORMATS.items()}


@dataclass(frozen=True, slots=True)
class Operation:
    """An `Operation` is a logged statement. While it runs, the relation `ROWS_NAME` holds its `rows`.

    `settings` lists the relevant DuckDB settings that differ from those in `adapter/settings.py`. For an INSERT that
    can be merged with others of the same prefix, `head` is the length of the text before its rows, whose parameters
    must be `?`. Otherwise it is 0.
    """

    sql: str
    parameters: Parameters = None
    rows: Rows | None = None
    settings: Settings = ()
    head: int = 0

    @classmethod
    def of(cls, step: Step) -> Operation:
        """Return the operation for a statement of a write set."""
        return cls(step.sql, step.parameters, step.rows, head=step.head)


class MissingPartError(OperationalError):
    """A prepared transaction's row is missing. Unlike a LogDamagedError, a base backup can fix this on a replica."""

    sqlstate = "XX001"


class StoredParts(NamedTuple):
    """This identifies the rows that hold a prepared transaction's operations on one shard.

    `table` is a qualified name, and `parts` counts the rows, which are numbered from 1. `summary` has the start of one
    statement per verb and target, for WAL readers that have no shard.
    """

    table: str
    transaction: str
    shard: int
    parts: int
    summary: tuple[str, ...] = ()

    @classmethod
    def of(cls, directive: Operation) -> StoredParts:
        """Parse a STORE PREPARED or RUN PREPARED operation into the location of a prepared transaction's writes."""
        return cls(*cast("Sequence[Any]", directive.parameters))

    def directive(self, name: str) -> Operation:
        """Return the WAL operation that tells replay to store, or to run, this prepared transaction's writes.

        `name` is `STORE_PREPARED` or `RUN_PREPARED`.
        """
        return Operation(name, list(self))

    def inserts(self, bodies: Iterable[bytes]) -> Iterator[Operation]:
        """Yield the INSERTs that save a prepared transaction's encoded writes as table rows, each with padding."""
        for part, body in enumerate(bodies, 1):
            row = [self.transaction, part, self.shard, body]
            yield Operation(f"INSERT INTO {self.table} VALUES (?, ?, ?, ?)", row)
            yield padding(self.table, self.transaction)

    def read(self, connection: duck.Connection) -> Iterator[tuple[int, bytes]]:
        """Yield (shard, encoded writes) for each stored row of a prepared transaction, in order.

        Raises errors.Error.
        """
        query = f"SELECT shard, body FROM {self.table} WHERE transaction = ? AND part = ?"
        for part in range(1, self.parts + 1):
            found = duck.rows(connection, query, [self.transaction, part])
            if not found:
                raise MissingPartError(
                    f"part {part} of prepared transaction {self.transaction} is missing from {self.table}",
                    hint="Restore the directory from a backup.",
                )
            yield found[0]


def padding(table: str, transaction: str) -> Operation:
    """Return an insert of empty rows that push a prepared transaction's next part into another vector.

    DuckDB reads a whole vector from a file to get one value. Adjacent parts of a large load would all be in memory at
    once, and be read again for each part.
    """
    empty = f"SELECT ? FROM system.main.range({_VECTOR_ROWS})"
    return Operation(f"INSERT INTO {table} (transaction) {empty}", [transaction])


def of_commit(earlier: Iterable[bytes], last: bytes) -> Iterator[Operation]:
    """Yield the operations that a committed transaction executes on one shard. Every replay must use this.

    `earlier` and `last` are the bodies of its records for that shard, in order; any may be empty. Raises
    LogDamagedError.
    """
    bodies = filter(None, earlier)
    for operation in _committed(bodies, last):
        if operation.sql == STORE_PREPARED:
            yield from StoredParts.of(operation).inserts(bodies)
        elif operation.sql != CAPTURED:
            yield operation


def captured_by(earlier: Iterable[bytes], last: bytes) -> Iterator[Operation]:
    """Yield a commit's CAPTURED directives, which hold old and new rows for subscribers.

    `earlier` and `last` are the bodies of its records for one shard, in order.
    """
    return (operation for operation in _committed(filter(None, earlier), last) if operation.sql == CAPTURED)


def _committed(earlier: Iterable[bytes], last: bytes) -> Iterator[Operation]:
    """Decode a commit's operations in order, skipping its earlier records if the last one has STORE PREPARED."""
    final = decode(last) if last else []
    if not any(operation.sql == STORE_PREPARED for operation in final):
        for body in earlier:
            yield from decode(body)
    yield from final


def expanded(connection: duck.Connection, operation: Operation) -> Iterator[Operation]:
    """Yield the statements to run for an operation: the stored ones for RUN PREPARED, none for CAPTURED, or itself.

    Earlier operations must be applied first. Raises errors.Error.
    """
    if operation.sql == RUN_PREPARED:
        for _, body in StoredParts.of(operation).read(connection):
            yield from merge_operations(decode(body))
    elif operation.sql != CAPTURED:
        yield operation


def encode(operations: Sequence[Operation]) -> bytes:
    """Serialize operations. Raises NotSupportedError for a parameter that DuckDB would also reject."""
    version = VERSION
    parts: list[bytes] = []
    for operation in operations:
        if operation.sql in (STORE_PREPARED, RUN_PREPARED, CAPTURED):
            version = VERSION_WITH_DIRECTIVES
        write_value(parts, operation.sql)
        write_value(parts, operation.parameters)
        parts.append(_settings_and_head(operation.settings, operation.head))
        rows = operation.rows
        if rows is None:
            parts.append(_NO_ROWS)
        else:
            parts += (_ROWS.pack(_NUMBERS[rows.format], len(rows.data)), rows.data)
    return b"".join((_HEAD.pack(version, len(operations)), *parts))


@lru_cache(256)
def _settings_and_head(settings: Settings, head: int) -> bytes:
    """Serialize an operation's settings and the length of its INSERT prefix, caching the bytes."""
    parts: list[bytes] = []
    write_value(parts, settings)
    write_value(parts, head)
    return b"".join(parts)


def decode(data: bytes) -> list[Operation]:
    """Deserialize a WAL record's body into operations. Raises LogDamagedError, also for a later format version."""
    try:
        version, count = _HEAD.unpack_from(data)
        if version not in (VERSION, VERSION_WITH_DIRECTIVES):
            raise LogDamagedError(
                f"the log contains operations of version {version}; this duckraft reads versions {VERSION} "
                f"and {VERSION_WITH_DIRECTIVES}",
                hint="Open the database with the version of duckraft that wrote it, or a later one.",
            )
        operations: list[Operation] = []
        at = _HEAD.size
        for _ in range(count):
            operation, at = _decode_one(data, at)
            operations.append(operation)
    except (struct.error, IndexError, ValueError, OverflowError, ArithmeticError) as error:
        raise LogDamagedError(f"operations in the log cannot be read: {error}") from None
    if at != len(data):
        raise LogDamagedError(f"{len(data) - at} bytes follow the last operation")
    return operations


def _decode_one(data: bytes, at: int) -> tuple[Operation, int]:
    """Decode the operation at offset `at`, and return it with the offset after it."""
    sql, at = read_value(data, at)
    parameters, at = read_value(data, at)
    settings, at = read_value(data, at)
    head, at = read_value(data, at)
    if data[at] == 0:
        return Operation(sql, parameters, None, settings, head), at + 1
    number, length = _ROWS.unpack_from(data, at)
    start = at + _ROWS.size
    end = start + length
    if number not in _FORMATS or end > len(data):
        raise LogDamagedError(f"the rows at byte {at} cannot be read")
    rows = Rows("arrow" if _FORMATS[number] == "arrow" else "duckdb", data[start:end])
    return Operation(sql, parameters, rows, settings), end


def merge_operations(operations: Iterable[Operation]) -> Iterator[Operation]:
    """Merge operations into as few equivalent statements as possible.

    5000 single-row inserts take 3.4 s one by one, and 0.2 s when merged.
    """
    executed = (operation for operation in operations if operation.sql != CAPTURED)
    for are_rows, group in groupby(executed, key=_is_by_key):
        yield from (_merge_row_writes if are_rows else _merge_inserts)(group)


def _is_by_key(operation: Operation) -> bool:
    """Return whether an operation was logged by a write set."""
    return has_row_marker(operation.sql) or marked_table(operation.sql) is not None


def _merge_row_writes(operations: Iterator[Operation]) -> Iterator[Operation]:
    """Reduce logged writes by key to their net effect, and yield it as a few bulk statements per table."""
    for first in operations:
        tables: dict[str, RowWrites] = {}
        size_bytes = 0
        for operation in chain([first], islice(operations, _MAX_MERGED_WRITES - 1)):
            if (rows := operation.rows) is None or (table := marked_table(operation.sql)) is None:
                add_logged(tables, operation.sql, list(operation.parameters or ()))
                continue
            batch = ChangeBatch.logged(operation.sql, deserialize_batches(rows.data))
            tables.setdefault(table, RowWrites()).add_batch(batch)
            if (size_bytes := size_bytes + len(rows.data)) >= _MAX_MERGED_BYTES:
                break
        for table, writes in tables.items():
            yield from map(Operation.of, writes.bulk_statements(table))


def _merge_inserts(operations: Iterable[Operation]) -> Iterator[Operation]:
    """Merge consecutive INSERTs with the same prefix and settings into multi-row ones. Pass on all others."""
    for head, group in groupby(
        operations, key=lambda operation: (operation.sql[: operation.head], operation.settings)
    ):
        if not head[0]:
            yield from group  # One at a time: the parts of a load may not fit into memory together.
            continue
        members = list(group)
        for start in range(0, len(members), MAX_MERGED_INSERTS):
            yield _multi_row_insert(members[start : start + MAX_MERGED_INSERTS])


def _multi_row_insert(members: Sequence[Operation]) -> Operation:
    """Return one INSERT with the rows and parameters of several that share a prefix."""
    first = members[0]
    rows = ", ".join([member.sql[member.head :] for member in members])
    values = [value for member in members for value in member.parameters or ()]
    return Operation(first.sql[: first.head] + rows, values or None, None, first.settings, first.head)


def apply(
    connection: duck.Connection,
    operation: Operation,
    deviating: Settings = (),
    running: Callable[[str, Parameters], AbstractContextManager[str]] = lambda sql, _: nullcontext(sql),
) -> list[Row]:
    """Run an operation in a transaction on its shard, and return its last statement's rows. Raises errors.Error.

    `connection` must have the settings of `settings.apply_baseline`, except for `deviating`. The context manager
    `running` wraps each statement and supplies its text; a shard that may have key maps needs `KeyedWrites.running`.
    """
    returned: list[Row] = []
    for step in expanded(connection, operation):
        with (
            overridden(connection, step.settings, deviating),
            _with_rows(connection, step) as text,
            running(text, step.parameters) as sql,
        ):
            returned = duck.rows(connection, sql, step.parameters)
    return returned


@contextmanager
def _with_rows(connection: duck.Connection, step: Operation) -> Iterator[str]:
    """Make a statement's rows readable during the block, and yield the text that reads them.

    Creating and dropping a view would take as long as inserting the rows of a change batch, so these get none.
    """
    if step.rows is None:
        yield step.sql
    elif step.sql.startswith("INSERT") and marked_table(step.sql):
        rows = concatenated(list(deserialize_batches(step.rows.data)))
        with closing(BoundBatches(connection)) as batches:
            yield insert_from(step.sql, batches.name_of(rows), len(rows))
    else:
        with bound(connection, step.rows):
            yield step.sql
