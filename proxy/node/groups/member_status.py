"""A cluster's members, their liveness and its primary are reported to non-members (`group_client.py`)."""

from __future__ import annotations

import json
from collections.abc import Iterable, Sequence
from dataclasses import asdict

import msgspec

from duckraft.engine.errors import OperationalError
from duckraft.engine.lazy import dataclass
from duckraft.engine.node_api import Replica

from ..background_tasks import BackgroundTasks
from ..links.links import Links
from ..links.services import Peer

_SERVICE = "standing"
_WITH_DISKS = b"disks"
"""A client sends this request if it understands `is_full`. Earlier versions reject that field."""


@dataclass(frozen=True, slots=True)
class MemberStatus:
    """A `MemberStatus` is the status of a cluster member, as seen by the reporting node.

    `is_present` means that the member is live and votes. `is_full` means that it refuses writes because its disk is
    full.
    """

    number: int
    name: str
    address: str
    is_present: bool
    is_primary: bool
    is_full: bool = False


class StatusService:
    """`StatusService` answers status requests. Until `know` is called, it answers with a retryable error."""

    def __init__(self, links: Links) -> None:
        self._known: tuple[Replica, BackgroundTasks] | None = None
        links.serve(_SERVICE, self._answer)

    def know(self, replica: Replica, duties: BackgroundTasks) -> None:
        """Supply the replica and failure detector from which member status requests are answered from now on."""
        self._known = replica, duties

    def _answer(self, _: Peer, request: bytes) -> Iterable[bytes]:
        """Yield the status of all members as JSON. Raises OperationalError (57P03) during startup."""
        if self._known is None:
            raise OperationalError("the remote node is still starting up", sqlstate="57P03", retryable=True)
        replica, duties = self._known
        status, detector = replica.journal.driver.status(), duties.detector
        statuses = [
            MemberStatus(
                member.number,
                member.name,
                member.address,
                detector.is_present(member.number) and member.number in status.membership.voters,
                member.number == status.leader,
                detector.is_full(member.number),
            )
            for member in duties.state.members
        ]
        fields = [asdict(status) for status in statuses]
        if request != _WITH_DISKS:
            for entry in fields:
                del entry["is_full"]
        yield json.dumps(fields).encode()


def fetch_member_status(links: Links, address: str, timeout_s: float) -> Sequence[MemberStatus]:
    """Fetch the status of all members from the node at `address`. Raises errors.Error."""
    return msgspec.json.decode(
        b"".join(links.ask(address, _SERVICE, _WITH_DISKS, timeout_s)), type=list[MemberStatus]
    )
