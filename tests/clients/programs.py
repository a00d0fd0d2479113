"""Tests of real clients need external programs and packages, which are located and run here."""

from __future__ import annotations

import importlib
import os
import pty
import select
import shutil
import signal
import subprocess
import time
from collections.abc import Callable, Mapping, Sequence
from dataclasses import dataclass
from types import ModuleType
from typing import NoReturn

import pytest

from duckraft.proxy.first_user import LOGINS_OFF

USER = "ada"
DATABASE = "duckraft"

REQUIRED = os.environ.get("DUCKRAFT_REQUIRE_PROGRAMS") == "1"
"""If this is true, a missing program fails the test that needs it, instead of skipping it."""

are_allowed = True
"""This is False outside the slow tier: those tests must pass without manually installed programs."""


@dataclass(frozen=True)
class Server:
    """This is a server's PostgreSQL address. `lines` is its line protocol port, or 0 if it is not duckraft."""

    host: str
    port: int
    lines: int = 0

    @property
    def url(self) -> str:
        """Return the URL for `duckraft.connect`, or skip the test if the server is not duckraft."""
        if not self.lines:
            pytest.skip("this server does not speak the line protocol")
        return f"duckraft://{self.host}:{self.lines}"

    @property
    def greeting(self) -> str:
        """Return the notice that psql prints on connecting, since the tests' duckraft server has no users."""
        return f"NOTICE:  {LOGINS_OFF.message}\nHINT:  {LOGINS_OFF.hint}\n" if self.lines else ""

    def beside(self, key: str, other: str) -> str:
        """Return the clause that co-locates a table with another one, or "" if the server is not duckraft."""
        return f"SHARD BY HASH ({key}) COLOCATE WITH {other}" if self.lines else ""

    def psql(self, *arguments: str, stdin: str | None = None) -> subprocess.CompletedProcess[str]:
        """Run psql against the server, stopping at the first error, and return the completed process."""
        command = [program("psql"), "-X", "-v", "ON_ERROR_STOP=1", "-h", self.host, "-p", str(self.port)]
        return subprocess.run(
            [*command, "-U", USER, "-d", DATABASE, *arguments],
            input=stdin,
            capture_output=True,
            text=True,
            timeout=60,
            env=environment(),
        )

    def rows(self, sql: str) -> str:
        """Run a query in psql, assert that it succeeds, and return its unaligned output without headers."""
        done = self.psql("-At", "-c", sql)
        assert done.returncode == 0, done.stderr
        return done.stdout


class Terminal:
    """This context manager runs a program in a pseudo-terminal, and kills it on exit."""

    def __init__(self, command: Sequence[str], more: Mapping[str, str] | None = None) -> None:
        self._master, slave = pty.openpty()
        self._process = subprocess.Popen(
            command,
            stdin=slave,
            stdout=slave,
            stderr=slave,
            env={**environment(), "TERM": "dumb", **(more or {})},
            start_new_session=True,
        )
        os.close(slave)

    def send(self, text: str) -> None:
        """Type text into the terminal."""
        os.write(self._master, text.encode())

    def until(self, text: str, timeout_s: float = 60.0) -> str:
        """Read until a text appears, and return the output so far. The test fails on a timeout."""
        seen = self._read("", text, timeout_s)
        assert text in seen, f"{text!r} is not in {seen!r}"
        return seen

    def ask(self, text: str, answer: str) -> None:
        """Type text repeatedly until the expected output appears, since a pending interrupt may cancel an attempt."""
        self._repeat_until(lambda: self.send(text), answer, 1.0)

    def interrupt(self, text: str) -> None:
        """Send SIGINT repeatedly until a text appears, since it has no effect before the statement has begun."""
        self._repeat_until(lambda: self._process.send_signal(signal.SIGINT), text, 0.5)

    def _repeat_until(self, act: Callable[[], None], answer: str, wait_s: float) -> None:
        seen = ""
        for _ in range(60):
            act()
            seen = self._read(seen, answer, wait_s)
            if answer in seen:
                return
        pytest.fail(f"{answer!r} is not in {seen!r}")

    def _read(self, seen: str, text: str, timeout_s: float) -> str:
        """Read output until a text appears or the timeout expires, and return it appended to the earlier output."""
        end = time.monotonic() + timeout_s
        while text not in seen and select.select([self._master], [], [], max(0.0, end - time.monotonic()))[0]:
            seen += os.read(self._master, 65536).decode(errors="replace")
        return seen

    def __enter__(self) -> Terminal:
        return self

    def __exit__(self, *_: object) -> None:
        self._process.kill()
        self._process.wait()
        os.close(self._master)


def environment() -> dict[str, str]:
    """Return the environment for client programs, without the user's PostgreSQL settings."""
    found = {name: value for name, value in os.environ.items() if not name.startswith("PG")}
    return {**found, "LC_ALL": "C.UTF-8", "PSQLRC": "/dev/null", "PAGER": "cat"}


def program(name: str) -> str:
    """Return a program's path. If it is missing, skip the test, or fail it if all programs are required."""
    check_allowed(name)
    return shutil.which(name) or missing(name)


def check_allowed(name: str) -> None:
    """Fail a test that needs this program and is not slow, whether it is installed or not."""
    if not are_allowed:
        pytest.fail(f"this test needs {name}, so it belongs in the slow tier: mark it `slow`")


def package(name: str) -> ModuleType:
    """Import and return a module. If it is missing, skip the test, or fail it if all programs are required."""
    try:
        return importlib.import_module(name)
    except ImportError:
        missing(name)


def missing(name: str) -> NoReturn:
    """Skip the test because of a missing dependency, or fail it if DUCKRAFT_REQUIRE_PROGRAMS=1."""
    if REQUIRED:
        pytest.fail(f"{name} is not installed, and DUCKRAFT_REQUIRE_PROGRAMS=1 wants it")
    pytest.skip(f"{name} is not installed")
