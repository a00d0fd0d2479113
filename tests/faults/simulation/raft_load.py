"""Simulated links have limited bandwidth, and carry a load that exceeds it.

Appends queue on a link, and are dropped if the queue is full. Other messages are short and bypass it. In a cluster that
lacks only bandwidth, the leader must stay, and the entries that it accepts must commit soon.
"""

from __future__ import annotations

from functools import partial
from typing import TYPE_CHECKING

from duckraft.engine.consensus.raft.messages import Append

from .events import Violation
from .raft_bugs import Bug

if TYPE_CHECKING:
    from .raft import Simulation

LOAD_S = 4.0
COMMITTED_WITHIN_S = 5.0
_PROPOSED_S = 0.002
_BYTES_PER_S = 100_000
_WAITING_BYTES_MAX = 130_000
"""This limits the bytes queued on a link."""
_SENT_BYTE_S = 1 / 100_000
"""Encoding a message blocks its server for this long per byte."""
ENTRY_BYTES, LONG_ENTRY_BYTES = 500, 12_000
WINDOW_BYTES = 4_000
UNCOMMITTED_BYTES_MAX = 64_000


class Links:
    """`Links` models a cluster's link bandwidth. `overtaking` lets an empty Append bypass those with entries."""

    def __init__(self, *, overtaking: bool) -> None:
        self._overtaking = overtaking
        self._free_s: dict[tuple[int, int], float] = {}

    def delay_s(self, message: Append, now_s: float, delay_s: float) -> float | None:
        """Queue an Append on its link, and return its delivery delay, or None if it is dropped.

        `delay_s` is the latency of an empty message.
        """
        size = _size_bytes(message)
        if self._overtaking and not size:
            return delay_s
        link = message.sender, message.to
        begin_s = max(now_s, self._free_s.get(link, 0.0))
        if begin_s > now_s and (begin_s - now_s) * _BYTES_PER_S + size > _WAITING_BYTES_MAX:
            return None
        self._free_s[link] = begin_s + size / _BYTES_PER_S
        return self._free_s[link] - now_s + delay_s


def encoding_s(message: object) -> float:
    """Return how long a server takes to encode a message."""
    return _size_bytes(message) * _SENT_BYTE_S if isinstance(message, Append) else 0.0


def flood(world: Simulation) -> None:
    """Overload the links with proposals. Raise Violation if the leader is deposed or its entries do not commit."""
    events, leader = world.cluster.events, world.leader().raft
    size = LONG_ENTRY_BYTES if world.bug is Bug.NO_FLOW_CONTROL else ENTRY_BYTES
    end_s = events.now_s + LOAD_S
    while events.now_s < end_s:
        server = world.leader()
        server.ask(partial(server.raft.propose, bytes(size)), lambda: None)
        events.run(events.now_s + _PROPOSED_S)
    last = leader.log.last_index
    events.run(events.now_s + COMMITTED_WITHIN_S)
    if not leader.is_leader:
        raise Violation(f"a load has deposed server {leader.id}, though every link works")
    if leader.log.committed < last:
        missing = last - leader.log.committed
        raise Violation(f"{missing} entries are not committed {COMMITTED_WITHIN_S} s after a load")


def _size_bytes(message: Append) -> int:
    return sum(len(entry.data) for entry in message.entries)
