"""How far the logs of each node had come, as the others remember it: who starts with an older copy of its directory is
found out before it votes.

A node that has lost entries it had acknowledged, or a vote it had given, could help to commit something else in their
place. Its own files cannot tell; those who have heard it can. Nodes tell their marks with their reports (`reports.py`),
and a leader knows what was acknowledged to it. Who starts takes over what the others remember of everybody, so this
outlives every single node.

Promises: what was never durable is not missed, nor is anything once all nodes have ended: a cluster that is restored
from backups as a whole starts.
Leaves to others: what has to be durable before it is acknowledged (`duckraft.engine.consensus.raft`).
"""

from __future__ import annotations

import json
import logging
import threading
from collections.abc import Callable, Collection, Iterable, Mapping
from concurrent.futures import ThreadPoolExecutor

from duckraft.engine.consensus.raft.driver import Status
from duckraft.engine.errors import Error, OperationalError
from duckraft.engine.types import quote_identifier

from .links.links import Links
from .links.services import Peer

Mark = tuple[int, int]
"""A term that a server was in, and an index up to which it had the log then. Later marks are greater: a log is cut only
in a later term."""
Marks = Mapping[str, Mark]
"""Those of one node, by the group's name."""

_SERVICE = "marks"
_ANSWER_S = 1.0

log = logging.getLogger("duckraft.node")


class HighWaterMarks:
    """What one node knows of all. Safe for threads."""

    def __init__(self, links: Links) -> None:
        self._links = links
        self._lock = threading.Lock()
        """Guards what was heard."""
        self._heard: dict[int, dict[str, Mark]] = {}
        self._groups: dict[str, Callable[[], Status]] = {}
        links.serve(_SERVICE, self._answer)

    def ask(self, addresses: Collection[str]) -> None:
        """Hear what other members remember, as far as they can be reached."""
        if addresses:
            with ThreadPoolExecutor(len(addresses), "duckraft-marks") as pool:
                list(pool.map(self._ask, addresses))

    def _ask(self, address: str) -> None:
        try:
            told = json.loads(b"".join(self._links.ask(address, _SERVICE, b"", _ANSWER_S)))
            for number, marks in told.items():
                self.hear(int(number), marks_of(marks))
        except (Error, ValueError, TypeError, AttributeError) as error:
            log.info("could not get this node's last known log position from %s: %s", address, error)

    def hear(self, number: int, marks: Marks) -> None:
        """A node has come so far, it says, or others do."""
        with self._lock:
            known = self._heard.setdefault(number, {})
            for group, mark in marks.items():
                known[group] = max(known.get(group, (0, 0)), mark)

    def check(self, group: str, status: Status) -> None:
        """See whether a log that was just opened, and takes no part yet, has all that others remember of it.

        Raises OperationalError (XX001).
        """
        with self._lock:
            before = self._heard.get(self._links.me.number, {}).get(group, (0, 0))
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
        """This node takes part in a group from now on."""
        self._groups[group] = status

    def own(self) -> Marks:
        """How far this node has come: what is committed and durable here, and in which term."""
        found = {group: status() for group, status in self._groups.items()}
        return {
            group: (one.term, min(one.committed, one.durable_index))
            for group, one in found.items()
            if not one.is_full and one.failure is None
        }

    def _answer(self, peer: Peer, _: bytes) -> Iterable[bytes]:
        """What this node remembers of others, and what the one that asks has acknowledged to it as the leader.

        The latter is for that one alone: it may not be committed, and then a copy of another node's files lacks it.
        """
        asker = peer.node.number
        with self._lock:
            told = {
                number: dict(marks)
                for number, marks in self._heard.items()
                if number != self._links.me.number
            }
        marks = told.setdefault(asker, {})
        for group, status in self._groups.items():
            now = status()
            if acknowledged := now.matches.get(asker):
                marks[group] = max(marks.get(group, (0, 0)), (now.term, acknowledged))
        return [json.dumps(told).encode()]


def marks_of(told: Mapping[str, Iterable[int]]) -> Marks:
    """Marks as JSON has them. Raises ValueError, TypeError or AttributeError for what are none."""
    return {str(group): (int(term), int(index)) for group, (term, index) in told.items()}
