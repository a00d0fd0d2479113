"""A session's repeated autocommit statements go straight to the node that owns their shard key.

That node runs a statement only if its session has the same state as the original one, which covers the cluster, the
user, the schema and the settings. In every other case the original connection is used. A write is never sent twice
unless the owner has reported that it did not run. Connections to owners are as secure as the original one.
"""

from __future__ import annotations

import time
from contextlib import suppress
from dataclasses import replace
from typing import TYPE_CHECKING, Any

from duckraft.engine.api import Result, WantsArrow, is_loopback
from duckraft.engine.cache import BoundedCache
from duckraft.engine.errors import Error, OperationalError, QueryCanceledError
from duckraft.engine.parser.api import StatementKind, classify, fingerprint
from duckraft.engine.types import Parameters

from ..lines.requests import FIND_ROUTE, REPORT_STATE, STATE_DIFFERS
from .login import log_in
from .routes import Route
from .session import RemoteSession
from .target import Target
from .wire import Wire

if TYPE_CHECKING:
    import pyarrow as pa

_MAX_SHAPES = 256
_CONNECT_TIMEOUT_S = 1.0
_BACKOFF_S, _BACKOFF_MAX_S = 10.0, 3600.0
SILENCE_S = 5.0
"""An owner that is silent for this long gets a ping, and counts as lost after as long again."""


class _OwnerSession(RemoteSession):
    """An `_OwnerSession` runs statements in place of another session. `state` is the last that it has reported."""

    state: str | None = None

    def _handle_route(self, fields: dict[str, Any]) -> None:
        """Record the state that the server reports."""
        self.state = fields.get("state")


