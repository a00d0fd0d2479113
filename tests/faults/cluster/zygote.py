"""Test nodes are forked from a zygote process that has imported duckraft, which saves two CPU seconds per node.

The zygote is the nodes' parent, so it reaps them on request. It has no threads, and exits when its standard input
closes. Benchmarks start real programs instead, as do the tests of the shell and of small disks. Those have the
allocator that users have, and forked nodes mimalloc.
"""

from __future__ import annotations

import atexit
import gc
import importlib
import json
import os
import signal
import subprocess
import sys
import threading
import time
from functools import cache
from importlib.util import find_spec

from tests.support.allocator import mimalloc_environment

_IMPORTED = (
    "duckraft.shell.cli",
    "duckraft.shell.serve",
    "duckraft.shell.cluster.start",
    "duckraft.shell.cluster.group_node",
    "duckraft.proxy.api.connection",
    "duckraft.proxy.control",
    "duckraft.proxy.postgres.connection",
    "duckraft.engine.admin.registry",
    "duckraft.engine.postgres.pg_catalog.population",
    "duckraft.engine.admin.system_tables.registry",
    "duckdb",
    "psutil",
    "uvloop",
)
_IMPORTED_IF_INSTALLED = ("pandas",)
"""Arrow and DuckDB import these when they first convert a Python list, which takes a second."""
_POLL_S = 0.005
_lock = threading.Lock()


class ForkedNode:
    """This is a forked `python -m duckraft.shell`, with the methods of `subprocess.Popen` that a `Node` uses."""

    def __init__(self, arguments, log, environment, *, is_detached):
        self.pid = _request("start", arguments, str(log), environment, is_detached)
        self._code = None

    def poll(self):
        if self._code is None:
            self._code = _request("poll", self.pid)
        return self._code

    def wait(self, timeout=None):
        began_s = time.monotonic()
        while self.poll() is None:
            if timeout is not None and time.monotonic() - began_s > timeout:
                raise subprocess.TimeoutExpired("duckraft", timeout)
            time.sleep(_POLL_S)
        return self._code

    def wait_until_stopped(self):
        _request("stopped", self.pid)

    def send_signal(self, number):
        if self.poll() is None:  # The PID cannot be reused until the zygote has reaped the process.
            os.kill(self.pid, number)

    def terminate(self):
        self.send_signal(signal.SIGTERM)

    def kill(self):
        self.send_signal(signal.SIGKILL)


def wait_until_stopped(child):
    """Wait until a child of this process has stopped or exited, without reaping it."""
    os.waitid(os.P_PID, child, os.WSTOPPED | os.WEXITED | os.WNOWAIT)


@cache
def _zygote():
    environment = {**os.environ, "PYTHONPATH": os.pathsep.join(sys.path), **mimalloc_environment()}
    command = [sys.executable, "-m", __name__]
    process = subprocess.Popen(
        command, stdin=subprocess.PIPE, stdout=subprocess.PIPE, env=environment, text=True
    )
    atexit.register(process.communicate)
    return process


def _request(*request):
    with _lock:
        print(json.dumps(request), file=_zygote().stdin, flush=True)
        return json.loads(_zygote().stdout.readline())


def _serve():
    """Serve requests to fork and poll nodes. Return True in a forked node, and False at the end of the input."""
    codes = {}
    for line in sys.stdin:
        match json.loads(line):
            case ["start", *details]:
                if not (answer := os.fork()):
                    _become_node(*details)
                    return True
                codes.pop(answer, None)
            case ["poll", child]:
                if child not in codes and (ended := os.waitpid(child, os.WNOHANG))[0]:
                    codes[child] = os.waitstatus_to_exitcode(ended[1])
                answer = codes.get(child)
            case ["stopped", child]:
                answer = None if child in codes else wait_until_stopped(child)
        print(json.dumps(answer), flush=True)
    return False


def _become_node(arguments, log, environment, is_detached):
    if is_detached:
        os.setsid()
    nothing, output = os.open(os.devnull, os.O_RDONLY), os.open(log, os.O_WRONLY | os.O_CREAT | os.O_APPEND)
    for source, target in ((nothing, 0), (output, 1), (output, 2)):
        os.dup2(source, target)
    os.close(nothing)
    os.close(output)
    os.environ.clear()
    os.environ.update(environment)
    importlib.reload(sys.modules["duckraft.engine.crashpoints"])  # It reads the environment as it loads.
    sys.argv[1:] = arguments
    sys.orig_argv = [sys.executable, "-m", "duckraft.shell", *arguments]  # RESTART runs this command.


def _main():
    gc.disable()
    for name in (*_IMPORTED, *filter(find_spec, _IMPORTED_IF_INSTALLED)):
        importlib.import_module(name)
    importlib.import_module("duckraft.proxy.node.process").preload()
    if _serve():
        importlib.import_module("duckraft.shell.__main__").main()  # This re-enables garbage collection.


if __name__ == "__main__":
    _main()
