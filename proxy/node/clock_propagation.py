"""The log's clock is propagated between nodes, so that no commit has an earlier time than its causes.

    {"time":1798303200000000}      precedes other lines, in both directions, if the sender's clock has advanced

Point-in-time recovery restores the metadata group and all other groups to the same time. With only the machines' own
clocks, it could restore a commit decision without its prepared parts, or rows without their table.

Nothing is sent unless an archive is configured, so nodes of earlier versions never receive such a line.
`duckraft.engine.cluster.replication.journal` timestamps commits and passes the times to replicas.
"""

from __future__ import annotations

import socket

from duckraft.engine.data_api import LogClock, Piece

from ..client.target import Target
from ..client.wire import Wire
from ..lines.framing import Frame

CLOCK = LogClock()
"""This is the clock of this process, which runs one node."""

_BEGIN, _END = b'{"time":', b"}"


class ClockPropagator:
    """A `ClockPropagator` sends and receives clock updates at one end of a connection."""

    def __init__(self, clock: LogClock = CLOCK) -> None:
        self._clock = clock
        self._peer_time_us = 0

    def before(self, lines: bytes) -> bytes:
        """Return outgoing bytes, prefixed with a `{"time":…}` message if the commit clock has advanced."""
        time_us = self._clock.last_us
        if time_us <= self._peer_time_us:
            return lines
        self._peer_time_us = time_us
        return b"%b%d%b\n%b" % (_BEGIN, time_us, _END, lines)

    def consume_time(self, line: bytes) -> bool:
        """Advance the commit clock if a received line is a `{"time":…}` message, and return whether it was."""
        if not line.startswith(_BEGIN):
            return False
        time_us = int(line[len(_BEGIN) : -len(_END)])
        self._clock.advance_to(time_us)
        self._peer_time_us = max(self._peer_time_us, time_us)
        return True


class ClockWire(Wire):
    """This `Wire` propagates the clock, at the node that opened the session."""

    def __init__(self, target: Target, connected: socket.socket, clock: LogClock = CLOCK) -> None:
        super().__init__(target, connected)
        self._propagator = ClockPropagator(clock)

    def send(self, data: bytes, *more: Piece) -> None:
        """Send data to another node, preceded by this node's commit clock if that has advanced."""
        super().send(self._propagator.before(data), *more)

    def receive(self) -> bytes | Frame:
        """Return the next line or frame from another node, first applying any clock updates that precede it."""
        while isinstance(found := super().receive(), bytes) and self._propagator.consume_time(found):
            pass
        return found
