"""The processes of a node's groups are forked, so that they share its imported code and start at once.

A process with threads cannot be forked safely. The node therefore forks a server before it starts any, and that forks
each group's process. It forks twice, and the node adopts the orphan, so that the process is the node's own child.

The server exits with the node. Where it cannot be used, a group's process is started as a new program.
"""

from __future__ import annotations

import ctypes
import gc
import os
import signal
import socket
import struct
import sys
import traceback
from collections.abc import Callable
from contextlib import suppress
from pathlib import Path
from typing import NoReturn

SERVER_NAME, GROUP_NAME = "duckraft-fork", "duckraft-group"
"""`ps` shows these process names."""
_SET_CHILD_SUBREAPER = 36
"""An option of `prctl`."""
_PROCESS_ID = struct.Struct("i")
_REQUEST_TIMEOUT_S = 30.0


class Forked:
    """A `Forked` is a child process with the methods of `subprocess.Popen` that `Child` needs, for one thread."""

    def __init__(self, process_id: int) -> None:
        self._id = process_id
        self._code: int | None = None

    def poll(self) -> int | None:
        """Return the exit code, or None while the process runs."""
        if self._code is None and (found := os.waitpid(self._id, os.WNOHANG))[0]:
            self._code = os.waitstatus_to_exitcode(found[1])
        return self._code

    def send_signal(self, number: int) -> None:
        """Send a signal, unless the process has exited."""
        if self.poll() is None:
            os.kill(self._id, number)

    def wait(self) -> None:
        """Wait until the process has exited."""
        if self._code is None:
            self._code = os.waitstatus_to_exitcode(os.waitpid(self._id, 0)[1])


class ForkServer:
    """A `ForkServer` runs until `close`. Create it on Linux, before any thread starts. Raises OSError.

    Each forked process runs `main` with a pipe as its standard input, and exits with the code that `main` returns.
    """

    def __init__(self, main: Callable[[], int]) -> None:
        if sys.platform != "linux" or ctypes.CDLL(None).prctl(_SET_CHILD_SUBREAPER, 1, 0, 0, 0):
            raise OSError("this process cannot adopt orphans")
        self._socket, theirs = socket.socketpair(type=socket.SOCK_SEQPACKET)
        gc.freeze()  # A collection would write to every shared page.
        sys.stdout.flush()
        with theirs:
            if not (process_id := os.fork()):
                self._socket.close()
                _exit_after(lambda: _serve(theirs, main))
        self._server = Forked(process_id)
        self._socket.settimeout(_REQUEST_TIMEOUT_S)

    def start(self, standard_input: int) -> Forked | None:
        """Fork a process with this descriptor as its standard input. Return None if the server is gone."""
        with suppress(OSError, struct.error):
            socket.send_fds(self._socket, [b"."], [standard_input])
            return Forked(*_PROCESS_ID.unpack(self._socket.recv(_PROCESS_ID.size)))
        self.close()
        return None

    def close(self) -> None:
        """Stop the server, but not the processes that it started. This is idempotent."""
        self._socket.close()
        self._server.send_signal(signal.SIGKILL)
        self._server.wait()


def _serve(requests: socket.socket, main: Callable[[], int]) -> int:
    """Fork a process that runs `main` for each request, and reply with its ID, until the node disconnects."""
    _set_name_and_group(SERVER_NAME)
    for number in (signal.SIGTERM, signal.SIGINT):
        signal.signal(number, signal.SIG_DFL)
    with Path(os.devnull).open("wb") as nowhere:
        os.dup2(nowhere.fileno(), 1)
    while descriptors := socket.recv_fds(requests, 1, 1)[1]:
        reading, writing = os.pipe()
        if not (intermediate_id := os.fork()):
            if process_id := os.fork():
                os.write(writing, _PROCESS_ID.pack(process_id))
                os._exit(0)
            requests.close()
            os.dup2(descriptors[0], 0)
            for descriptor in (reading, writing, *descriptors):
                os.close(descriptor)
            _set_name_and_group(GROUP_NAME)
            _exit_after(main)
        os.close(writing)
        os.waitpid(intermediate_id, 0)  # Only then is the new process the node's child.
        requests.send(os.read(reading, _PROCESS_ID.size))
        for descriptor in (reading, *descriptors):
            os.close(descriptor)
    return 0


def _set_name_and_group(name: str) -> None:
    """Set the process name and start a new process group, so that Ctrl-C reaches only the node's main process."""
    os.setpgid(0, 0)
    with suppress(OSError):
        Path("/proc/self/comm").write_text(name)


def _exit_after(main: Callable[[], int]) -> NoReturn:
    """Run `main` and exit with its code, so that a forked child never returns into its parent's code."""
    code = 1
    try:
        code = main()
    except BaseException:
        traceback.print_exc()
    finally:
        os._exit(code)
