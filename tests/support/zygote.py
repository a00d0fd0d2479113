"""Tests fork their Python programs from a zygote: a process that has imported duckraft and run its first statements.

That saves two or three CPU seconds for each node, server or program that crashes. `Popen` and `run` take the arguments
of `subprocess`, and the program is the caller's own child, with its own environment, directory and standard streams.

It shares the zygote's modules, import path and allocator. Tests of what a program loads, how it starts or exits, or how
much memory it takes therefore use `subprocess`. Outside of pytest, as in benchmarks, these are real programs too.
"""

from __future__ import annotations

import atexit
import ctypes
import dataclasses
import gc
import importlib
import json
import os
import pkgutil
import runpy
import socket
import subprocess
import sys
import threading
import time
from contextlib import suppress
from functools import cache
from inspect import signature
from types import ModuleType

from tests.support.allocator import mimalloc_environment

_PACKAGES = ("duckraft.engine", "duckraft.proxy", "duckraft.shell.cluster")
_MODULES = ("duckraft.shell.cli", "duckraft.shell.serve", "duckdb", "pandas", "psutil", "uvloop")
"""Arrow and DuckDB import pandas when they first convert a Python list, which takes a second."""
_OF_EXTRAS = ("sqlalchemy", "kafka")
"""Few programs need the modules that have these words in their names, and each page makes a fork slower."""
_SET_CHILD_SUBREAPER = 36
_MAX_REQUEST_BYTES = 1 << 18
_lock = threading.Lock()


class Popen(subprocess.Popen):
    """This forks `[sys.executable, …]` with `-m MODULE`, `-c CODE` or a script, and starts other commands as usual."""

    def _execute_child(self, *arguments):
        given = signature(super()._execute_child).bind(*arguments).arguments
        command = list(map(os.fspath, given["args"]))
        if command[0] != sys.executable or sys.platform != "linux" or "PYTEST_CURRENT_TEST" not in os.environ:
            super()._execute_child(*arguments)
            return
        pipes = [
            given[name] for name in ("p2cread", "p2cwrite", "c2pread", "c2pwrite", "errread", "errwrite")
        ]
        streams = [own if pipe < 0 else pipe for own, pipe in enumerate((pipes[0], pipes[3], pipes[5]))]
        environment = dict(os.environ if given["env"] is None else given["env"])
        directory = os.path.realpath(given["cwd"] or ".")
        self.pid = _fork([command, environment, directory, given["start_new_session"]], streams)
        self._child_created = True
        self._close_pipe_fds(*pipes)


def run(command, *, input=None, capture_output=False, timeout=None, check=False, **options):  # noqa: A002
    """Run a forked program to its end, as `subprocess.run` does."""
    if input is not None:
        options["stdin"] = subprocess.PIPE
    if capture_output:
        options["stdout"] = options["stderr"] = subprocess.PIPE
    with Popen(command, **options) as process:
        try:
            output = process.communicate(input, timeout)
        finally:
            process.kill()
    done = subprocess.CompletedProcess(command, process.returncode, *output)
    if check:
        done.check_returncode()
    return done


def _fork(request, streams):
    """Have the zygote fork twice, adopt the orphan, and return its process ID."""
    prctl = ctypes.CDLL(None).prctl
    with _lock:
        requests = _zygote()
        prctl(_SET_CHILD_SUBREAPER, 1, 0, 0, 0)
        try:
            socket.send_fds(requests, [json.dumps(request).encode()], streams)
            return int(requests.recv(16))
        finally:
            prctl(_SET_CHILD_SUBREAPER, 0, 0, 0, 0)  # Nobody here would reap other orphans.


@cache
def _zygote():
    """Start the zygote, and return its socket once it is ready. It exits when that is closed."""
    ours, theirs = socket.socketpair(type=socket.SOCK_SEQPACKET)
    with theirs:
        process = subprocess.Popen([sys.executable, "-m", __name__], stdin=theirs, env=_environment())
    atexit.register(process.wait)
    atexit.register(ours.close)
    assert ours.recv(1), "the zygote did not start"
    return ours


def _environment():
    """Return the zygote's environment, without what the first test to need it has set for its own program."""
    own = {name: value for name, value in os.environ.items() if not name.startswith("DUCKRAFT_")}
    return {**own, "PYTHONPATH": os.pathsep.join(sys.path), **mimalloc_environment()}


def _warm_up():
    """Do everything that each process would do once, and leave no thread behind."""
    for name in _MODULES:
        with suppress(ModuleNotFoundError):
            importlib.import_module(name)
    for name in _PACKAGES:
        _import_all(name)
    sys.modules["duckraft.proxy.node.groups.warmup"].warm_up_process()
    for thread in threading.enumerate():
        if thread is not threading.current_thread():
            thread.join()
    gc.collect()
    gc.freeze()


def _import_all(name):
    """Import a module and those below it, and generate the methods that `engine/lazy.py` defers."""
    if any(word in name for word in _OF_EXTRAS):
        return
    with suppress(ModuleNotFoundError):  # It needs an extra.
        module = importlib.import_module(name)
        for value in list(vars(module).values()):
            if isinstance(value, type) and dataclasses.is_dataclass(value):
                value.__init__  # noqa: B018
        for child in pkgutil.iter_modules(vars(module).get("__path__", ()), f"{name}."):
            _import_all(child.name)


def _serve():
    """Fork for each request. Return its command in the forked program, and None when the tests have ended."""
    with socket.socket(fileno=os.dup(0)) as requests:
        requests.send(b".")
        while True:
            request, streams, _, _ = socket.recv_fds(requests, _MAX_REQUEST_BYTES, 3)
            if not request:
                return None
            reading, writing = os.pipe()
            if not (intermediate_id := os.fork()):
                if os.fork():
                    os._exit(0)
                command, *surroundings = json.loads(request)
                _enter(streams, *surroundings)
                os.write(writing, b"%d" % os.getpid())
                for descriptor in (reading, writing, *streams):
                    os.close(descriptor)
                return command
            os.close(writing)
            os.waitpid(intermediate_id, 0)  # Only then is the program the test's child.
            requests.send(os.read(reading, 16))
            for descriptor in (reading, *streams):
                os.close(descriptor)


def _enter(streams, environment, directory, has_own_session):
    """Give a forked process what a new program would have inherited."""
    if has_own_session:
        os.setsid()
    os.chdir(directory)
    os.environ.clear()
    os.environ.update(environment)
    time.tzset()
    for number, (name, mode) in enumerate((("stdin", "r"), ("stdout", "w"), ("stderr", "w"))):
        os.dup2(streams[number], number)
        stream = os.fdopen(number, mode, 1, errors=getattr(sys, name).errors, newline="\n", closefd=False)
        setattr(sys, name, stream)
        setattr(sys, f"__{name}__", stream)


def _execute(command):
    """Run a command line of Python in this process."""
    importlib.reload(sys.modules["duckraft.engine.crashpoints"])  # It reads the environment as it loads.
    sys.orig_argv = command  # RESTART runs this command.
    match command[1:]:
        case ["-m", module, *arguments]:
            sys.argv = [module, *arguments]
            runpy.run_module(module, run_name="__main__", alter_sys=True)
        case ["-c", code, *arguments]:
            sys.argv = ["-c", *arguments]
            main = sys.modules["__main__"] = ModuleType("__main__")
            exec(code, vars(main))
        case arguments:
            sys.argv = arguments
            runpy.run_path(arguments[0], run_name="__main__")


if __name__ == "__main__":
    gc.disable()
    _warm_up()
    gc.enable()
    if (requested := _serve()) is None:
        os._exit(0)
    _execute(requested)
