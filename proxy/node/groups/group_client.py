"""A group client lets a node open sessions in a replication group without being a member of it.

A session for writes is opened on the group's primary, or on the member that was the primary a moment ago. The group's
status is fetched on demand, so an unused client sends nothing. `groups.py` tracks which groups exist, and `sessions.py`
implements the sessions.
"""

from __future__ import annotations

import threading
import time
from collections.abc import Callable, Generator, Iterable, Sequence
from contextlib import closing

from duckraft.engine.api import Client
from duckraft.engine.consensus.api import Group, node_of_member
from duckraft.engine.errors import Error, OperationalError
from duckraft.engine.types import Row, quote_identifier

from ..links.identity import Credentials, NodeIdentity
from ..links.links import Links
from ..sessions import NodeSession, NodeSessions
from .member_status import MemberStatus, fetch_member_status

_FIRST_CLIENT_NUMBER = 1 << 30
"""The node numbers of a group's clients start here, above the numbers of all members."""
_ASK_S, _RUN_S = 0.5, 1.0
_LAST = 2
_SILENT_S = 1.25
"""Quiet nodes are pinged at least once a second."""
_IDLE_PING_S = 10.0
"""A client without sessions keeps pinging for this long after its last use."""
_PRIMARY_TTL_S = 0.2
"""The identity of the primary is cached for this long."""
_MEMBERS_TTL_S = 5.0
"""The list of live members is cached for this long. Members that fall silent are left out sooner."""


