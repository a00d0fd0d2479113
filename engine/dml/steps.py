"""A statement's successive writes run as steps of one transaction, and pass rows to each other.

The steps commit atomically, and each sees the effects of earlier ones. Passed rows keep their exact values and types,
and are dropped when the statement ends. `triggers.py` decides which steps there are.
"""

from __future__ import annotations

import itertools
from collections.abc import Callable, Iterator, Sequence
from contextlib import ExitStack, contextmanager, suppress
from typing import Protocol

from .. import interruption
from ..adapter import duck
from ..adapter.input_stream import registered_stream
from ..adapter.returning import WantsExact, as_arrow
from ..catalog.objects import Table
from ..errors import Error, NotSupportedError
from ..executor.context import Context
from ..gateway.connections.row_transfer import create_table_like
from ..gateway.connections.table_locks import FindUses, Uses
from ..gateway.connections.transport import decoding_list, encoding_list, is_transferable
from ..gateway.results.result import Result
from ..gateway.results.row_references import assemble_table
from ..gateway.shards.stub_tables import defining_table
from ..parser.isolation import Isolation
from ..parser.statement import Statement
from ..parser.xmax import XMAX, XMAX_COLUMN
from ..types import Column, Parameters, quote_identifier
from .row_observers import RowObserver

_RETURNED_ROWS = "__duckraft_returned"
_numbers = itertools.count(1)


class Step(Protocol):
    """A `Step` runs one write of the statement without firing triggers.

    `wants` overrides the client's format for the rows of RETURNING. `observers` see the rows before they are
    written.
    """

    def __call__(
        self,
        context: Context,
        statement: Statement,
        parameters: Parameters,
        wants: WantsExact | None = None,
        observers: Sequence[RowObserver] = (),
    ) -> Result: ...


@contextmanager
def one_transaction(context: Context, uses: FindUses = Uses) -> Iterator[None]:
    """Run the block in the session's transaction or, if there is none, in one that ends with the block.

    That one is started as if by BEGIN, because an implicit transaction cannot read its own writes. `uses` returns the
    tables to lock first.
    """
    transactions = context.connections.transactions
    if transactions.current is not None:
        transactions.lock_tables(uses)
        yield
        return
    interruption.allow_cancel()
    is_serializable = context.settings.default_isolation is Isolation.SERIALIZABLE
    isolation = Isolation.SERIALIZABLE if is_serializable else Isolation.READ_COMMITTED
    transactions.begin(isolation, read_only=transactions.default_read_only)
    try:
        transactions.lock_tables(uses)
        yield
        transactions.check_usable()
    except BaseException:
        with interruption.uninterruptible(), suppress(Error):
            transactions.roll_back()
        raise
    transactions.commit()


def create_temp_table(context: Context, stack: ExitStack, query: str, parameters: Parameters = None) -> str:
    """Create a temporary table from a query and return its name. `stack` drops it."""
    name = _new_name(context, stack)
    duck.execute(context.connections.gateway, f"CREATE TEMP TABLE {name} AS {query}", parameters)
    return name


def define_temp_table(context: Context, stack: ExitStack, columns_sql: str) -> str:
    """Create an empty temporary table with a parenthesized list of columns and return its name. `stack` drops it."""
    name = _new_name(context, stack)
    duck.execute(context.connections.gateway, f"CREATE TEMP TABLE {name} {columns_sql}")
    return name


def empty_like(context: Context, stack: ExitStack, table: Table) -> str:
    """Create an empty temporary table with the columns of `table` and return its name. `stack` drops it."""
    name = _new_name(context, stack)
    columns = ", ".join(quote_identifier(column.name) for column in table.columns)
    create_table_like(context.connections.gateway, name, f"SELECT {columns} FROM {defining_table(table)}")
    return name


def append_rows(context: Context, table: str, query: str) -> None:
    """Add the rows of a query to a table that passes rows between steps."""
    duck.execute(context.connections.gateway, f"INSERT INTO {table} {query}")


def capture_into(
    context: Context,
    rows: str,
    table: Table,
    head: str,
    run: Callable[[str, WantsExact], Result],
    *,
    has_xmax: bool,
) -> int:
    """Run a write, copy the rows that it writes or deletes into the table `rows`, and return their count.

    `head` is its SQL without RETURNING, and `run` executes it with one added. With `has_xmax`, the table gets
    the column `XMAX_COLUMN`. Raises errors.Error.
    """
    if not is_transferable(table.columns, {}):
        raise NotSupportedError(
            f'cannot pass on the modified rows of "{table.name}" because it has a column type that cannot be '
            "transferred between connections",
            hint="Run the writes as separate statements.",
        )
    connection, columns, listed = context.connections.gateway, table.columns, encoding_list(table.columns)
    if has_xmax:
        duck.execute(connection, f'ALTER TABLE {rows} ADD "{XMAX_COLUMN}" BIGINT')
        columns, listed = (
            (*columns, Column(XMAX_COLUMN, "BIGINT")),
            f'{listed}, CAST({XMAX} AS BIGINT) AS "xmax"',
        )
    result = run(f"{head}\nRETURNING {listed}", as_arrow)
    returned = assemble_table(result.fetchall(), [column.name for column in columns])
    if returned is None:
        return 0
    with registered_stream(connection, _RETURNED_ROWS, returned.schema, returned.to_batches()):
        duck.execute(
            connection, f"INSERT INTO {rows} SELECT {decoding_list(columns, {})} FROM {_RETURNED_ROWS}"
        )
    return int(returned.num_rows)


def _new_name(context: Context, stack: ExitStack) -> str:
    """Return a unique name for a temporary table, and have `stack` drop that table on exit."""
    name = f"temp.__duckraft_passed_{next(_numbers)}"
    stack.callback(_drop, context.connections.gateway, name)
    return name


def _drop(connection: duck.Connection, name: str) -> None:
    """Drop a temporary table that passed rows to a trigger or CTE, ignoring errors."""
    with suppress(Error):  # The error that ended the statement is the one to report.
        duck.drop_table(connection, name)
