"""This node as a guest in the cluster of a group: it has sessions there, and is no member.

Promises: a session for changes is at the primary, or where that was a moment ago. What there is to know of
the group is asked for when somebody needs it; a guest whom nobody needs sends nothing.
Leaves to others: which groups there are (`groups.py`), the sessions themselves (`sessions.py`).
"""

from __future__ import annotations

import threading
import time
from collections.abc import Callable, Generator, Iterable, Sequence
from contextlib import closing

from duckraft.engine.consensus.coordination.groups import Group, node_of_member
from duckraft.engine.errors import Error, OperationalError
from duckraft.engine.gateway.services.sessions import Client
from duckraft.engine.types import Row, quote_identifier

from ..links.identity import Credentials, NodeIdentity
from ..links.links import Links
from ..sessions import NodeSession, NodeSessions
from .standing import Standing, ask_standing

_GUESTS = 1 << 30
"""Their numbers are higher than those of all members."""
_ASK_S, _RUN_S = 0.5, 1.0
_LAST = 2
_SILENT_S = 1.25
"""Quiet nodes are pinged at least once a second."""
_NEEDED_S = 10.0
"""For so long after its last use, a guest without sessions goes on pinging."""
_KNOWN_S = 0.2
"""For so long a primary is taken for granted."""
_HEARD_S = 5.0
"""And for so long who else is there, unless one falls silent."""


