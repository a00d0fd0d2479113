"""Which errors stop a subscription, and what a user can do about them. All others are retried for ever."""

from __future__ import annotations

from collections.abc import Iterator
from contextlib import contextmanager

from ...catalog.subscriptions import MirroredTable
from ...errors import Error, OperationalError, ProgrammingError
from .source import SlotState

_LASTING = ("0A", "22", "23", "42", "XX")
"""Classes of SQLSTATEs that come of data, definitions or a bug, so that a retry would only repeat them."""


class TableError(ProgrammingError):
    """A lasting error about one table, which REFRESH PUBLICATION then copies again. oid: of its source."""

    def __init__(self, table: MirroredTable, message: str, sqlstate: str, hint: str) -> None:
        super().__init__(f'table "{table.name}": {message}', sqlstate=sqlstate, hint=hint)
        self.oid = table.source.oid


class RestartError(OperationalError):
    """The published tables have changed. The worker begins again, from what it has committed."""


def is_lasting(error: Error) -> bool:
    """Whether it stops a subscription."""
    return error.sqlstate.startswith(_LASTING)


@contextmanager
def about(subscription: str, table: MirroredTable) -> Iterator[None]:
    """Make the block's lasting errors a TableError."""
    try:
        yield
    except Error as error:
        if not is_lasting(error) or isinstance(error, TableError):
            raise
        alter = f"ALTER SUBSCRIPTION {subscription}"
        hint = (
            f"{error.hint} Then run {alter} REFRESH PUBLICATION to copy the table again."
            if error.hint
            else f"Either alter the table here (VARCHAR holds any value) and run {alter} ENABLE, or correct the"
            f" publisher and run {alter} REFRESH PUBLICATION to copy the table again."
        )
        raise TableError(table, error.message.partition("\n")[0], error.sqlstate, hint) from error


def unfollowable(subscription: str, table: MirroredTable, reason: str) -> TableError:
    """The error for a change of a published table that needs a user's consent."""
    hint = f"Run ALTER SUBSCRIPTION {subscription} REFRESH PUBLICATION to adopt the change and copy the table again."
    return TableError(table, f"cannot follow a change on the publisher: {reason}", "0A000", hint)


def check_slot(slot: str, state: SlotState, applied_lsn: int) -> None:
    """Raise ProgrammingError unless a slot still has all changes from an LSN on."""
    if state.confirmed_lsn is None:
        reason = "does not exist in the published database"
    elif state.is_lost:
        reason = "was invalidated because it exceeded max_slot_wal_keep_size"
    elif state.confirmed_lsn > applied_lsn:
        reason = "was advanced by another consumer, or this database is an older copy"
    else:
        return
    raise ProgrammingError(
        f'replication slot "{slot}" {reason}',
        sqlstate="42704",
        hint="If the connection leads to the wrong server or database, correct it with ALTER SUBSCRIPTION. Otherwise"
        " changes are missing: drop the subscription and its tables, and create it again.",
    )
