"""Sessions observe and cancel each other through a registry.

`session.py` implements cancellation, and `admin/system_tables/activity.py` displays the activity.
"""

from __future__ import annotations

import threading
from collections.abc import Sequence
from dataclasses import field
from typing import Protocol

from ...errors import QueryCanceledError
from ...interruption import RetryCost, Running
from ...lazy import dataclass, regex
from ...parser.dialect import Dialect
from ...planner.costs import Step
from ...transactions.transaction import State, Transaction

YIELDING_JOB = "duckraft jobs"
"""A session with this application name is the preferred victim of deadlocks."""
_YIELDING = regex(rf"(?:\S*s\d+ )?{YIELDING_JOB}")
"""In a group, the label of the coordinating session comes first."""


@dataclass(frozen=True, slots=True)
class Client:
    """A `Client` identifies a session's user. The default is the embedding program, which has all privileges.

    - `user` is the login role, or empty if the database has no users.
    - `protocol` is `embedded` or a listener's protocol.
    - `address` is the peer, such as `127.0.0.1:50412`, or empty for this process.
    - `application` is the name that the client reports.
    - `node` is the node that forwards the client's writes, if the client is connected to another node.
    - `identity` distinguishes the login role from a later role of the same name.
    - `is_reader` means that the forwarding node chose this node for reads only.
    """

    user: str = ""
    protocol: str = "embedded"
    address: str = ""
    application: str = ""
    node: str = ""
    identity: str = field(default="", compare=False)
    is_reader: bool = False
    role: str = ""
    """This is the role chosen by SET ROLE. `AccessControl` checks at each use that the user may have it."""

    @property
    def current_user(self) -> str:
        """Return the name of the role whose privileges apply."""
        return self.role or self.user


class SessionHandle(Protocol):
    """A `SessionHandle` is the view of a session that any thread may use at any time."""

    @property
    def client(self) -> Client:
        """Return the session's client."""
        ...

    @property
    def name(self) -> str:
        """Return the session's name, which is unique in the database."""
        ...

    @property
    def dialect(self) -> Dialect:
        """Return the session's SQL dialect."""
        ...

    @property
    def statement(self) -> str:
        """Return the text of the current or last statement."""
        ...

    @property
    def since(self) -> float:
        """Return when the current or last statement began, in Unix seconds."""
        ...

    @property
    def opened_at(self) -> float:
        """Return when the session was opened, in Unix seconds."""
        ...

    @property
    def is_running(self) -> bool:
        """Return whether a statement is running or its rows are still being read."""
        ...

    @property
    def transaction(self) -> Transaction | None:
        """Return the open transaction, explicit or implicit, if any."""
        ...

    @property
    def running(self) -> Running | None:
        """Return the statement that a call into the session is executing now, if any."""
        ...

    def abort_for_restart(self) -> None:
        """Cancel the statement, abort the transaction and end the open results, because DuckDB is restarting."""
        ...

    def steps(self) -> Sequence[Step]:
        """Return the per-shard progress of the current or last statement."""
        ...

    def cancel(self) -> None:
        """Cancel the running statement, if any."""
        ...

    def give_up(self, error: QueryCanceledError) -> None:
        """Cancel the running statement and abort the open transaction, both with `error`."""
        ...

    def close(self) -> None:
        """Close the session: cancel its statement, roll back its transaction and release its locks."""
        ...

    def end_transaction(self, error: QueryCanceledError) -> None:
        """Abort the open transaction as soon as possible. The session gets `error` until it rolls back."""
        ...

    def lose_locks(self) -> None:
        """Notify the session that its session locks are lost, because this node is no longer the primary."""
        ...


class Sessions:
    """`Sessions` is the thread-safe registry of open sessions."""

    def __init__(self) -> None:
        self.published: dict[str, object] = {}
        """Sessions have made these partitions and sinks available to other sessions of their users, by name."""
        self._members: dict[str, SessionHandle] = {}
        self._lock = threading.Lock()

    def join(self, member: SessionHandle) -> None:
        """Register a new session."""
        with self._lock:
            self._members[member.name] = member

    def leave(self, member: SessionHandle) -> None:
        """Unregister a closed session."""
        with self._lock:
            self._members.pop(member.name, None)

    def members(self) -> list[SessionHandle]:
        """Return all open sessions, oldest first."""
        with self._lock:
            return list(self._members.values())

    def statements(self) -> list[Running]:
        """Return the statements that sessions are working on now."""
        return [running for member in self.members() if (running := member.running) is not None]

    def find(self, identifier: str) -> SessionHandle | None:
        """Return the session with this name or transaction id, or None."""
        with self._lock:
            known = self._members.get(identifier)
        if known is not None:
            return known
        return next((member for member in self.members() if _is_in_transaction(member, identifier)), None)

    def statement_of(self, identifier: str) -> str:
        """Return the current or last statement of the session with this name or transaction id, or ""."""
        member = self.find(identifier)
        return "" if member is None else member.statement

    def retry_cost(self, name: str) -> RetryCost:
        """Return what it would cost to abort the running statement of the session with this name."""
        if (member := self.find(name)) is None or (running := member.running) is None:
            return RetryCost.CLIENT
        if _YIELDING.fullmatch(member.client.application):
            return RetryCost.STATEMENT
        return RetryCost.CLIENT if (cost := running.retry_cost) is None else cost()


def session_state(member: SessionHandle, *, waits: bool) -> str:
    """Return a session's activity state, such as `active` or `idle`. `waits` means that it is waiting for a lock."""
    if waits:
        return "waiting"
    if (running := member.running) is not None and running.is_queued:
        return "queued"
    if member.is_running:
        return "active"
    transaction = member.transaction
    if transaction is None or transaction.implicit:
        return "idle"
    return "idle in transaction" if transaction.state is State.ACTIVE else "failed in transaction"


def _is_in_transaction(member: SessionHandle, transaction_id: str) -> bool:
    """Return whether a session's open transaction has this id."""
    transaction = member.transaction
    return transaction is not None and transaction.id == transaction_id
