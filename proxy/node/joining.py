"""How a node comes to belong to a cluster: it asks a member, which enters it among the members and gives it a number.

The new node is a learner of the coordination group first, which has no vote; when it has caught up, it asks to be
promoted.
Promises: asking again does no harm, whoever is asked: a node has one number.
Leaves to others: the group that has the database, which a node joins with a copy of that (`data.py`).
"""

from __future__ import annotations

import json
import logging
import time
from collections.abc import Callable, Iterable, Iterator, Sequence
from typing import Protocol

from duckraft.engine.consensus.coordination.membership import Member
from duckraft.engine.consensus.raft.membership import Change, ChangeKind
from duckraft.engine.errors import Error, OperationalError, ProgrammingError, StoreUnavailableError
from duckraft.engine.lazy import dataclass

from .coordination import Coordination
from .links.links import Links
from .links.services import Peer

_SERVICE = "join"
_ANSWER_S = 15.0
_CHANGE_S = 10.0
_PAUSE_S = 0.1
_FINAL = frozenset({"0A000", "22023", "28000", "28P01", "42710", "55006"})
"""SQLSTATEs of refusals that time does not heal: another version, another secret, a name that is taken."""

log = logging.getLogger("duckraft.node")


class Group(Protocol):
    """A Raft group to which all members belong."""

    def change_membership(self, change: Change, timeout_s: float) -> None:
        """Return when the change is committed. Raises StoreUnavailableError."""
        ...


@dataclass(frozen=True, slots=True)
class Joined:
    """What a new member is told. addresses: of the members, by number."""

    cluster: str
    number: int
    addresses: dict[int, str]


class Admission:
    """Lets other nodes join by way of this one. Until `open`, they are told to come again."""

    def __init__(self, links: Links) -> None:
        self._links = links
        self._coordination: Coordination | None = None
        self._uses_etcd = False
        links.serve(_SERVICE, self._answer, joining=True)

    def open(self, coordination: Coordination, *, uses_etcd: bool) -> None:
        """This node belongs to the cluster."""
        self._uses_etcd, self._coordination = uses_etcd, coordination

    def _answer(self, peer: Peer, request: bytes) -> Iterable[bytes]:
        if self._coordination is None:
            raise OperationalError(
                "the remote node is not a member of a cluster yet", sqlstate="57P03", retryable=True
            )
        cluster, members = self._links.me.cluster, self._coordination.members
        asked = json.loads(request)
        _check_same_store(asked["etcd"], cluster if self._uses_etcd else "")
        self._coordination.check()  # Or it could give the number of a member that it has lost.
        member = members.join(Member(peer.node.name, peer.node.id, asked["address"], asked["zone"]))
        self._coordination.change_membership(Change(ChangeKind.ADD_LEARNER, member.number), _CHANGE_S)
        addresses = {one.member.number: one.member.address for one in members.members()}
        log.info("admitting node %s", self._links.shown(member.name))
        yield json.dumps({"cluster": cluster, "number": member.number, "addresses": addresses}).encode()


def _check_same_store(its: str, ours: str) -> None:
    """Nodes must agree on where they agree. its, ours: the cluster whose keys a node uses in etcd; "" if it uses none.

    Raises ProgrammingError (22023).
    """
    if its == ours:
        return
    if not its:
        problem = "the cluster uses etcd as its coordination store, but this node has no --etcd"
        hint = "Start it with the --etcd and --etcd-prefix of the other nodes."
    elif not ours:
        problem = "the cluster uses the built-in coordination store, not etcd"
        hint = "Start the node without --etcd. etcd can be chosen only when a cluster is created."
    else:
        problem = "this node's etcd keys belong to a different cluster than the one it is joining"
        hint = "--join, --etcd and --etcd-prefix must refer to the same cluster."
    raise ProgrammingError(problem, sqlstate="22023", hint=hint)


def join(links: Links, asked: Sequence[str], address: str, zone: str, etcd: str = "") -> Joined:
    """Ask members at these addresses, one after the other, again and again, until one lets this node join.

    address: where the others reach this node. etcd: the cluster whose keys it uses there; "" if it uses none.
    Raises errors.Error for a refusal that is final.
    """
    request = json.dumps({"address": address, "zone": zone, "etcd": etcd}).encode()
    told: dict[str, str] = {}
    for target in _endlessly(asked):
        try:
            answer = json.loads(b"".join(links.ask(target, _SERVICE, request, _ANSWER_S)))
        except Error as error:
            if error.sqlstate in _FINAL:
                raise
            if error.message != told.get(target):
                told[target] = error.message
                log.info("cannot join through %s yet: %s", target, error.message)
            continue
        addresses = {int(number): str(one) for number, one in answer["addresses"].items()}
        return Joined(answer["cluster"], answer["number"], addresses)
    raise ProgrammingError("no node to join was specified", sqlstate="22023")


def promote(groups: Sequence[Group], number: int, check: Callable[[], None]) -> None:
    """Return when a learner votes in all groups, which it does as soon as it has caught up.

    check: raises why it never will.
    """
    for group in groups:
        while True:
            check()
            try:
                group.change_membership(Change(ChangeKind.PROMOTE, number), _CHANGE_S)
                break
            except StoreUnavailableError as error:
                log.warning("this node is not a voting member yet: %s", error.message)


def _endlessly(targets: Sequence[str]) -> Iterator[str]:
    """Each in turn, with a pause behind the last."""
    while targets:
        yield from targets
        time.sleep(_PAUSE_S)
