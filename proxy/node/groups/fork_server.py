"""Starts the processes of a node's groups by forking, so that they share the node's imported code and start at once.

A process with threads cannot be forked safely. The node therefore forks a server before it starts any, and that forks
each group's process. It forks twice, and the node adopts the orphan, so that the process is the node's own child.
Promises: the server ends with the node. Where it cannot be used, a group's process is started as a new program.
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
"""What `ps` calls the processes."""
_SET_CHILD_SUBREAPER = 36
"""An option of `prctl`."""
_PROCESS_ID = struct.Struct("i")
_ANSWER_S = 30.0


class Forked:
    """A child of this process, with the methods of `subprocess.Popen` that `Child` needs. Used by one thread."""

    def __init__(self, process_id: int) -> None:
        self._id = process_id
        self._code: int | None = None

    def poll(self) -> int | None:
        """Its exit code; None while it runs."""
        if self._code is None and (found := os.waitpid(self._id, os.WNOHANG))[0]:
            self._code = os.waitstatus_to_exitcode(found[1])
        return self._code

    def send_signal(self, number: int) -> None:
        """Signal it, unless it has ended."""
        if self.poll() is None:
            os.kill(self._id, number)

    def wait(self) -> None:
        """Return when it has ended."""
        if self._code is None:
            self._code = os.waitstatus_to_exitcode(os.waitpid(self._id, 0)[1])


class ForkServer:
    """Running until `close`. Made by a process that has no threads yet, on Linux; raises OSError.

    main: what a forked process runs, with a pipe as its standard input; gives the exit code.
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
        self._socket.settimeout(_ANSWER_S)

    def start(self, standard_input: int) -> Forked | None:
        """A new process that reads this descriptor; None if the server is gone."""
        with suppress(OSError, struct.error):
            socket.send_fds(self._socket, [b"."], [standard_input])
            return Forked(*_PROCESS_ID.unpack(self._socket.recv(_PROCESS_ID.size)))
        self.close()
        return None

    def close(self) -> None:
        """End the server, but not what it has started. Closing twice is fine."""
        self._socket.close()
        self._server.send_signal(signal.SIGKILL)
        self._server.wait()


def _serve(requests: socket.socket, main: Callable[[], int]) -> int:
    _become(SERVER_NAME)
    for number in (signal.SIGTERM, signal.SIGINT):
        signal.signal(number, signal.SIG_DFL)
    with Path(os.devnull).open("wb") as nowhere:
        os.dup2(nowhere.fileno(), 1)
    while descriptors := socket.recv_fds(requests, 1, 1)[1]:
        reading, writing = os.pipe()
        if not (between := os.fork()):
            if process_id := os.fork():
                os.write(writing, _PROCESS_ID.pack(process_id))
                os._exit(0)
            requests.close()
            os.dup2(descriptors[0], 0)
            for descriptor in (reading, writing, *descriptors):
                os.close(descriptor)
            _become(GROUP_NAME)
            _exit_after(main)
        os.close(writing)
        os.waitpid(between, 0)  # Only then is the new process the node's child.
        requests.send(os.read(reading, _PROCESS_ID.size))
        for descriptor in (reading, *descriptors):
            os.close(descriptor)
    return 0


def _become(name: str) -> None:
    """Take a name, and a process group of its own: Ctrl-C is meant for the node, which ends the others in order."""
    os.setpgid(0, 0)
    with suppress(OSError):
        Path("/proc/self/comm").write_text(name)


def _exit_after(main: Callable[[], int]) -> NoReturn:
    """Never return into the code of the process that was forked."""
    code = 1
    try:
        code = main()
    except BaseException:
        traceback.print_exc()
    finally:
        os._exit(code)