class GroupClient:
    """A `GroupClient` is this node's thread-safe client of one replication group.

    `me` is the node's identity in its own cluster. The addresses in `group` may change. `on_loss` is passed to `Links`.
    """

    def __init__(
        self,
        me: NodeIdentity,
        credentials: Credentials,
        group: Group,
        on_loss: Callable[[], None] = lambda: None,
    ) -> None:
        # Node numbers are never reused, whereas names can be.
        itself = NodeIdentity(group.id, _FIRST_CLIENT_NUMBER + me.number, f"guest {me.number}", me.id)
        self.group = group
        """This is the latest known record of the group."""
        self._links = Links(itself, credentials, cluster=f'the group "{group.name}"', shown=node_of_member)
        self._links.on_loss = on_loss
        self._sessions = NodeSessions(self._links)
        self._status_lock = threading.Lock()
        self._known: dict[str, MemberStatus] = {}
        """This maps each member's address to its status."""
        self._primary: MemberStatus | None = None
        self._primary_expires_s = 0.0
        self._members_expire_s = 0.0
        self._last_used_s = time.monotonic()

    def close(self) -> None:
        """End all sessions in the group. This is idempotent."""
        self._links.close()

    def open_session(self, client: Client, timeout_s: float) -> NodeSession | None:
        """Open a session on the primary, or return None if no primary is available.

        `timeout_s` limits the wait for an unresponsive node.
        """
        with self._status_lock:
            if (
                self._primary is None
                or time.monotonic() > self._primary_expires_s
                or self._is_silent(self._primary)
            ):
                self.fetch_status()
            primary = self._primary
        return None if primary is None else self.open_at(primary, client, timeout_s)

    def open_at(self, member: MemberStatus, client: Client, timeout_s: float) -> NodeSession | None:
        """Open a session on `member`, or return None if it is unreachable."""
        self._mark_used()
        try:
            session = self._sessions.open_as_local_client(member.number, client, timeout_s)
        except OperationalError:
            self._primary_expires_s = self._members_expire_s = 0.0
            return None
        session.whose, session.place = f'the group "{self.group.name}"', member.address
        return session

    def present(self) -> Sequence[MemberStatus]:
        """Return the live members according to the cached status, with the primary first."""
        with self._status_lock:
            if time.monotonic() > self._members_expire_s:
                self.fetch_status()
                self._members_expire_s = time.monotonic() + _MEMBERS_TTL_S
        found = (
            member for member in self._known.values() if member.is_present and not self._is_silent(member)
        )
        return sorted(found, key=lambda member: not member.is_primary)

    def is_complete(self) -> bool:
        """Return whether every node of the group has a live voting member, refreshing a cached negative answer."""
        if not self._has_all(self._known.values()):
            self.fetch_status()
        return self._has_all(self._known.values())

    def _has_all(self, members: Iterable[MemberStatus]) -> bool:
        """Return whether every node of the group has a live member among these."""
        return {node_of_member(member.name) for member in members if member.is_present}.issuperset(
            self.group.nodes
        )

    def execute(self, *statements: str) -> list[Row]:
        """Run statements on the primary as a superuser, and return the rows of the last. Raises errors.Error."""
        session = self.open_session(Client(), _RUN_S)
        if session is None:
            raise self._no_primary()
        rows: list[Row] = []
        with session:
            for statement in statements:
                rows = session.execute(statement).fetchall()
        return rows

    def ask(self, service: str, request: bytes, timeout_s: float) -> Generator[bytes]:
        """Send a request to the last known primary and yield the response, as `Links.ask` does.

        Raises errors.Error, after looking up the current primary for the next call.
        """
        with self._status_lock:
            if self._primary is None or self._is_silent(self._primary):
                self.fetch_status()
            primary = self._primary
        if primary is None:
            raise self._no_primary()
        try:
            with closing(self._links.ask(primary.number, service, request, timeout_s)) as pieces:
                yield from pieces
        except Error:
            with self._status_lock:
                self.fetch_status()
            raise

    def _no_primary(self) -> OperationalError:
        """Return the retryable error (57P03) that the group currently has no primary."""
        return OperationalError(
            f'the group "{self.group.name}" has no primary at the moment', sqlstate="57P03", retryable=True
        )

    def release(self, members: Iterable[str]) -> None:
        """Drain members and remove them from the group, whether or not they are live. Raises errors.Error."""
        for member in members:
            self.execute(f"DRAIN NODE {quote_identifier(member)}")
            self._primary_expires_s = 0.0  # The drained member may have been the primary.
            self.execute(f"REMOVE NODE {quote_identifier(member)}")

    def fetch_status(self) -> Sequence[MemberStatus]:
        """Fetch the status of the group's members from the first node that knows a primary, or else from any."""
        self._mark_used()
        statuses: Sequence[MemberStatus] = ()
        for address in sorted(self.group.addresses.values(), key=self._poll_order):
            if statuses and self._poll_order(address) == _LAST:
                break  # A silent node would have been heard from if it were back.
            try:
                statuses = fetch_member_status(self._links, address, _ASK_S) or statuses
            except Error:
                continue
            for member in statuses:
                self._links.learn(member.number, member.address)
            self._known = {member.address: member for member in statuses}
            self._primary = next((member for member in statuses if member.is_primary), None)
            if self._primary is not None:
                self._primary_expires_s = time.monotonic() + _PRIMARY_TTL_S
                return statuses
        self._primary = None
        return statuses

    def stopped_by_disks(self) -> Sequence[str]:
        """Return the members with full disks if that leaves the group without a quorum, or else []."""
        members = list(self._known.values())
        full = [member.name for member in members if member.is_full]
        return full if 2 * len(full) >= len(members) else []

    def without_quorum_s(self) -> float:
        """Return the seconds since a majority of the group's members was last heard from, or 0 if unknown."""
        heard_s = sorted(
            (self._links.last_heard_s(member.number) or 0.0 for member in self._known.values()), reverse=True
        )
        last_s = heard_s[len(heard_s) // 2] if heard_s else 0.0
        return time.monotonic() - last_s if last_s else 0.0

    def tick(self) -> None:
        """Abort the sessions on a silent node once another node is the primary, so that they stop waiting."""
        used = [member for member in self._known.values() if self._sessions.has_open_sessions(member.number)]
        self._links.watch(bool(used) or time.monotonic() < self._last_used_s + _IDLE_PING_S)
        silent = list(filter(self._is_silent, used))
        if not silent:
            return
        self.fetch_status()
        for status in silent:
            if self._primary is not None and self._primary.number != status.number:
                self._sessions.give_up(status.number)

    def _mark_used(self) -> None:
        """Record that the group is in use, so that its members are pinged for at least `_IDLE_PING_S`."""
        self._last_used_s = time.monotonic()
        self._links.watch(True)

    def _is_silent(self, node: MemberStatus) -> bool:
        """Return whether a member that was heard from before has been silent for more than `_SILENT_S`."""
        heard_s = self._links.last_heard_s(node.number)
        return heard_s is not None and time.monotonic() - heard_s > _SILENT_S

    def _poll_order(self, address: str) -> int:
        """Return the sort key for polling a node: the last primary comes first, and silent nodes last."""
        node = self._known.get(address)
        if node is None:
            return 1
        return _LAST if self._is_silent(node) else 1 - node.is_primary
