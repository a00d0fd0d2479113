"""Who is connected and what goes on, as values; and stopping it.

Promises: what is told is what the system tables of the same names show. Nothing here waits for what it stops.
"""

from __future__ import annotations

from contextlib import suppress
from datetime import datetime

from ..errors import Error, ProgrammingError, QueryCanceledError
from ..gateway.gateway import Gateway
from ..gateway.services.sessions import Member
from ..lazy import dataclass
from ..threads import start_thread
from ..transactions.transaction import State
from .system_tables.registry import LISTS


@dataclass(frozen=True, slots=True)
class SessionInfo:
    """A row of `duckraft.sessions`.

    state: `active`, `queued`, `waiting`, `idle in transaction`, `failed in transaction` or `idle`. transaction: the id
    of the one that was begun. statement_at, statement: of the one that runs, or ran last.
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
    """A row of `duckraft.transactions`.

    transaction: its id; None for a query that runs without one. shards: of the database, that it has changed so far.
    waits_for, blocked_by: the lock that it waits for, and who keeps it from it.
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
    """A row of `duckraft.locks`. kind: `catalog`, `rows`, `key` or `advisory`. shard: of the database.

    token: of a lock with a time to live.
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
    """A row of `duckraft.deadlocks`: one transaction of a circle. victim: whether it had to give way."""

    happened_at: datetime
    transaction: str
    victim: bool
    waited_for: str
    mode: str
    blocked_by: str
    statement: str


class Activity:
    """What goes on in a database. Safe for threads."""

    def __init__(self, gateway: Gateway) -> None:
        self._gateway = gateway

    def sessions(self) -> list[SessionInfo]:
        """The open sessions, in the order in which they were opened."""
        return [SessionInfo(*row) for row in LISTS["sessions"].contents(self._gateway)]

    def active(self) -> list[TransactionInfo]:
        """The open transactions, the oldest first, then the queries that run without one."""
        return [TransactionInfo(*row) for row in LISTS["transactions"].contents(self._gateway)]

    def locks(self) -> list[LockInfo]:
        """The locks that are held or waited for, in the order of the queues."""
        return [LockInfo(*row) for row in LISTS["locks"].contents(self._gateway)]

    def deadlocks(self) -> list[DeadlockInfo]:
        """The transactions of the last 64 deadlocks, the last deadlock first."""
        return [DeadlockInfo(*row) for row in LISTS["deadlocks"].contents(self._gateway)]

    def cancel(self, identifier: str, *, by: str = "") -> None:
        """Cancel the statement that runs in a session, or in that of a transaction, if one runs.

        by: the session that wants it. Raises ProgrammingError: 42704 if there is none, 42809 for one's own.
        """
        self._other(identifier, by).cancel()

    def kill(self, identifier: str, *, by: str = "") -> None:
        """Roll back a transaction, given by its id or that of its session, which gets 57014 until it rolls back.

        Raises ProgrammingError, as `cancel`; also if the session has no transaction, or it is prepared by name.
        """
        known = self._gateway.transactions.active.get(identifier)
        if known is not None and known.state is State.PREPARED:
            raise ProgrammingError(
                f'cannot kill prepared transaction "{identifier}"',
                sqlstate="55000",
                hint="Use ROLLBACK PREPARED with the name from SHOW TRANSACTIONS.",
            )
        member = self._other(identifier, by, in_transaction=True)
        member.end_transaction(
            QueryCanceledError(
                "transaction aborted by KILL TRANSACTION",
                sqlstate="57014",
                hint="Run ROLLBACK, then retry the transaction.",
            )
        )

    def terminate(self, session: str, *, by: str = "") -> None:
        """End a session: cancel what it runs, roll back, give up its locks; its client is hung up on.

        Raises ProgrammingError, as `cancel`.
        """
        member = self._other(session, by)
        member.cancel()
        server = self._gateway.server
        if server is not None and server.disconnect(member.name):
            return
        if member.is_running:
            # Not here, where two sessions that end each other would wait for each other.
            start_thread(_close, member, name=f"ends {member.name}")
        else:
            member.close()

    def _other(self, identifier: str, by: str, *, in_transaction: bool = False) -> Member:
        """The session that an id means, which must not be the one that asks."""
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


def _close(member: Member) -> None:
    with suppress(Error):  # Nobody is there to be told.
        member.close()
