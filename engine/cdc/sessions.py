"""Subscriptions and sources write through sessions of their own. Only a subscription's may modify mirrored tables."""

from __future__ import annotations

from collections.abc import Callable, Iterator
from contextlib import closing, contextmanager
from typing import TYPE_CHECKING, Protocol

from .. import interruption
from ..gateway.services.sessions import Client

if TYPE_CHECKING:
    import pyarrow as pa

    from ..catalog.sources import KafkaSource
    from ..executor.context import Context
    from ..gateway.results.query_start import WantsArrow
    from ..gateway.results.result import Result
    from ..types import Parameters


class LocalSession(Protocol):
    """This is the part of a `Session` that subscriptions and sources use."""

    context: Context
    is_counted: bool

    def execute(
        self,
        sql: str,
        parameters: Parameters = None,
        rows: pa.RecordBatchReader | pa.RecordBatch | None = None,
        *,
        arrow: WantsArrow | None = None,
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
    with _session(open_session, Client(user, application=f"subscription {name}")) as session:
        session.context.connections.is_subscriber = True
        yield session


@contextmanager
def source_session(open_session: OpenSession, source: KafkaSource) -> Iterator[LocalSession]:
    """Yield a session in which a message means the same on every node, and close it afterwards."""
    with _session(open_session, Client(application=f"source {source.name}")) as session:
        session.execute("SET SESSION TimeZone = 'UTC'")
        yield session


@contextmanager
def _session(open_session: OpenSession, client: Client) -> Iterator[LocalSession]:
    """Yield a session that is left out of the statistics, and that cancels of the calling statement reach."""
    with closing(open_session(client)) as session, interruption.wake_on_cancel(session.cancel):
        session.is_counted = False
        yield session
