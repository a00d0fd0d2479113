"""Transactions and savepoints around the steps of a compound statement, on whichever node it runs.

They are begun and ended by statements, as a client would: so they find their way to the primary.
"""

from __future__ import annotations

from collections.abc import Iterator
from contextlib import contextmanager, suppress

from ... import interruption
from ...errors import Error
from ...transactions.transaction import State
from ..context import Context

_SAVEPOINT = "duckraft_trying"
_MISTAKES = ("42", "3F", "26")
"""The classes of SQLSTATEs of what DuckDB's parser, binder and catalog find."""


@contextmanager
def as_one(context: Context) -> Iterator[None]:
    """The statements of the block are one transaction, or parts of the session's. Raises errors.Error."""
    if context.connections.transactions.explicit is not None:
        yield
        return
    context.run("BEGIN")
    try:
        yield
    except BaseException:
        with interruption.undisturbed(), suppress(Error):
            context.run("ROLLBACK")
        raise
    context.run("COMMIT")


@contextmanager
def trying(context: Context) -> Iterator[None]:
    """The block runs behind a savepoint, if a transaction is open; a mistake of syntax or names undoes only it."""
    transaction = context.connections.transactions.explicit
    if transaction is None or transaction.state is not State.ACTIVE:
        yield
        return
    context.run(f"SAVEPOINT {_SAVEPOINT}")
    try:
        yield
    except Error as error:
        if error.sqlstate.startswith(_MISTAKES):
            with interruption.undisturbed():
                context.run(f"ROLLBACK TO {_SAVEPOINT}")
                context.run(f"RELEASE {_SAVEPOINT}")
        raise
    context.run(f"RELEASE {_SAVEPOINT}")
