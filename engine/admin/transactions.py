"""`db.transactions`: beginning and ending transactions, and seeing and ending those of others."""

from __future__ import annotations

from types import TracebackType
from typing import TYPE_CHECKING

from ..gateway.gateway import Gateway
from ..parser.isolation import Isolation
from ..types import Parameters
from .activity import Activity
from .hosts import Open, OpenSession

if TYPE_CHECKING:
    from ..gateway.results.result import Result


class OpenTransaction:
    """A transaction that was begun, in a session of its own; as a context manager it commits at the end.

    If the block raises, it is rolled back. Used by one thread at a time.
    """

    def __init__(self, session: OpenSession, isolation: Isolation, *, read_only: bool) -> None:
        self._session = session
        self._ended = False
        mode = "READ ONLY" if read_only else "READ WRITE"
        session.execute(f"BEGIN ISOLATION LEVEL {isolation.upper()} {mode}")

    @property
    def session(self) -> str:
        """The name of its session, which SHOW TRANSACTIONS and `kill` know it by."""
        return self._session.name

    def execute(self, sql: str, parameters: Parameters = None) -> Result:
        """Run one statement in it. Raises errors.Error; the transaction has failed then, but for its savepoints."""
        return self._session.execute(sql, parameters)

    def commit(self) -> None:
        """Make its changes good on all shards. Raises errors.Error: then none is made."""
        self._end("COMMIT")

    def rollback(self) -> None:
        """Undo its changes."""
        self._end("ROLLBACK")

    def _end(self, verb: str) -> None:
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
    """The transactions of a database. open_session: opens a session for one."""

    def __init__(self, gateway: Gateway, open_session: Open) -> None:
        super().__init__(gateway)
        self._open = open_session

    def begin(
        self, isolation: Isolation | str = Isolation.READ_COMMITTED, *, read_only: bool = False
    ) -> OpenTransaction:
        """Begin a transaction. isolation: `read committed`, `repeatable read` or `serializable`.

        Raises ValueError for another one.
        """
        level = Isolation(isolation.lower())
        session = self._open()
        try:
            return OpenTransaction(session, level, read_only=read_only)
        except BaseException:
            session.close()
            raise
