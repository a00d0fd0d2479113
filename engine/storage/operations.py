"""What is written to a shard's log: statements, each with all that it takes to give the same rows when it runs again.

    version (1 byte, `VERSION`), number of operations (4 bytes), then each operation:
    SQL, parameters, settings, head: values as in `value_codec.py`
    rows: 0 for none; 1 for Arrow, 2 for a DuckDB file, then their length (8 bytes) and content

Promises: `decode` gives what `encode` was given, as far as DuckDB can tell; `apply` runs an operation as it was run;
what `joined` makes of several does what they do.
Leaves to others: that running it again gives the same (`sql/determinism.py`, `running/changing`), transactions, and
where the bytes lie (`log.py`).
"""

from __future__ import annotations

import struct
from collections.abc import Iterable, Iterator, Sequence
from itertools import groupby

from ..errors import LogDamagedError
from ..lazy import dataclass
from ..types import Parameters
from . import duck
from .rows import Rows, bound
from .settings import Settings, in_force
from .value_codec import read_value, write_value

VERSION = 2
MOST_JOINED = 256
"""How many inserts become one statement at most."""

_HEAD = struct.Struct("<BI")
_ROWS = struct.Struct("<BQ")
_NO_ROWS = b"\0"
_FORMATS: dict[int, str] = {1: "arrow", 2: "duckdb"}
_NUMBERS = {name: number for number, name in _FORMATS.items()}


@dataclass(frozen=True, slots=True)
class Operation:
    """A statement. rows: what the relation `ROWS_NAME` holds while it runs.

    settings: (name, value) of DuckDB's settings that its meaning depends on, where they are not those of `settings.py`.
    head: of an INSERT whose rows may be written behind those of another one that begins alike, how long its text is
    before them; 0 for anything else. Parameters in such rows are `?`.
    """

    sql: str
    parameters: Parameters = None
    rows: Rows | None = None
    settings: Settings = ()
    head: int = 0


def encode(operations: Sequence[Operation]) -> bytes:
    """The operations as bytes. Raises NotSupportedError for a parameter that DuckDB does not take either."""
    parts = [_HEAD.pack(VERSION, len(operations))]
    for operation in operations:
        write_value(parts, operation.sql)
        write_value(parts, operation.parameters)
        write_value(parts, operation.settings)
        write_value(parts, operation.head)
        rows = operation.rows
        if rows is None:
            parts.append(_NO_ROWS)
        else:
            parts += (_ROWS.pack(_NUMBERS[rows.format], len(rows.data)), rows.data)
    return b"".join(parts)


def decode(data: bytes) -> list[Operation]:
    """The operations that `encode` made the bytes of. Raises LogDamagedError, also for a later version's."""
    try:
        version, count = _HEAD.unpack_from(data)
        if version != VERSION:
            raise LogDamagedError(
                f"the log contains operations of version {version}; this duckraft reads version {VERSION}",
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


def joined(operations: Iterable[Operation]) -> Iterator[Operation]:
    """Operations that do the same in the same order, with as many rows in one INSERT as may be.

    Measured: 5000 inserts of one row take 3.4 s one by one, and 0.2 s so.
    """
    for head, group in groupby(operations, key=lambda one: (one.sql[: one.head], one.settings)):
        if not head[0]:
            yield from group  # One at a time: the parts of a load may not fit into memory together.
            continue
        members = list(group)
        for start in range(0, len(members), MOST_JOINED):
            yield _join(members[start : start + MOST_JOINED])


def _join(members: Sequence[Operation]) -> Operation:
    first = members[0]
    rows = ", ".join([one.sql[one.head :] for one in members])
    values = [value for one in members for value in one.parameters or ()]
    return Operation(first.sql[: first.head] + rows, values or None, None, first.settings, first.head)


def apply(connection: duck.Connection, operation: Operation, deviating: Settings = ()) -> None:
    """Run an operation on a connection of its shard, inside a transaction. Raises errors.Error.

    connection: its settings are those of `settings.settle`, but for those in `deviating`.
    """
    with in_force(connection, operation.settings, deviating):
        if operation.rows is None:
            _run(connection, operation)
        else:
            with bound(connection, operation.rows):
                _run(connection, operation)


def _run(connection: duck.Connection, operation: Operation) -> None:
    duck.execute(connection, operation.sql, operation.parameters)
    duck.guarded(connection.fetchall)
