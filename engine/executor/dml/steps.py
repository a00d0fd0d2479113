"""A statement that is several changes, one after the other: their one transaction, and the rows that they pass on.

Promises: all steps are committed, or none. Each sees what those before it have done. Rows that are passed on have the
values and types that they have in their table, and are gone when the statement ends.
Leaves to others: which steps there are (`triggers.py`).
"""

from __future__ import annotations

import itertools
from collections.abc import Callable, Iterator
from contextlib import ExitStack, contextmanager, suppress
from typing import Protocol

from ... import interruption
from ...catalog.model import Table
from ...errors import Error, NotSupportedError
from ...gateway.connections.carrying import make_like
from ...gateway.connections.table_locks import FindUses, Uses
from ...gateway.connections.transport import arrived, can_be_carried, leaving
from ...gateway.results.result import Result
from ...gateway.shards.stub_tables import defining_table
from ...parser.isolation import Isolation
from ...parser.statement import Statement
from ...storage import duck
from ...storage.arriving import arriving
from ...storage.returning import WantsExact, as_arrow
from ...types import Parameters, quote_identifier
from ..context import Context
from .returning import kept_table

_ARRIVING = "__duckraft_returned"
_numbers = itertools.count(1)


class Step(Protocol):
    """Runs one change of the statement, and fires nothing.

    wants: how the rows of its RETURNING come, if not as the client wants them. old_rows: a table that gets the rows
    which an UPDATE changes, as they were.
    """

    def __call__(
        self,
        context: Context,
        statement: Statement,
        parameters: Parameters,
        wants: WantsExact | None = None,
        old_rows: str = "",
    ) -> Result: ...


@contextmanager
def one_transaction(context: Context, uses: FindUses = Uses) -> Iterator[None]:
    """The block runs in the session's transaction or, if it has begun none, in one that ends with the block.

    That is begun as by BEGIN: the transaction of a single change does not show anybody its own rows. uses: the
    tables to lock first.
    """
    transactions = context.connections.transactions
    if transactions.current is not None:
        transactions.lock_tables(uses)
        yield
        return
    interruption.go_on()
    is_serializable = context.default_isolation is Isolation.SERIALIZABLE
    isolation = Isolation.SERIALIZABLE if is_serializable else Isolation.READ_COMMITTED
    transactions.begin(isolation, read_only=transactions.default_read_only)
    try:
        transactions.lock_tables(uses)
        yield
        transactions.check_usable()
    except BaseException:
        with interruption.undisturbed(), suppress(Error):
            transactions.roll_back()
        raise
    transactions.commit()


def passed_table(context: Context, stack: ExitStack, query: str, parameters: Parameters = None) -> str:
    """A temporary table with the rows of a query. stack: gets what drops it."""
    name = _new_name(context, stack)
    duck.execute(context.connections.gateway, f"CREATE TEMP TABLE {name} AS {query}", parameters)
    return name


def empty_like(context: Context, stack: ExitStack, table: Table) -> str:
    """A temporary table with the columns of a table. stack: gets what drops it."""
    name = _new_name(context, stack)
    columns = ", ".join(quote_identifier(column.name) for column in table.columns)
    make_like(context.connections.gateway, name, f"SELECT {columns} FROM {defining_table(table)}")
    return name


def into(
    context: Context, rows: str, table: Table, head: str, run: Callable[[str, WantsExact], Result]
) -> int:
    """Run a change so that the rows which it writes or deletes are in the table `rows`, too; how many they are.

    head: its text, without RETURNING. run: runs that with one. Raises errors.Error.
    """
    if not can_be_carried(table.columns, {}):
        raise NotSupportedError(
            f'cannot pass on the modified rows of "{table.name}" because it has a column type that cannot be '
            "transferred between connections",
            hint="Run the writes as separate statements.",
        )
    result = run(f"{head}\nRETURNING {leaving(table.columns)}", as_arrow)
    kept = kept_table(result.fetchall(), [column.name for column in table.columns])
    if kept is None:
        return 0
    connection = context.connections.gateway
    with arriving(connection, _ARRIVING, kept.schema, kept.to_batches()):
        duck.execute(connection, f"INSERT INTO {rows} SELECT {arrived(table.columns, {})} FROM {_ARRIVING}")
    return int(kept.num_rows)


def _new_name(context: Context, stack: ExitStack) -> str:
    name = f"temp.__duckraft_passed_{next(_numbers)}"
    stack.callback(_drop, context.connections.gateway, name)
    return name


def _drop(connection: duck.Connection, name: str) -> None:
    with suppress(Error):  # The error that has ended the statement is the one to tell.
        duck.drop_table(connection, name)
