"""The time that goes along with statements between nodes, so that no commit has an earlier one than its causes.

    {"time":1798303200000000}      a line before others, in both directions, if its sender's clock has gone on

A restore takes the home database and all groups to one time. By the machines' own clocks, it could have a decision
without what was prepared for it, or rows without the definition of their table.
Promises: nothing is sent while no archive is set, so nodes of earlier versions never get such a line.
Leaves to others: giving commits their times, and telling replicas of them (`duckraft.engine.replication.journal`).
"""

from __future__ import annotations

import socket

from duckraft.engine.storage.log_clock import LogClock
from duckraft.engine.storage.rows import Piece

from ..client.target import Target
from ..client.wire import Wire
from ..lines.framing import Frame

CLOCK = LogClock()
"""That of this process, which runs one node."""

_BEGIN, _END = b'{"time":', b"}"


class Carrier:
    """One end of a connection."""

    def __init__(self, clock: LogClock = CLOCK) -> None:
        self._clock = clock
        self._told_us = 0

    def before(self, lines: bytes) -> bytes:
        """What is to be sent for these lines or frames."""
        time_us = self._clock.last_us
        if time_us <= self._told_us:
            return lines
        self._told_us = time_us
        return b"%b%d%b\n%b" % (_BEGIN, time_us, _END, lines)

    def takes(self, line: bytes) -> bool:
        """Whether a line that has come tells the time, and is done with."""
        if not line.startswith(_BEGIN):
            return False
        time_us = int(line[len(_BEGIN) : -len(_END)])
        self._clock.pass_by(time_us)
        self._told_us = max(self._told_us, time_us)
        return True


class CarryingWire(Wire):
    """The end of a session at the node that has opened it."""

    def __init__(self, target: Target, connected: socket.socket, clock: LogClock = CLOCK) -> None:
        super().__init__(target, connected)
        self._carrier = Carrier(clock)

    def send(self, data: bytes, *more: Piece) -> None:
        """As `Wire.send`."""
        super().send(self._carrier.before(data), *more)

    def receive(self) -> bytes | Frame:
        """As `Wire.receive`."""
        while isinstance(found := super().receive(), bytes) and self._carrier.takes(found):
            pass
        return found
