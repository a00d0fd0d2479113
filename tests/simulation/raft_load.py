"""Links on which messages take their time by their length, and a load that is more than they can carry.

Entries go one behind the other on a link, and what it has no room for is dropped; all else is short and passes by.
Promises: of a cluster that lacks nothing but bandwidth, the leader stays, and what it takes is committed soon.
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
"""Of messages that wait on a link."""
_SENT_BYTE_S = 1 / 100_000
"""A server does nothing else while it makes a message."""
ENTRY_BYTES, LONG_ENTRY_BYTES = 500, 12_000
WINDOW_BYTES = 4_000
UNCOMMITTED_BYTES_MAX = 64_000


class Links:
    """Those of a cluster. overtaking: whether an Append without entries passes those that have some."""

    def __init__(self, *, overtaking: bool) -> None:
        self._overtaking = overtaking
        self._free_s: dict[tuple[int, int], float] = {}

    def delay_s(self, message: Append, now_s: float, delay_s: float) -> float | None:
        """When a message arrives; None if it is dropped. delay_s: of one that has no bytes."""
        size = _size_bytes(message)
        if self._overtaking and not size:
            return delay_s
        link = message.sender, message.to
        begin_s = max(now_s, self._free_s.get(link, 0.0))
        if begin_s > now_s and (begin_s - now_s) * _BYTES_PER_S + size > _WAITING_BYTES_MAX:
            return None
        self._free_s[link] = begin_s + size / _BYTES_PER_S
        return self._free_s[link] - now_s + delay_s


def making_s(message: object) -> float:
    """How long a server needs to make a message."""
    return _size_bytes(message) * _SENT_BYTE_S if isinstance(message, Append) else 0.0


def flood(world: Simulation) -> None:
    """Propose more than the links can carry, and see that nothing stops. Raises Violation."""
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
