"""The process of a group's node, and the pipe by which the node that has started it tells it what it is.

    Child(program, "g1/n4", options, 2)  # here
    name, options = take_options()       # in the process, whose standard input is the pipe

Promises: the process ends at once when the other end of the pipe is closed, however that comes: it never outlives who
has started it. What stands in a pipe of ours is read by the same program that has written it.
Leaves to others: which options those are (`group_node.py`), running a node with them (`duckraft.shell`).
"""

from __future__ import annotations

import os
import signal
import subprocess
from collections.abc import Sequence
from contextlib import suppress
from dataclasses import replace
from multiprocessing import Pipe
from multiprocessing.connection import Connection

from duckraft.engine.retry import until
from duckraft.engine.threads import start_thread

from ..options import NodeOptions
from .fork_server import Forked, ForkServer

_LEAVE_S = 10.0
"""For what a node does when it stops, beside waiting for what runs."""


class Child:
    """The process, from its start. name: for its logs. processes: as in `tell`.

    program: the command that runs it, unless `forks` can.
    """

    def __init__(
        self,
        program: Sequence[str],
        name: str,
        options: NodeOptions,
        processes: int,
        forks: ForkServer | None = None,
    ) -> None:
        # A process group of its own: Ctrl-C is meant for the node that has started it, which ends it in order. In a
        # session of its own, Linux would give it as much of a busy machine as all the rest of the node's session.
        theirs, self._pipe = Pipe(duplex=False)
        with theirs:
            self._process: Forked | subprocess.Popen[bytes] = (
                forks and forks.start(theirs.fileno())
            ) or subprocess.Popen(program, stdin=theirs.fileno(), stdout=subprocess.DEVNULL, process_group=0)
        self._told = (options.member.join, processes)
        self._send((name, options, processes))

    def exit_code(self) -> int | None:
        """What it has ended with; None while it runs."""
        return self._process.poll()

    def tell(self, others: Sequence[str], processes: int) -> None:
        """Where the other nodes of the group listen by now, and how many processes share this node's memory."""
        if (others, processes) != self._told:
            self._told = (others, processes)
            self._send(self._told)

    def ask_to_stop(self) -> None:
        """Have it end in order."""
        self._process.send_signal(signal.SIGTERM)

    def wait(self, drain_s: float) -> None:
        """Return when it has ended, which it must. drain_s: for the statements that run."""
        if not until(lambda: self.exit_code() is not None, drain_s + _LEAVE_S):
            self._process.send_signal(signal.SIGKILL)
            self._process.wait()

    def _send(self, told: object) -> None:
        with suppress(BrokenPipeError):  # It has ended, as `exit_code` tells.
            self._pipe.send(told)


def take_options() -> tuple[str, NodeOptions]:
    """What this process is called in logs, and started with. Ends it when the node that has started it is gone."""
    pipe = Connection(0, writable=False)
    name, options, processes = pipe.recv()
    others = list(options.member.join)

    def follow() -> None:
        nonlocal processes
        while True:
            try:
                others[:], processes = pipe.recv()
            except EOFError:
                os._exit(1)  # As if killed, like the node that has started it: what is committed stays.

    start_thread(follow, name="duckraft-parent", daemon=True)
    return name, replace(options, member=replace(options.member, join=others), processes=lambda: processes)
