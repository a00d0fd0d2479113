"""`db.transactions` begins and ends transactions, and lists and aborts those of other sessions."""

from __future__ import annotations

from types import TracebackType
from typing import TYPE_CHECKING

from ..gateway.gateway import Gateway
from ..parser.isolation import Isolation
from ..types import Parameters
from .activity import Activity
from .session_interface import OpenSession, SessionFactory

if TYPE_CHECKING:
    from ..gateway.results.result import Result


class OpenTransaction:
    """This is an open transaction in its own session. One thread at a time may use it.

    As a context manager, it commits on exit, or rolls back if the block raises.
    """

    def __init__(self, session: OpenSession, isolation: Isolation, *, read_only: bool) -> None:
        self._session = session
        self._ended = False
        mode = "READ ONLY" if read_only else "READ WRITE"
        session.execute(f"BEGIN ISOLATION LEVEL {isolation.upper()} {mode}")

    @property
    def session(self) -> str:
        """Return the session name that identifies the transaction in SHOW TRANSACTIONS and `kill`."""
        return self._session.name

    def execute(self, sql: str, parameters: Parameters = None) -> Result:
        """Run one statement. After an errors.Error, the transaction is failed unless it rolls back to a savepoint."""
        return self._session.execute(sql, parameters)

    def commit(self) -> None:
        """Commit atomically on all shards, and close the session. Raises errors.Error."""
        self._end("COMMIT")

    def rollback(self) -> None:
        """Roll back, and close the session."""
        self._end("ROLLBACK")

    def _end(self, verb: str) -> None:
        """Run COMMIT or ROLLBACK, and close the session even if that fails."""
        self._ended = True
        try:
            self._session.execute(verb)
        finally:
            self._session.close()

    def __enter__(self) -> OpenTransaction:
        return self

    def __exit__(
        self, kind: type[BaseException] | None, error: BaseException | None, trace: TracebackType | None
    ) -> None:
        if self._ended:
            return
        if kind is None:
            self.commit()
        else:
            self._ended = True
            self._session.close()


class Transactions(Activity):
    """This API manages transactions, each of which it begins in a new session from `open_session`."""

    def __init__(self, gateway: Gateway, open_session: SessionFactory) -> None:
        super().__init__(gateway)
        self._open = open_session

    def begin(
        self, isolation: Isolation | str = Isolation.READ_COMMITTED, *, read_only: bool = False
    ) -> OpenTransaction:
        """Begin a transaction in a new session, and return the object that runs its statements and ends it.

        `isolation` is `read committed`, `repeatable read` or `serializable`. Raises ValueError for any other level.
        """
        level = Isolation(isolation.lower())
        session = self._open()
        try:
            return OpenTransaction(session, level, read_only=read_only)
        except BaseException:
            session.close()
            raise
