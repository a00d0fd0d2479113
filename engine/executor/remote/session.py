"""A `RemoteSession` is one connection to a session on another node, with the settings that were sent to it.

Forwarding to the primary and the sessions in groups are both built on it. Each defines what a lost connection means for
its transaction.
"""

from __future__ import annotations

from collections.abc import Callable, Mapping
from contextlib import suppress
from dataclasses import field, replace
from typing import TYPE_CHECKING

from ...errors import Error, OperationalError, SerializationError
from ...gateway.lock_waits import label
from ...lazy import dataclass
from ...node_requests import Execute
from ...tasks import complete
from ...types import quote_identifier
from .forwarded_settings import Setting

if TYPE_CHECKING:
    from ...gateway.services.cluster import PrimarySession
    from ...gateway.services.sessions import Client
    from ..session_state import SessionState

_UNKNOWN: Setting = ("", None)


@dataclass(eq=False, slots=True)
class RemoteSession:
    """A `RemoteSession` pairs a connection to another node with its settings and temporary tables there.

    One thread uses it, but any thread may cancel or close it.
    """

    connection: PrimarySession
    settings: dict[str, Setting] = field(default_factory=dict)
    temporary_tables: set[str] = field(default_factory=set)
    """These tables were created remotely for a statement, and must still be dropped."""

    def configure(self, wanted: Mapping[str, Setting], sql_of: Callable[[str, Setting], str]) -> None:
        """Send the settings whose remote values differ, in order and in one round trip. Raises errors.Error."""
        changed = {name: setting for name, setting in wanted.items() if self.settings.get(name) != setting}
        if requests := [Execute(sql_of(name, setting)) for name, setting in changed.items()]:
            # An error does not say which of them have taken effect.
            self.settings.update(dict.fromkeys(changed, _UNKNOWN))
            complete(self.connection.submit(requests)).close()
            self.settings.update(changed)

    def forget(self, name: str) -> None:
        """Mark the remote value of a setting as unknown, so that `configure` resends it."""
        self.settings[name] = _UNKNOWN

    def clean_up(self, sql: str) -> None:
        """Run a cleanup such as ROLLBACK remotely. If it fails, close the connection, which releases everything."""
        try:
            self.connection.execute(sql).close()
        except Error:
            self.connection.close()

    def drop_temporary_tables(self) -> None:
        """Drop the recorded temporary tables, outside a transaction. This never raises."""
        while self.temporary_tables:
            self.clean_up(f"DROP TABLE IF EXISTS {self.temporary_tables.pop()}")

    def cancel(self) -> None:
        """Cancel the remote statement. A lost connection is reported to the thread that waits for the statement."""
        with suppress(Error):
            self.connection.cancel()


def primary_changed(group: str = "") -> SerializationError:
    """Return the error for a transaction that was lost with the primary of the cluster, or of a group."""
    whose = group and f" of replication group {quote_identifier(group)}"
    return SerializationError(
        f"transaction aborted: the primary{whose} has changed",
        hint="Nothing was committed. Retry the transaction.",
    )


def labelled(state: SessionState, client: Client) -> Client:
    """Label the client of a remote session with the originating session, for deadlock detection across groups."""
    cluster = state.gateway.cluster
    if state.client.node and client.application.startswith(label(state.client.node, "")):
        return client  # This session already acts for a session of another node.
    name = label(None if cluster is None else cluster.node, state.connections.transactions.session)
    return replace(client, application=f"{name} {client.application}".strip())


def unknown_outcome(error: Error, sqlstate: str) -> OperationalError:
    """Return the error for a statement (40003) or COMMIT (08007) whose request or reply was lost."""
    what = "ending the transaction" if sqlstate == "08007" else "running the statement"
    return OperationalError(
        f"lost the connection to the primary while {what}: the outcome is unknown",
        sqlstate=sqlstate,
        detail=error.message,
        hint="Check whether the changes were applied before retrying.",
        outcome_known=False,
    )
