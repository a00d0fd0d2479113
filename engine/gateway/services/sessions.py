"""The sessions of a database as they see each other: what each is doing, and how one is stopped.

Leaves to others: what a session does when it is told to stop (`session.py`), showing all this
(`admin/system_tables/activity.py`).
"""

from __future__ import annotations

import threading
from collections.abc import Sequence
from dataclasses import field
from typing import Protocol

from ...errors import QueryCanceledError
from ...interruption import Running
from ...lazy import dataclass
from ...parser.dialect import Dialect
from ...planner.costs import Step
from ...transactions.transaction import State, Transaction


@dataclass(frozen=True, slots=True)
class Client:
    """Who a session works for. Without arguments: the program that embeds the database, which may do everything.

    user: the role that has logged in; empty where there are no users. protocol: `embedded`, or that of a listener.
    address: where it comes from, such as `127.0.0.1:50412`; empty for this process. application: what it says it is.
    node: the node of the cluster that it is connected to, if that is another one and sends on what changes something.
    identity: that of the role when it logged in; a later one of the same name is somebody else. is_reader:
    that node sends nothing but reads, for which it has chosen this one.
    """

    user: str = ""
    protocol: str = "embedded"
    address: str = ""
    application: str = ""
    node: str = ""
    identity: str = field(default="", compare=False)
    is_reader: bool = False
    role: str = ""
    """SET ROLE has chosen it. `AccessControl` checks at each use that the user may have it."""

    @property
    def current_user(self) -> str:
        """This is the name of the role whose privileges apply."""
        return self.role or self.user


class Member(Protocol):
    """A session, for any thread at any time."""

    @property
    def client(self) -> Client:
        """Who it works for."""
        ...

    @property
    def name(self) -> str:
        """Unique among the sessions of the database."""
        ...

    @property
    def dialect(self) -> Dialect:
        """Whose SQL its statements are written in."""
        ...

    @property
    def statement(self) -> str:
        """The text of the statement that runs, or ran last."""
        ...

    @property
    def since(self) -> float:
        """When that statement began, in seconds since 1970."""
        ...

    @property
    def opened_at(self) -> float:
        """When the session was opened, in seconds since 1970."""
        ...

    @property
    def is_running(self) -> bool:
        """Whether it still runs, or its rows are still being read."""
        ...

    @property
    def transaction(self) -> Transaction | None:
        """The transaction that is open, of BEGIN or of the statement alone."""
        ...

    @property
    def running(self) -> Running | None:
        """The statement that a call of the session works on now."""
        ...

    def abort_for_restart(self) -> None:
        """Cancel the statement, abort the transaction and end the open results, because DuckDB is restarting."""
        ...

    def steps(self) -> Sequence[Step]:
        """How far the statement is, that runs or ran last, on the shards that it needs."""
        ...

    def cancel(self) -> None:
        """Stop the statement that runs, if one does."""
        ...

    def give_up(self, error: QueryCanceledError) -> None:
        """Stop the statement that runs, and undo the open transaction, both with this error."""
        ...

    def close(self) -> None:
        """End the session: what it runs is cancelled, its transaction rolled back, its locks are given up."""
        ...

    def end_transaction(self, error: QueryCanceledError) -> None:
        """Undo the open transaction as soon as may be; its session then gets this error until it rolls back."""
        ...

    def lose_locks(self) -> None:
        """The node is the primary no more, which alone keeps the locks of sessions: this one is told so."""
        ...


class Sessions:
    """Those that are open. Safe for threads."""

    def __init__(self) -> None:
        self._members: dict[str, Member] = {}
        self._lock = threading.Lock()

    def join(self, member: Member) -> None:
        """A session was opened."""
        with self._lock:
            self._members[member.name] = member

    def leave(self, member: Member) -> None:
        """It was closed."""
        with self._lock:
            self._members.pop(member.name, None)

    def members(self) -> list[Member]:
        """All of them, in the order in which they were opened."""
        with self._lock:
            return list(self._members.values())

    def statements(self) -> list[Running]:
        """Return the statements that sessions are working on now."""
        return [running for member in self.members() if (running := member.running) is not None]

    def find(self, identifier: str) -> Member | None:
        """The session of this name, or the one whose transaction has this id."""
        with self._lock:
            known = self._members.get(identifier)
        if known is not None:
            return known
        return next((one for one in self.members() if _is_in(one, identifier)), None)

    def statement_of(self, identifier: str) -> str:
        """The statement of that session; empty if there is none."""
        member = self.find(identifier)
        return "" if member is None else member.statement


def session_state(member: Member, *, waits: bool) -> str:
    """What a session is doing. waits: for a lock."""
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


def _is_in(member: Member, transaction_id: str) -> bool:
    transaction = member.transaction
    return transaction is not None and transaction.id == transaction_id
