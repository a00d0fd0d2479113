"""Only certain errors stop a table or subscription. All other errors are retried forever."""

from __future__ import annotations

from collections.abc import Iterator
from contextlib import contextmanager

from ...catalog.subscriptions import MirroredTable
from ...errors import Error, OperationalError, ProgrammingError
from .connection import SourceError

_PERMANENT = ("0A", "22", "23", "2B", "42", "XX")
"""These SQLSTATE classes stem from data, schemas or bugs, so a retry would only repeat them."""


class TableError(ProgrammingError):
    """This error concerns one table, which then needs a new copy. `oid` identifies its source."""

    def __init__(self, table: MirroredTable, message: str, sqlstate: str, hint: str) -> None:
        super().__init__(f'table "{table.name}": {message}', sqlstate=sqlstate, hint=hint)
        self.oid, self.key, self.reason = table.source.oid, table.key, message


class RestartError(OperationalError):
    """The published tables have changed. The worker begins again, from what it has committed."""


def is_permanent(error: Error) -> bool:
    """Return whether an error is permanent, so that a retry would only repeat it."""
    # The publisher reports a relation that concurrent DDL has removed as an internal error.
    return error.sqlstate.startswith(_PERMANENT) and not (
        isinstance(error, SourceError) and error.sqlstate == "XX000"
    )


@contextmanager
def table_errors(subscription: str, table: MirroredTable) -> Iterator[None]:
    """Reraise the block's non-retryable errors as a TableError that names the mirrored table and a remedy."""
    try:
        yield
    except Error as error:
        if not is_permanent(error) or isinstance(error, TableError):
            raise
        alter = f"ALTER SUBSCRIPTION {subscription}"
        hint = (
            f"{error.hint} Then run {alter} REFRESH PUBLICATION to copy the table again."
            if error.hint
            else f"Either alter the table here (VARCHAR holds any value) and run {alter} ENABLE, or correct the"
            f" publisher and run {alter} REFRESH PUBLICATION to copy the table again."
        )
        raise TableError(table, error.message.partition("\n")[0], error.sqlstate, hint) from error


def schema_change_error(subscription: str, table: MirroredTable, reason: str) -> TableError:
    """Return the error for a change of a published table that needs a user's consent."""
    hint = f"Run ALTER SUBSCRIPTION {subscription} REFRESH PUBLICATION to adopt the change and copy the table again."
    return TableError(table, f"cannot follow a change on the publisher: {reason}", "0A000", hint)