class DirectSession(RemoteSession):
    """A `DirectSession` is a session on a cluster's node, with further connections to the owners of its keys."""

    def __init__(self, wire: Wire, target: Target) -> None:
        super().__init__(wire)
        self._target = target.encrypted() if wire.is_encrypted else target
        self._routes: BoundedCache[str, Route] = BoundedCache(_MAX_SHAPES)
        self._asked: Route | None = None
        self._state: str | None = None
        """The routes were found in this state of the session."""
        self._is_confirmed = False
        """This is true if the last statement on the original connection has reported that state."""
        self._owners: dict[str, _OwnerSession] = {}
        self._backoffs: dict[str, tuple[float, float]] = {}
        """This maps an address that has failed to the time of its next attempt and the length of the pause."""
        self._current: _OwnerSession | None = None
        self._is_cancelled = False

    def execute(
        self,
        sql: str,
        parameters: Parameters = None,
        rows: pa.RecordBatchReader | None = None,
        *,
        arrow: WantsArrow | None = None,
    ) -> Result:
        """Run one statement as `RemoteSession.execute` does. A write whose owner is lost raises 40003."""
        self._is_cancelled = False
        if not self.closed:
            self.set_aside()
        self._asked = None
        if rows is None and not self.in_transaction and (shape := fingerprint(sql)) is not None:
            if (route := self._routes.get(shape[0])) is None:
                route = self._routes[shape[0]] = Route()
            route.runs += 1
            if route.is_due:
                self._asked = route
            elif (
                self._is_confirmed
                and (address := route.owner(shape[1], parameters))
                and not self._wire.is_lost
            ):
                if (result := self._run_at(address, sql, parameters, arrow)) is not None:
                    return result
                self._check_cancelled()
        self._is_confirmed = False
        self._extra_fields = (
            {"route": FIND_ROUTE if self._asked else REPORT_STATE} if self._asked or self._state else {}
        )
        return super().execute(sql, parameters, rows, arrow=arrow)

    def _handle_route(self, fields: dict[str, Any]) -> None:
        """Record the session's state, and the route that was requested, if any."""
        if self._state not in (None, fields.get("state")):
            self._routes.clear()
        self._state = fields.get("state")
        self._is_confirmed = self._state is not None
        if self._asked is not None:
            client = fields.get("client")
            self._asked.learn(
                fields,
                [
                    owner if owner and self._is_safe(owner, client) else None
                    for owner in fields.get("owners", ())
                ],
            )

    def _is_safe(self, address: str, client: str | None) -> bool:
        """Return whether a connection to an address would be protected as well as the original one.

        Without verified TLS, that one may rely on a tunnel, which shows in the `client` address that the server sees,
        or on never leaving the machine.
        """
        if self._target.sslmode in ("verify-ca", "verify-full"):
            return True
        own, other = (endpoint.rpartition(":")[0].strip("[]") for endpoint in (self.address, address))
        return client == self.address and (is_loopback(other) or not is_loopback(own))

    def _run_at(
        self, address: str, sql: str, parameters: Parameters, arrow: WantsArrow | None
    ) -> Result | None:
        """Run a statement on an owner. Return None if it has had no effect and needs the original connection."""
        owner = self._current = self._owner(address)
        if owner is None:
            return None
        self._check_cancelled()
        self.statement, self.since, owner._extra_fields = sql, time.time(), {"if_state": self._state}
        try:
            return owner.execute(sql, parameters, arrow=arrow)
        except Error as error:
            # A node that is cut off from the others finds no primary (57P03), where the original one may.
            is_refused = error.sqlstate == STATE_DIFFERS or (
                error.sqlstate in ("57P01", "57P03") and error.retryable and error.outcome_known
            )
            if self.closed or not (is_refused or owner.closed):
                raise
            self._avoid(address)
            if error.sqlstate == "57P01" and not is_refused:  # An administrator has ended the session.
                self.close()
                raise
            if is_refused or classify(sql).kind is StatementKind.QUERY:
                return None
            raise OperationalError(
                f"lost the connection to the node at {address} while it ran the statement",
                sqlstate="40003",
                hint="Check whether the statement was applied before retrying it.",
                outcome_known=False,
            ) from None

    def _owner(self, address: str) -> _OwnerSession | None:
        """Return the session at an address, connecting if necessary, or None if there is no usable one."""
        if (owner := self._owners.get(address)) is not None and not owner.notice_loss():
            return owner
        if time.monotonic() < self._backoffs.get(address, (0.0, 0.0))[0]:
            return None
        with suppress(Error):
            wire = log_in(replace(self._target.at(address), connect_timeout_s=_CONNECT_TIMEOUT_S))
            wire.silence_s = SILENCE_S
            owner = _OwnerSession(wire)
            # The address may lead to an older node or another database, which would ignore `if_state`.
            owner._extra_fields, owner._notices = {"route": REPORT_STATE}, self._notices
            owner.execute("")
            if owner.state == self._state and not self.closed:
                self._backoffs.pop(address, None)
                self._owners[address] = owner
                return owner
            owner.close()
        self._avoid(address)
        return None

    def _avoid(self, address: str) -> None:
        """Disconnect from an address, and leave it alone for twice as long as the last time."""
        if (owner := self._owners.pop(address, None)) is not None:
            owner.close()
        pause_s = min(_BACKOFF_MAX_S, max(_BACKOFF_S, 2 * self._backoffs.get(address, (0.0, 0.0))[1]))
        self._backoffs[address] = time.monotonic() + pause_s, pause_s

    def _check_cancelled(self) -> None:
        """Raise QueryCanceledError if the statement was canceled while no node was running it."""
        if self._is_cancelled:
            raise QueryCanceledError("canceling statement due to user request")

    def set_aside(self) -> None:
        """Buffer or discard the pending replies of the last statement, wherever it ran."""
        if self._current is not None:
            with suppress(Error):  # The loss of an owner does not end this session.
                self._current.set_aside()
            self._current = None
        super().set_aside()

    def cancel(self) -> None:
        """Cancel the running statement, wherever it runs. Any thread may call this."""
        self._is_cancelled = True
        if (owner := self._current) is not None:
            with suppress(OperationalError):
                owner.cancel()
        super().cancel()

    @property
    def is_running(self) -> bool:
        """Return whether a statement is running or its rows are still being read."""
        return super().is_running or ((owner := self._current) is not None and owner.is_running)

    def close(self) -> None:
        """Close all connections of the session. This is idempotent."""
        super().close()
        for owner in list(self._owners.values()):
            owner.close()
