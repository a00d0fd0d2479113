"""Pipelined executions of one write, such as those from `executemany`, are batched.

They become a change batch where the engine can make one. Otherwise single-row
INSERTs become short VALUES lists, which take the same locks as their rows would. The client sees no difference: if a
batch fails, its rows run one by one. `backend.py` manages the enclosing transaction and sends the responses.
"""

from __future__ import annotations

from collections.abc import Callable, Iterator, Sequence
from itertools import islice, repeat, takewhile
from typing import Any

from duckraft.engine.api import MAX_ROWS, MAX_SETS, MIN_SETS, multirow_inserts, triggers_by_table
from duckraft.engine.errors import DataError, Error, IntegrityError
from duckraft.engine.parser.api import StatementKind, parse_value_rows
from duckraft.engine.postgres.api import Destination, Preparer, destination_of

from . import messages, writer
from .link import Link
from .prepared_statements import Prepared, decode_parameters
from .state import ClientState

Peek = Callable[[int], messages.Message | None]

ANSWERS: dict[type, bytes] = {messages.Bind: writer.bind_complete(), messages.Describe: writer.no_data()}
"""These are the responses to the messages other than Execute of a batched execution."""
_TAGS = {StatementKind.INSERT: "INSERT 0", StatementKind.UPDATE: "UPDATE", StatementKind.DELETE: "DELETE"}
_MAX_AWAITED_MESSAGES, _MAX_AWAITED_BYTES = 3000, 1 << 20
_DESCRIBE_PORTAL = messages.Describe("P", "")
_SAVEPOINT = "duckraft_repeated"


def batch_pipelined_writes(
    state: ClientState, preparer: Preparer[Prepared], prepared: Prepared, values: Sequence[Any], link: Link
) -> Iterator[str] | None:
    """Run a write together with its pipelined repetitions, or return None without an effect.

    The result yields the command tag of each execution that this covers, and runs those that the batch has left out.
    Raises errors.Error.
    """
    if prepared.kind not in _TAGS or not state.in_transaction:
        return None
    if prepared.single_executions <= 1:
        _await_series(state, prepared, link)
    if (peek := link.peek)(2 * MIN_SETS) is None:
        return None
    prepared.single_executions = max(prepared.single_executions - 1, 0)
    if not prepared.single_executions:
        runs = [(prepared, list(values)), *islice(_queued_executions(state, prepared, peek), MAX_SETS - 1)]
        counts = preparer.run_repeated(prepared, [row for _, row in runs])
        if len(counts) < MIN_SETS:
            prepared.single_executions = len(runs)
        if counts:
            return (
                preparer.run(*run).tag if count is None else f"{_TAGS[prepared.kind]} {count}"
                for count, run in zip(counts, runs, strict=False)
            )
    if prepared.kind is not StatementKind.INSERT or peek(3 * MAX_ROWS) is None:
        return None
    count = _insert_lists(state, prepared, values, peek, preparer.in_duckdb)
    return repeat("INSERT 0 1", count) if count else None


def _await_series(state: ClientState, prepared: Prepared, link: Link) -> None:
    """Let the executions arrive that a client is still sending, since each batch has a fixed cost."""
    ahead = size_bytes = 0
    while ahead < _MAX_AWAITED_MESSAGES and size_bytes < _MAX_AWAITED_BYTES:
        if isinstance(message := link.peek(ahead), messages.Bind):
            if (other := state.statements.get(message.statement)) is None or other.sql != prepared.sql:
                return
            size_bytes += sum(map(len, filter(None, message.values)))
        if isinstance(message, messages.Bind | messages.Describe | messages.Execute):
            ahead += 1
        elif message is not None or not link.read_ahead():
            return


def _insert_lists(
    state: ClientState, prepared: Prepared, values: Sequence[Any], peek: Peek, in_duckdb: Callable[[str], str]
) -> int:
    """Run a single-row INSERT and its repetitions as multi-row INSERTs, under a savepoint. Return their number."""
    into = _destination(state, prepared, in_duckdb) if prepared.may_repeat else None
    if into is None:
        prepared.may_repeat = False
        return 0
    queued = _queued_executions(state, prepared, peek) if _row_fits(into, values) else iter(())
    runs = list(takewhile(lambda run: _row_fits(into, run[1]), queued))
    # Use only full lists, which all have the same shape. The remainder waits for more rows.
    del runs[max(len(runs) - (len(runs) + 1) % MAX_ROWS, 0) :]
    if not runs:
        return 0
    rows = [values, *(row for _, row in runs)]
    try:
        prepared.may_repeat = into.fits(list(zip(*rows, strict=True)))
    except DataError:
        prepared.may_repeat = False
    if not prepared.may_repeat:
        return 0
    session = state.session
    session.execute(f"SAVEPOINT {_SAVEPOINT}")
    try:
        for sql, parameters in multirow_inserts(into.head, rows, MAX_ROWS):
            session.execute(sql, parameters, written=prepared.sql)
    except DataError, IntegrityError:
        session.execute(f"ROLLBACK TO {_SAVEPOINT}")
        prepared.may_repeat = False
    session.execute(f"RELEASE {_SAVEPOINT}")
    return len(rows) if prepared.may_repeat else 0


def _destination(
    state: ClientState, prepared: Prepared, in_duckdb: Callable[[str], str]
) -> Destination | None:
    """Return the target table and columns of a prepared INSERT if its executions can be batched, or else None.

    All values must be bare parameters. The table must have no trigger or self-referencing foreign key, through which a
    row could observe earlier rows.
    """
    rows = parse_value_rows(prepared.sql)
    if rows is None or not rows.are_parameters or len(rows.values) != len(prepared.types):
        return None
    into = destination_of(state.session, rows, in_duckdb)
    if into is None or any(key.parent_key == into.table.key for key in into.table.foreign_keys):
        return None
    return None if into.table.key in triggers_by_table(state.session.context.gateway) else into


def _queued_executions(
    state: ClientState, prepared: Prepared, peek: Peek
) -> Iterator[tuple[Prepared, list[Any]]]:
    """Yield each queued execution of the statement with its values.

    A driver prepares the same text once for each mix of types, such as with and without a NULL.
    """
    ahead = 0
    while isinstance(bind := peek(ahead), messages.Bind) and not bind.portal:
        other: Prepared | None = state.statements.get(bind.statement)
        ahead += 2 if peek(ahead + 1) == _DESCRIBE_PORTAL else 1
        execute = peek(ahead)
        if other is None or other.sql != prepared.sql or len(bind.values) != len(other.types):
            return
        if not isinstance(execute, messages.Execute) or execute.portal:
            return
        try:
            values = decode_parameters(state, other, bind)
        except Error:
            return  # The error is reported when that Bind is handled.
        ahead += 1
        yield other, values


def _row_fits(into: Destination, values: Sequence[Any]) -> bool:
    """Return whether a row has one value per target column, each NULL or of a Python type that it accepts."""
    return len(values) == len(into.takes) and all(
        value is None or type(value) in takes.kinds for takes, value in zip(into.takes, values, strict=True)
    )
