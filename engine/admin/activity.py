"""The activity API lists sessions, transactions and locks, and cancels or terminates them.

The results match the system tables of the same names. No method waits for its target to stop.
"""

from __future__ import annotations

from contextlib import suppress
from datetime import datetime

from ..errors import Error, ProgrammingError, QueryCanceledError
from ..gateway.gateway import Gateway
from ..gateway.services.sessions import SessionHandle
from ..lazy import dataclass
from ..threads import start_thread
from ..transactions.transaction import State
from .system_tables.registry import LISTS


@dataclass(frozen=True, slots=True)
class SessionInfo:
    """This is a row of `duckraft.sessions`.

    `state` is `active`, `queued`, `waiting`, `idle in transaction`, `failed in transaction` or `idle`. `transaction` is
    the id of the explicit transaction. `statement_at` and `statement` describe the current or last statement.
    """

    session: str
    user_name: str | None
    protocol: str
    address: str | None
    application: str | None
    state: str
    transaction: str | None
    opened_at: datetime
    statement_at: datetime | None
    statement: str | None


@dataclass(frozen=True, slots=True)
class TransactionInfo:
    """This is a row of `duckraft.transactions`.

    `transaction` is the id, or None for a query outside a transaction. `shards` lists the database shards written so
    far. `waits_for` is the awaited lock, and `blocked_by` lists the blockers.
    """

    transaction: str | None
    session: str
    state: str
    isolation: str | None
    read_only: bool | None
    begun_at: datetime
    shards: list[int]
    waits_for: str | None
    blocked_by: list[str]
    statement: str


@dataclass(frozen=True, slots=True)
class LockInfo:
    """This is a row of `duckraft.locks`.

    `kind` is `catalog`, `rows`, `key` or `advisory`. `shard` is a database shard. `token` is set for a lock with a TTL.
    """

    owner: str
    session: str
    kind: str
    table_schema: str | None
    table_name: str | None
    shard: int | None
    key: str | None
    mode: str
    granted: bool
    since: datetime
    blocked_by: list[str]
    token: int | None = None


@dataclass(frozen=True, slots=True)
class DeadlockInfo:
    """This is a row of `duckraft.deadlocks`: one transaction of a cycle. `victim` is true if it was aborted."""

    happened_at: datetime
    transaction: str
    victim: bool
    waited_for: str
    mode: str
    blocked_by: str
    statement: str


class Activity:
    """This thread-safe API inspects and stops the activity in a database."""

    def __init__(self, gateway: Gateway) -> None:
        self._gateway = gateway

    def sessions(self) -> list[SessionInfo]:
        """Return the open sessions, oldest first."""
        return [SessionInfo(*row) for row in LISTS["sessions"].contents(self._gateway)]

    def active(self) -> list[TransactionInfo]:
        """Return the open transactions, oldest first, followed by the queries that run outside a transaction."""
        return [TransactionInfo(*row) for row in LISTS["transactions"].contents(self._gateway)]

    def locks(self) -> list[LockInfo]:
        """Return the held and awaited locks, in queue order."""
        return [LockInfo(*row) for row in LISTS["locks"].contents(self._gateway)]

    def deadlocks(self) -> list[DeadlockInfo]:
        """Return the transactions of the last 64 deadlocks, newest first."""
        return [DeadlockInfo(*row) for row in LISTS["deadlocks"].contents(self._gateway)]

    def cancel(self, identifier: str, *, by: str = "") -> None:
        """Cancel the running statement, if any, of the session or transaction with this id.

        `by` is the calling session. Raises ProgrammingError: 42704 for an unknown id, 42809 for the caller's own.
        """
        self._other_session(identifier, by).cancel()

    def kill(self, identifier: str, *, by: str = "") -> None:
        """Abort a transaction, given its id or its session's. The session gets 57014 until it rolls back.

        Raises ProgrammingError like `cancel`, and also if the session has no transaction or the transaction is
        prepared.
        """
        known = self._gateway.transactions.active.get(identifier)
        if known is not None and known.state is State.PREPARED:
            raise ProgrammingError(
                f'cannot kill prepared transaction "{identifier}"',
                sqlstate="55000",
                hint="Use ROLLBACK PREPARED with the name from SHOW TRANSACTIONS.",
            )
        member = self._other_session(identifier, by, in_transaction=True)
        member.end_transaction(
            QueryCanceledError(
                "transaction aborted by KILL TRANSACTION",
                sqlstate="57014",
                hint="Run ROLLBACK, then retry the transaction.",
            )
        )

    def terminate(self, session: str, *, by: str = "") -> None:
        """Terminate a session: cancel its statement, roll back, release its locks and disconnect its client.

        Raises ProgrammingError like `cancel`.
        """
        member = self._other_session(session, by)
        member.cancel()
        server = self._gateway.server
        if server is not None and server.disconnect(member.name):
            return
        if member.is_running:
            # Use another thread, or two sessions that terminate each other would deadlock.
            start_thread(_close, member, name=f"ends {member.name}")
        else:
            member.close()

    def _other_session(self, identifier: str, by: str, *, in_transaction: bool = False) -> SessionHandle:
        """Return the session for a session or transaction id. Raises ProgrammingError if unknown or the caller's."""
        member = self._gateway.sessions.find(identifier)
        if member is None or (in_transaction and member.transaction is None):
            what = "transaction" if in_transaction else "session or transaction"
            raise ProgrammingError(
                f'{what} "{identifier}" does not exist',
                sqlstate="42704",
                hint="SHOW TRANSACTIONS and SHOW SESSIONS list the IDs.",
            )
        if by and member.name == by:
            raise ProgrammingError(
                "cannot kill the current session or its transaction",
                sqlstate="42809",
                hint="Use ROLLBACK to end the transaction, or disconnect to end the session.",
            )
        return member


def _close(member: SessionHandle) -> None:
    """Close a terminated session, ignoring its errors."""
    with suppress(Error):  # There is no caller to report the error to.
        member.close()
