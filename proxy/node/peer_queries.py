"""A node queries its peers for their system table rows, per-role session counts and load.

All nodes are asked in parallel, and none can delay the caller beyond the timeout.
`duckraft.engine.admin.system_tables.cluster_wide` defines the tables, and callers check privileges.
"""

from __future__ import annotations

from collections.abc import Iterable, Mapping, Sequence
from concurrent.futures import ThreadPoolExecutor
from typing import TYPE_CHECKING

from duckraft.engine.data_api import read_value, write_value
from duckraft.engine.errors import Error, OperationalError, ProgrammingError
from duckraft.engine.node_api import LOCAL_TABLES, PER_NODE_TABLES, take_reading
from duckraft.engine.types import Row

from .links.links import Links
from .links.services import Peer

if TYPE_CHECKING:
    from duckraft.engine.api import Gateway
    from duckraft.engine.consensus.api import Member

    from .background_tasks import BackgroundTasks

_ROWS, _SESSIONS, _MEASURED = "rows", "sessions of role", "measured"


class PeerQueries:
    """This class sends and answers one node's status queries. It is thread-safe."""

    def __init__(self, links: Links, gateway: Gateway, tasks: BackgroundTasks) -> None:
        self._links = links
        self._gateway = gateway
        self._tasks = tasks
        links.serve(_ROWS, self._answer)
        links.serve(_SESSIONS, self._answer_sessions)
        links.serve(_MEASURED, self._answer_measured)

    def ask(self, table: str, timeout_s: float) -> Mapping[str, Sequence[Row] | Error]:
        """Return a system table's rows from each other node, or that node's error, by node name."""
        responses = self._ask_all(_ROWS, table, timeout_s)
        return {
            name: response if isinstance(response, Error) else read_value(response, 0)[0]
            for name, response in responses.items()
        }

    def sessions_of(self, identity: str, timeout_s: float) -> int:
        """Count a role's sessions on the other nodes that answer in time."""
        responses = self._ask_all(_SESSIONS, identity, timeout_s).values()
        return sum(int(response) for response in responses if not isinstance(response, Error))

    def measured(self, timeout_s: float) -> Mapping[str, bytes]:
        """Return the encoded load measurements of each other node that answers in time, by node name."""
        responses = self._ask_all(_MEASURED, "", timeout_s)
        return {name: response for name, response in responses.items() if not isinstance(response, Error)}

    def _ask_all(self, service: str, request: str, timeout_s: float) -> dict[str, bytes | Error]:
        """Send a request to all other nodes in parallel, and return each response or error by node name."""
        others = [member for member in self._tasks.state.members if member.number != self._links.me.number]
        if not others:
            return {}
        with ThreadPoolExecutor(len(others), "duckraft-telling") as pool:
            responses = pool.map(lambda other: self._ask(other, service, request, timeout_s), others)
            return {other.name: response for other, response in zip(others, responses, strict=True)}

    def _ask(self, other: Member, service: str, request: str, timeout_s: float) -> bytes | Error:
        """Send a request to one node, and return its response, or the error instead of raising it."""
        if not self._tasks.detector.answers(other.number):
            return OperationalError(f'node "{other.name}" is unreachable', sqlstate="08001")
        try:
            return b"".join(self._links.ask(other.number, service, request.encode(), timeout_s))
        except Error as error:
            return error

    def _answer_sessions(self, _: Peer, request: bytes) -> Iterable[bytes]:
        """Reply to another node with the number of sessions that a role has on this node."""
        return [b"%d" % self._gateway.access.sessions_of(request.decode())]

    def _answer_measured(self, _: Peer, _request: bytes) -> Iterable[bytes]:
        """Reply to another node with this node's encoded load measurements."""
        # Imported lazily: a node starts faster without the parser.
        from duckraft.engine.node_api import encode_reading

        return [encode_reading(take_reading(self._gateway))]

    def _answer(self, _: Peer, request: bytes) -> Iterable[bytes]:
        """Reply to another node with the rows of a local system table. Raises ProgrammingError if unknown."""
        name = request.decode()
        if name not in PER_NODE_TABLES:
            raise ProgrammingError(f'this node has no local table "{name}"', sqlstate="42P01")
        parts: list[bytes] = []
        write_value(parts, list(LOCAL_TABLES[name].contents(self._gateway)))
        return [b"".join(parts)]