class Guest:
    """Until `close`. Any thread may call its methods.

    me: who this node is in its own cluster. group: whose addresses may change. on_loss: as in `Links`.
    """

    def __init__(
        self,
        me: NodeIdentity,
        credentials: Credentials,
        group: Group,
        on_loss: Callable[[], None] = lambda: None,
    ) -> None:
        # A number is one node's for good, while another may get its name.
        itself = NodeIdentity(group.id, _GUESTS + me.number, f"guest {me.number}", me.id)
        self.group = group
        """As it was noted last."""
        self._links = Links(itself, credentials, cluster=f'the group "{group.name}"', shown=node_of_member)
        self._links.on_loss = on_loss
        self._sessions = NodeSessions(self._links)
        self._asking = threading.Lock()
        self._known: dict[str, Standing] = {}
        """The members, by their addresses."""
        self._primary: Standing | None = None
        self._known_until_s = 0.0
        self._heard_until_s = 0.0
        self._needed_s = time.monotonic()

    def close(self) -> None:
        """End all sessions there. Closing twice is fine."""
        self._links.close()

    def open_session(self, client: Client, timeout_s: float) -> NodeSession | None:
        """A session at the primary; None if there is none now. timeout_s: for a node that does not answer."""
        with self._asking:
            if (
                self._primary is None
                or time.monotonic() > self._known_until_s
                or self._is_silent(self._primary)
            ):
                self.standing()
            primary = self._primary
        return None if primary is None else self.open_at(primary, client, timeout_s)

    def open_at(self, member: Standing, client: Client, timeout_s: float) -> NodeSession | None:
        """A session at a member; None if it cannot be reached."""
        self._need()
        try:
            session = self._sessions.open_as_its_own(member.number, client, timeout_s)
        except OperationalError:
            self._known_until_s = self._heard_until_s = 0.0
            return None
        session.whose, session.place = f'the group "{self.group.name}"', member.address
        return session

    def present(self) -> Sequence[Standing]:
        """The members that are there, as was told a while ago: the primary first."""
        with self._asking:
            if time.monotonic() > self._heard_until_s:
                self.standing()
                self._heard_until_s = time.monotonic() + _HEARD_S
        found = (one for one in self._known.values() if one.is_present and not self._is_silent(one))
        return sorted(found, key=lambda one: not one.is_primary)

    def is_complete(self) -> bool:
        """Whether each node of the group has a member that votes. It asks only if that was not so last."""
        if not self._has_all(self._known.values()):
            self.standing()
        return self._has_all(self._known.values())

    def _has_all(self, members: Iterable[Standing]) -> bool:
        return {node_of_member(one.name) for one in members if one.is_present}.issuperset(self.group.nodes)

    def execute(self, *statements: str) -> list[Row]:
        """Run statements at the primary, as who may do everything: the rows of the last. Raises errors.Error."""
        session = self.open_session(Client(), _RUN_S)
        if session is None:
            raise self._no_primary()
        rows: list[Row] = []
        with session:
            for statement in statements:
                rows = session.execute(statement).fetchall()
        return rows

    def ask(self, service: str, request: bytes, timeout_s: float) -> Generator[bytes, None, None]:
        """What the last known primary answers, as `Links.ask` gives it. Raises errors.Error; then the next is found."""
        with self._asking:
            if self._primary is None or self._is_silent(self._primary):
                self.standing()
            primary = self._primary
        if primary is None:
            raise self._no_primary()
        try:
            with closing(self._links.ask(primary.number, service, request, timeout_s)) as pieces:
                yield from pieces
        except Error:
            with self._asking:
                self.standing()
            raise

    def _no_primary(self) -> OperationalError:
        return OperationalError(
            f'the group "{self.group.name}" has no primary at the moment', sqlstate="57P03", retryable=True
        )

    def release(self, members: Iterable[str]) -> None:
        """Have some belong to the group's cluster no longer, whether they are there or not. Raises errors.Error."""
        for member in members:
            self.execute(f"DRAIN NODE {quote_identifier(member)}")
            self._known_until_s = 0.0  # It may have been the primary.
            self.execute(f"REMOVE NODE {quote_identifier(member)}")

    def standing(self) -> Sequence[Standing]:
        """The members of the group's cluster, as the first tells that knows a primary; else as any does."""
        self._need()
        told: Sequence[Standing] = ()
        for address in sorted(self.group.addresses.values(), key=self._turn):
            if told and self._turn(address) == _LAST:
                break  # It would be heard by now if it were back.
            try:
                told = ask_standing(self._links, address, _ASK_S) or told
            except Error:
                continue
            for one in told:
                self._links.learn(one.number, one.address)
            self._known = {one.address: one for one in told}
            self._primary = next((one for one in told if one.is_primary), None)
            if self._primary is not None:
                self._known_until_s = time.monotonic() + _KNOWN_S
                return told
        self._primary = None
        return told

    def stopped_by_disks(self) -> Sequence[str]:
        """The members whose disks were full when it was last asked, if the others are too few for a primary."""
        members = list(self._known.values())
        full = [one.name for one in members if one.is_full]
        return full if 2 * len(full) >= len(members) else []

    def without_quorum_s(self) -> float:
        """For how long most of the members have been silent; 0 if they are not, or that is not known."""
        heard_s = sorted(
            (self._links.last_heard_s(one.number) or 0.0 for one in self._known.values()), reverse=True
        )
        last_s = heard_s[len(heard_s) // 2] if heard_s else 0.0
        return time.monotonic() - last_s if last_s else 0.0

    def look(self) -> None:
        """End the sessions at a node that is silent, once another one is the primary: nobody need wait for it."""
        used = [one for one in self._known.values() if self._sessions.has_some(one.number)]
        self._links.watch(bool(used) or time.monotonic() < self._needed_s + _NEEDED_S)
        silent = list(filter(self._is_silent, used))
        if not silent:
            return
        self.standing()
        for one in silent:
            if self._primary is not None and self._primary.number != one.number:
                self._sessions.give_up(one.number)

    def _need(self) -> None:
        self._needed_s = time.monotonic()
        self._links.watch(True)

    def _is_silent(self, node: Standing) -> bool:
        heard_s = self._links.last_heard_s(node.number)
        return heard_s is not None and time.monotonic() - heard_s > _SILENT_S

    def _turn(self, address: str) -> int:
        """When a node is asked: first who was the primary, last who is silent."""
        node = self._known.get(address)
        if node is None:
            return 1
        return _LAST if self._is_silent(node) else 1 - node.is_primary
