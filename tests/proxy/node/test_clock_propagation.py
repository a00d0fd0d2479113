"""Clock values are propagated with statements between nodes."""

from __future__ import annotations

import socket

from duckraft.engine.wal.log_clock import LogClock
from duckraft.proxy.client.target import Target
from duckraft.proxy.node.clock_propagation import ClockPropagator, ClockWire


def test_a_lagging_clock_catches_up_and_no_timestamp_is_sent_twice() -> None:
    ahead, behind = LogClock(lambda: 900), LogClock(lambda: 100)
    here, there = socket.socketpair()
    with here, there:
        wire, carrier = ClockWire(Target("node-2", sslmode="disable"), here, behind), ClockPropagator(ahead)
        assert carrier.before(b"first\n") == b"first\n"  # No archive is set.
        ahead.next_us()
        there.sendall(carrier.before(b"second\n") + carrier.before(b"third\n"))
        assert (wire.receive(), wire.receive()) == (b"second", b"third")
        wire.send(b"a\n")
        assert behind.next_us() == 901
        wire.send(b"b\n")
        lines = there.recv(100).splitlines()
        assert ([line for line in lines if not carrier.consume_time(line)], len(lines)) == ([b"a", b"b"], 3)
        assert ahead.next_us() == 902
