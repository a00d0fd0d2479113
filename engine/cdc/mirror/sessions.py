"""Subscriptions write through special sessions, which alone may modify mirrored tables."""

from __future__ import annotations

from collections.abc import Callable, Iterator
from contextlib import closing, contextmanager
from typing import TYPE_CHECKING, Protocol

from ... import interruption
from ...gateway.services.sessions import Client

if TYPE_CHECKING:
    import pyarrow as pa

    from ...executor.context import Context
    from ...gateway.results.result import Result
    from ...types import Parameters


class LocalSession(Protocol):
    """This is the part of a `Session` that subscriptions use."""

    context: Context
    is_counted: bool

    def execute(
        self,
        sql: str,
        parameters: Parameters = None,
        rows: pa.RecordBatchReader | None = None,
        *,
        written: str | None = None,
    ) -> Result:
        """Run one statement, which may read `rows` as the table `INPUT_ROWS`. Raises errors.Error."""

    def cancel(self) -> None:
        """Stop the running statement, from any thread."""

    def close(self) -> None:
        """Close the session, and roll back its transaction."""


OpenSession = Callable[[Client], LocalSession]


@contextmanager
def subscriber_session(open_session: OpenSession, name: str, user: str = "") -> Iterator[LocalSession]:
    """Yield a session that may write to mirrored tables, and close it afterwards.

    Cancels of the calling statement reach it, and `user` owns new tables.
    """
    with closing(open_session(Client(user, application=f"subscription {name}"))) as session:
        session.is_counted, session.context.connections.is_subscriber = False, True
        with interruption.wake_on_cancel(session.cancel):
            yield session
