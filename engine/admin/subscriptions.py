"""`db.subscriptions` manages live mirrors of PostgreSQL publications.

The methods run SQL statements, so they work on any node of a cluster. All raise errors.Error.
"""

from __future__ import annotations

import time
from collections.abc import Sequence

from ..errors import OperationalError, ProgrammingError, QueryCanceledError
from ..gateway.services.subscriptions import SubscriptionStatus, VerifiedTable
from ..retry import attempts
from ..types import quote_identifier, quote_string
from .session_interface import SessionFactory, execute_in_new_session

_POLL_S = 0.15


class Subscriptions:
    """This thread-safe API runs each subscription statement in a new session from `open_session`."""

    def __init__(self, open_session: SessionFactory) -> None:
        self._open = open_session

    def create(
        self,
        name: str,
        connection: str,
        publications: str | Sequence[str],
        *,
        copy_data: bool = True,
        enabled: bool = True,
        create_slot: bool = True,
        slot_name: str | None = None,
        on_schema_change: str = "follow",
        failover: bool = False,
    ) -> None:
        """Start mirroring publications, without waiting for the copy. `connection` is a libpq string or URL."""
        names = [publications] if isinstance(publications, str) else publications
        slot = "" if slot_name is None else f", slot_name = {quote_string(slot_name)}"
        execute_in_new_session(
            self._open,
            f"CREATE SUBSCRIPTION {quote_identifier(name)} CONNECTION {quote_string(connection)}"
            f" PUBLICATION {', '.join(map(quote_identifier, names))}"
            f" WITH (copy_data = {copy_data}, enabled = {enabled}, create_slot = {create_slot}{slot},"
            f" on_schema_change = {quote_string(on_schema_change)}, failover = {failover})",
        )

    def enable(self, name: str) -> None:
        """Resume a subscription that was paused or stopped by an error."""
        self._alter(name, "ENABLE")

    def disable(self, name: str) -> None:
        """Pause a subscription. The publisher retains WAL meanwhile."""
        self._alter(name, "DISABLE")

    def refresh(self, name: str, *, copy_data: bool = True, resync: bool = False) -> None:
        """Add and release tables to match the publications, and recopy tables that could not be kept in sync."""
        self._alter(name, f"REFRESH PUBLICATION WITH (copy_data = {copy_data}, resync = {resync})")

    def verify(self, name: str) -> list[VerifiedTable]:
        """Compare the count and checksum of each table with the publisher's."""
        rows = execute_in_new_session(self._open, f"VERIFY SUBSCRIPTION {quote_identifier(name)}").fetchall()
        return [VerifiedTable(*row) for row in rows]

    def set_connection(self, name: str, connection: str) -> None:
        """Change the connection parameters for the same publisher, for example its password."""
        self._alter(name, f"CONNECTION {quote_string(connection)}")

    def drop(self, name: str, *, if_exists: bool = False) -> None:
        """Drop a subscription and its replication slot. Its tables stay."""
        execute_in_new_session(
            self._open, f"DROP SUBSCRIPTION {'IF EXISTS ' * if_exists}{quote_identifier(name)}"
        )

    def statuses(self) -> list[SubscriptionStatus]:
        """Return the status of every subscription, sorted by name."""
        return [
            SubscriptionStatus(*row)
            for row in execute_in_new_session(self._open, "SHOW SUBSCRIPTIONS").fetchall()
        ]

    def status(self, name: str) -> SubscriptionStatus:
        """Return the status of one subscription. Raises ProgrammingError (42704) if it does not exist."""
        for status in self.statuses():
            if status.name == name.lower():
                return status
        raise ProgrammingError(f'subscription "{name}" does not exist', sqlstate="42704")

    def wait(self, name: str, timeout_s: float | None = None) -> SubscriptionStatus:
        """Wait until queries see everything that the publisher had committed and flushed before this call.

        Raises OperationalError (55000) if the subscription is disabled, stops or cannot copy a table, and
        QueryCanceledError on timeout.
        """
        began_s = time.monotonic()
        for _ in attempts(timeout_s, _POLL_S):
            waited_s, status = time.monotonic() - began_s, self.status(name)
            if status.state in ("stopped", "disabled"):
                reason = f": {status.error}" if status.error else ""
                raise OperationalError(
                    f'subscription "{name}" is {status.state}{reason}', sqlstate="55000", hint=status.hint
                )
            if status.state == "streaming" and status.error:
                raise OperationalError(
                    f'subscription "{name}" cannot copy {status.error}', sqlstate="55000", hint=status.hint
                )
            if status.state == "streaming" and status.lag_s is not None and status.lag_s < waited_s:
                return status
        raise QueryCanceledError(f'subscription "{name}" has not caught up in time', detail=status.error)

    def _alter(self, name: str, action: str) -> None:
        """Run ALTER SUBSCRIPTION with the given action, in a new session."""
        execute_in_new_session(self._open, f"ALTER SUBSCRIPTION {quote_identifier(name)} {action}")
