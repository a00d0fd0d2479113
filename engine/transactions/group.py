"""Small writes of many sessions, run in one DuckDB transaction without sharing their fate.

DuckDB ends a transaction with its first error, so those that went well before it are run again; an error costs the
others time, never their effect. Inserts of one shape are run as one statement of many rows: measured, 32 single rows
take 11.6 ms one by one and 1.2 ms together.
Promises: each write has the effect and the outcome that it would have alone, in the order given.
Leaves to others: their locks (no two of a group touch the same key), the log, the commit (`store.py`).
"""

from __future__ import annotations

from collections.abc import Callable, Collection, Sequence
from dataclasses import field
from itertools import groupby

from ..errors import Error
from ..lazy import dataclass
from ..storage import duck
from ..storage.operations import Operation
from ..storage.returning import WantsExact, run_returning
from ..types import Column, Parameters, Row
from .expression_indexes import ExpressionIndex
from .memtable import PlainRow

MOST_ROWS = 256
"""How many inserts become one statement at most."""

Parse = Callable[[str], duck.Statement | None]


@dataclass(slots=True, eq=False)
class SmallWrite:
    """One autocommit statement on one shard, as the user wrote it, and what became of it.

    head, row: of an INSERT of one row, its text up to VALUES and its row, if rows of the same head can be run as one
    statement; parameters in it are `?`. returning: whether it gives rows. wants_exact: as in `run_returning`. columns,
    rows, count: what it gave.
    is_asynchronous: whether its commit waits for no other node of a cluster. committed, sequence: the number of that
    commit, and its place in the log.
    error: why it failed. indexes: those that may refuse its rows. plain: the row of an INSERT that DuckDB need not
    look at first. fills: the full names of tables whose rows may get new keys by it.
    """

    transaction: str
    sql: str
    parameters: Parameters
    returning: bool = False
    head: str | None = None
    row: str = ""
    columns: tuple[Column, ...] = ()
    rows: list[Row] = field(default_factory=list)
    count: int = 0
    is_asynchronous: bool = False
    committed: int | None = None
    sequence: int = 0
    error: Error | None = None
    indexes: Sequence[ExpressionIndex] = ()
    wants_exact: WantsExact | None = None
    plain: PlainRow | None = None
    fills: Collection[str] = ()


def run_group(connection: duck.Connection, writes: Sequence[SmallWrite], parse: Parse) -> list[Operation]:
    """Run the writes in a DuckDB transaction, which stays open: the operations that have changed something.

    Writes that failed have their error. parse: gives what the parser makes of a text that may come again. Raises
    errors.Error if the transaction itself fails.
    """
    left = list(writes)
    statements = _together(left)
    while True:
        duck.execute(connection, "BEGIN", None, parse("BEGIN"))
        operations: list[Operation] = []
        failed = _run_all(connection, statements, parse, operations)
        if failed is None:
            return operations
        duck.clean_up(connection, "ROLLBACK")
        if len(failed) == 1:
            left.remove(failed[0])
            statements = [members for members in statements if members is not failed]
        else:
            # One of several rows is at fault, and DuckDB does not say which.
            statements = [[write] for write in left]


def run_behind(
    connection: duck.Connection, writes: Sequence[SmallWrite], parse: Parse
) -> list[Operation] | None:
    """Run the writes in a transaction that is open: the operations that have changed something.

    None if DuckDB refuses one, which ends the transaction; the writes are then as they were.
    """
    operations: list[Operation] = []
    failed = _run_all(connection, _together(writes), parse, operations)
    if failed is None:
        return operations
    for write in writes:
        write.error, write.count, write.columns, write.rows = None, 0, (), []
    return None


def together(writes: Sequence[SmallWrite]) -> list[Operation]:
    """Inserts of single rows as the log has them: as few statements as may be."""
    return [_joined(members) for members in _together(writes)]


def _run_all(
    connection: duck.Connection,
    statements: Sequence[list[SmallWrite]],
    parse: Parse,
    operations: list[Operation],
) -> list[SmallWrite] | None:
    """Run statements up to the first that fails; the writes of that one, with the error if it is one alone."""
    for members in statements:
        try:
            operation = _run(connection, members, parse)
            for index in members[0].indexes:
                index.check(connection)
        except Error as error:
            if len(members) == 1:
                members[0].error = error
            return members
        if members[0].count:
            operations.append(operation)
    return None


def _together(writes: Sequence[SmallWrite]) -> list[list[SmallWrite]]:
    """The writes that become one statement each, in their order."""
    found: list[list[SmallWrite]] = []
    for head, group in groupby(writes, key=lambda write: write.head):
        members = list(group)
        size = 1 if head is None else MOST_ROWS
        found += [members[start : start + size] for start in range(0, len(members), size)]
    return found


def _joined(members: Sequence[SmallWrite]) -> Operation:
    """One write, or inserts that are one, as an operation."""
    first = members[0]
    if first.head is None:
        return Operation(first.sql, first.parameters)
    values = [value for member in members for value in member.parameters or ()]
    rows = ", ".join([member.row for member in members])
    return Operation(first.head + rows, values or None, head=len(first.head))


def _run(connection: duck.Connection, members: Sequence[SmallWrite], parse: Parse) -> Operation:
    """Run one write, or inserts that are one."""
    write = members[0]
    operation = _joined(members)
    alone = len(members) == 1  # Then places in errors are those of the user's text.
    sql, parameters = (write.sql, write.parameters) if alone else (operation.sql, operation.parameters)
    parsed = None if parameters is None else parse(sql)
    if write.returning:
        write.columns, write.rows = run_returning(connection, sql, parameters, write.wants_exact, parsed)
        write.count = len(write.rows)
        return operation
    duck.execute(connection, sql, parameters, parsed)
    if len(members) > 1:
        for member in members:
            member.count = 1
    else:
        row = duck.guarded(connection.fetchone, write.sql)
        write.count = row[0] if row is not None and isinstance(row[0], int) else 0
    return operation
