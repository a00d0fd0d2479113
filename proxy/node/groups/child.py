"""A group's process is started as a child, and receives its options through a pipe.

    Child(program, "g1/n4", options, 2)  # in the parent
    name, options = take_options()       # in the child, whose standard input is the pipe

The child exits at once when the parent's end of the pipe closes for any reason, so it never outlives its parent. The
same program writes and reads the pipe. `group_node.py` chooses the options, and `duckraft.shell` runs the node.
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

_EXIT_TIMEOUT_S = 10.0
"""A stopping process gets this long in addition to the time for draining its statements."""


class Child:
    """A `Child` starts and controls a group's process, which `name` identifies in logs.

    The process is forked by `forks` if possible, and runs `program` otherwise. See `send_update` for `processes`.
    """

    def __init__(
        self,
        program: Sequence[str],
        name: str,
        options: NodeOptions,
        processes: int,
        forks: ForkServer | None = None,
    ) -> None:
        # Use a separate process group, so that Ctrl-C reaches only the parent, which stops the child gracefully. In a
        # separate session, Linux would give the child as much of a busy machine as the node's whole session.
        theirs, self._pipe = Pipe(duplex=False)
        with theirs:
            self._process: Forked | subprocess.Popen[bytes] = (
                forks and forks.start(theirs.fileno())
            ) or subprocess.Popen(program, stdin=theirs.fileno(), stdout=subprocess.DEVNULL, process_group=0)
        self._last_update = (options.member.join, processes)
        self._send((name, options, processes))

    def exit_code(self) -> int | None:
        """Return the exit code, or None while the process runs."""
        return self._process.poll()

    def send_update(self, others: Sequence[str], processes: int) -> None:
        """Send the child process any change in its peers' addresses or in the number of this node's processes.

        The number determines its share of the node's memory.
        """
        if (others, processes) != self._last_update:
            self._last_update = (others, processes)
            self._send(self._last_update)

    def request_stop(self) -> None:
        """Ask the process to stop gracefully."""
        self._process.send_signal(signal.SIGTERM)

    def wait(self, drain_s: float) -> None:
        """Wait for the process to exit, and kill it if it takes too long. Its statements get `drain_s`."""
        if not until(lambda: self.exit_code() is not None, drain_s + _EXIT_TIMEOUT_S):
            self._process.send_signal(signal.SIGKILL)
            self._process.wait()

    def _send(self, message: object) -> None:
        """Send a pickled message through the pipe to the child process, or nothing if that has exited."""
        with suppress(BrokenPipeError):  # The process has exited, which `exit_code` reports.
            self._pipe.send(message)


def take_options() -> tuple[str, NodeOptions]:
    """Read this process's log name and options from the parent, and arrange to exit when the parent is gone."""
    pipe = Connection(0, writable=False)
    name, options, processes = pipe.recv()
    others = list(options.member.join)

    def follow() -> None:
        nonlocal processes
        while True:
            try:
                others[:], processes = pipe.recv()
            except EOFError:
                os._exit(1)  # Exit as if killed, like the parent. Committed data is safe.

    start_thread(follow, name="duckraft-parent", daemon=True)
    return name, replace(options, member=replace(options.member, join=others), processes=lambda: processes)
