"""High-water marks detect a node that starts from an outdated copy of its directory, before that node votes.

A node that has lost acknowledged entries or a vote could help to commit something else in their place. Its own files
cannot reveal this, but its peers can. Nodes include their high-water marks in their reports (`reports.py`), and a
leader knows what was acknowledged to it. A starting node adopts the marks that its peers remember for all nodes, so
they outlive any single node.

Entries that were never durable are not expected. The marks are forgotten once all nodes have stopped, so a cluster that
is restored from backups as a whole can start. `duckraft.engine.consensus.raft` decides what must be durable before it
is acknowledged.
"""

from __future__ import annotations

import json
import logging
import threading
from collections.abc import Callable, Collection, Iterable, Mapping
from concurrent.futures import ThreadPoolExecutor

from duckraft.engine.consensus.api import Status
from duckraft.engine.errors import Error, OperationalError
from duckraft.engine.types import quote_identifier

from .links.links import Links
from .links.services import Peer

Mark = tuple[int, int]
"""A mark is a server's (term, log index). Marks only increase, since a log is truncated only in a later term."""
Marks = Mapping[str, Mark]
"""This maps Raft group names to one node's marks."""

_SERVICE = "marks"
_REQUEST_TIMEOUT_S = 1.0

log = logging.getLogger("duckraft.node")


class HighWaterMarks:
    """This thread-safe class holds the marks that one node knows for all nodes."""

    def __init__(self, links: Links) -> None:
        self._links = links
        self._lock = threading.Lock()
        """This lock guards `_marks`."""
        self._marks: dict[int, dict[str, Mark]] = {}
        self._groups: dict[str, Callable[[], Status]] = {}
        links.serve(_SERVICE, self._answer)

    def ask(self, addresses: Collection[str]) -> None:
        """Ask the members in parallel for the highest Raft (term, index) that they remember for each node."""
        if addresses:
            with ThreadPoolExecutor(len(addresses), "duckraft-marks") as pool:
                list(pool.map(self._fetch_from, addresses))

    def _fetch_from(self, address: str) -> None:
        """Fetch and merge the nodes' highest Raft positions that one member remembers. A failure is only logged."""
        try:
            payload = json.loads(b"".join(self._links.ask(address, _SERVICE, b"", _REQUEST_TIMEOUT_S)))
            for number, marks in payload.items():
                self.merge_marks(int(number), marks_of(marks))
        except (Error, ValueError, TypeError, AttributeError) as error:
            log.info("could not get this node's last known log position from %s: %s", address, error)

    def merge_marks(self, number: int, marks: Marks) -> None:
        """Update the highest (term, log index) remembered for a node in each Raft group from reported values."""
        with self._lock:
            known = self._marks.setdefault(number, {})
            for group, mark in marks.items():
                known[group] = max(known.get(group, (0, 0)), mark)

    def check(self, group: str, status: Status) -> None:
        """Raise OperationalError (XX001) if a newly opened log is older than the peers remember.

        Call this before the log takes part in Raft.
        """
        with self._lock:
            before = self._marks.get(self._links.me.number, {}).get(group, (0, 0))
        if (status.term, status.last_index) < before:
            raise OperationalError(
                f"the data directory of this node is an outdated copy: its {group} log ends at entry "
                f"{status.last_index} of term {status.term}, but had reached entry {before[1]} of term "
                f"{before[0]}",
                sqlstate="XX001",
                hint="Restore the most recent data directory. If it is lost, run REMOVE NODE "
                f"{quote_identifier(self._links.me.name)} on another node and start this node with an empty "
                "directory.",
            )

    def follow(self, group: str, status: Callable[[], Status]) -> None:
        """Register a Raft group's status function, so that this node reports its term and log index there."""
        self._groups[group] = status

    def own(self) -> Marks:
        """Return, for each working Raft group, this node's term and its last committed and durable log index."""
        found = {group: status() for group, status in self._groups.items()}
        return {
            group: (status.term, min(status.committed, status.durable_index))
            for group, status in found.items()
            if not status.is_full and status.failure is None
        }

    def _answer(self, peer: Peer, _: bytes) -> Iterable[bytes]:
        """Reply with the highest Raft (term, index) that this node remembers for each other node.

        Only the asker's includes what it acknowledged to this node as leader. That may be uncommitted, and then a copy
        of another node's files would lack it.
        """
        asker = peer.node.number
        with self._lock:
            payload = {
                number: dict(marks)
                for number, marks in self._marks.items()
                if number != self._links.me.number
            }
        marks = payload.setdefault(asker, {})
        for group, status in self._groups.items():
            now = status()
            if acknowledged := now.matches.get(asker):
                marks[group] = max(marks.get(group, (0, 0)), (now.term, acknowledged))
        return [json.dumps(payload).encode()]


def marks_of(payload: Mapping[str, Iterable[int]]) -> Marks:
    """Convert JSON to a (term, log index) per Raft group. Raises ValueError, TypeError or AttributeError."""
    return {str(group): (int(term), int(index)) for group, (term, index) in payload.items()}
