"""A compound statement wraps its steps in transactions and savepoints, on any node.

It issues SQL statements as a client would, so that they are forwarded to the primary.
"""

from __future__ import annotations

from collections.abc import Iterator
from contextlib import contextmanager, suppress

from .. import interruption
from ..errors import Error
from ..executor.context import Context
from ..transactions.transaction import State

_SAVEPOINT = "duckraft_trying"
_COMPILE_ERROR_CLASSES = ("42", "3F", "26")
"""These are the SQLSTATE classes of DuckDB's parser, binder and catalog errors."""


@contextmanager
def atomic_block(context: Context) -> Iterator[None]:
    """Run the block's statements in the session's transaction, or else in a new one. Raises errors.Error."""
    if context.connections.transactions.explicit is not None:
        yield
        return
    context.run("BEGIN")
    try:
        yield
    except BaseException:
        with interruption.uninterruptible(), suppress(Error):
            context.run("ROLLBACK")
        raise
    context.run("COMMIT")


@contextmanager
def under_savepoint(context: Context) -> Iterator[None]:
    """Run the block under a savepoint if a transaction is open, so a syntax or name error undoes only the block."""
    transaction = context.connections.transactions.explicit
    if transaction is None or transaction.state is not State.ACTIVE:
        yield
        return
    context.run(f"SAVEPOINT {_SAVEPOINT}")
    try:
        yield
    except Error as error:
        if error.sqlstate.startswith(_COMPILE_ERROR_CLASSES):
            with interruption.uninterruptible():
                context.run(f"ROLLBACK TO {_SAVEPOINT}")
                context.run(f"RELEASE {_SAVEPOINT}")
        raise
    context.run(f"RELEASE {_SAVEPOINT}")
