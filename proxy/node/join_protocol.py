"""A new node joins a cluster by asking a member, which registers it and assigns its number.

The new node starts as a non-voting learner of the coordination group, and asks to be promoted once it has caught up.
Joining is idempotent, so a node gets the same number from any member. `data_replica.py` adds the node to the database's
Raft group, with a copy of the files.
"""

from __future__ import annotations

import json
import logging
import time
from collections.abc import Callable, Iterable, Iterator, Sequence
from typing import Protocol

from duckraft.engine.consensus.api import Change, ChangeKind, Member
from duckraft.engine.errors import Error, OperationalError, ProgrammingError, StoreUnavailableError
from duckraft.engine.lazy import dataclass

from .coordination import Coordination
from .links.links import Links
from .links.services import Peer

_SERVICE = "join"
_REQUEST_TIMEOUT_S = 15.0
_CHANGE_S = 10.0
_PAUSE_S = 0.1
_PERMANENT_SQLSTATES = frozenset({"0A000", "22023", "28000", "28P01", "42710", "55006"})
"""Errors with these SQLSTATEs are not retried, such as a wrong version or secret, or a name that is taken."""

log = logging.getLogger("duckraft.node")


class Group(Protocol):
    """A `Group` is a Raft group to which all members belong."""

    def change_membership(self, change: Change, timeout_s: float) -> None:
        """Add, promote or remove a Raft member, and wait for the commit. Raises StoreUnavailableError."""
        ...


@dataclass(frozen=True, slots=True)
class JoinResponse:
    """A `JoinResponse` is the response to a join request. `addresses` maps member numbers to addresses."""

    cluster: str
    number: int
    addresses: dict[int, str]


class Admission:
    """An `Admission` answers the join requests of other nodes. Until `open`, it asks them to retry."""

    def __init__(self, links: Links) -> None:
        self._links = links
        self._coordination: Coordination | None = None
        self._uses_etcd = False
        links.serve(_SERVICE, self._answer, joining=True)

    def open(self, coordination: Coordination, *, uses_etcd: bool) -> None:
        """Start admitting nodes, now that this node is a member."""
        self._uses_etcd, self._coordination = uses_etcd, coordination

    def _answer(self, peer: Peer, request: bytes) -> Iterable[bytes]:
        """Register a joining node as a learner, and reply with the cluster ID, its number and all addresses."""
        if self._coordination is None:
            raise OperationalError(
                "the remote node is not a member of a cluster yet", sqlstate="57P03", retryable=True
            )
        cluster, members = self._links.me.cluster, self._coordination.members
        asked = json.loads(request)
        _check_same_store(asked["etcd"], cluster if self._uses_etcd else "")
        self._coordination.check()  # A store that has lost a member could reuse its number.
        member = members.join(Member(peer.node.name, peer.node.id, asked["address"], asked["zone"]))
        self._coordination.change_membership(Change(ChangeKind.ADD_LEARNER, member.number), _CHANGE_S)
        addresses = {presence.member.number: presence.member.address for presence in members.members()}
        log.info("admitting node %s", self._links.shown(member.name))
        yield json.dumps({"cluster": cluster, "number": member.number, "addresses": addresses}).encode()


def _check_same_store(theirs: str, ours: str) -> None:
    """Raise ProgrammingError (22023) unless the joining node uses the same coordination store as this node.

    `theirs` and `ours` are the IDs of the clusters whose etcd keys the two nodes use, or "" without etcd.
    """
    if theirs == ours:
        return
    if not theirs:
        problem = "the cluster uses etcd as its coordination store, but this node has no --etcd"
        hint = "Start it with the --etcd and --etcd-prefix of the other nodes."
    elif not ours:
        problem = "the cluster uses the built-in coordination store, not etcd"
        hint = "Start the node without --etcd. etcd can be chosen only when a cluster is created."
    else:
        problem = "this node's etcd keys belong to a different cluster than the one it is joining"
        hint = "--join, --etcd and --etcd-prefix must refer to the same cluster."
    raise ProgrammingError(problem, sqlstate="22023", hint=hint)


def join(links: Links, asked: Sequence[str], address: str, zone: str, etcd: str = "") -> JoinResponse:
    """Ask members in turn until one admits this node; return the cluster ID, node number and addresses.

    `asked` has their addresses, and `address` is this node's advertised one. `etcd` is the ID of the cluster whose etcd
    keys it uses, or "". Raises errors.Error for a permanent rejection.
    """
    request = json.dumps({"address": address, "zone": zone, "etcd": etcd}).encode()
    logged: dict[str, str] = {}
    for target in _cycle_with_pause(asked):
        try:
            answer = json.loads(b"".join(links.ask(target, _SERVICE, request, _REQUEST_TIMEOUT_S)))
        except Error as error:
            if error.sqlstate in _PERMANENT_SQLSTATES:
                raise
            if error.message != logged.get(target):
                logged[target] = error.message
                log.info("cannot join through %s yet: %s", target, error.message)
            continue
        addresses = {int(number): str(address) for number, address in answer["addresses"].items()}
        return JoinResponse(answer["cluster"], answer["number"], addresses)
    raise ProgrammingError("no node to join was specified", sqlstate="22023")


def promote(groups: Sequence[Group], number: int, check: Callable[[], None]) -> None:
    """Promote a learner to voter in all Raft groups, waiting until it has caught up. `check` raises to give up."""
    for group in groups:
        while True:
            check()
            try:
                group.change_membership(Change(ChangeKind.PROMOTE, number), _CHANGE_S)
                break
            except StoreUnavailableError as error:
                log.warning("this node is not a voting member yet: %s", error.message)


def _cycle_with_pause(targets: Sequence[str]) -> Iterator[str]:
    """Cycle through the targets forever, pausing after each round."""
    while targets:
        yield from targets
        time.sleep(_PAUSE_S)
