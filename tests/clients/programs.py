"""Programs and packages that the tests of real clients need, and the server that they talk to."""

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

USER = "ada"
DATABASE = "duckraft"

REQUIRED = os.environ.get("DUCKRAFT_REQUIRE_PROGRAMS") == "1"
"""Whether a program that is missing fails the test that needs it."""

are_allowed = True
"""False during a test of the quick tier, which must pass where nothing was installed by hand."""


@dataclass(frozen=True)
class Server:
    """Where a server speaks PostgreSQL's protocol. lines: the port of duckraft's own; 0: it is not duckraft's."""

    host: str
    port: int
    lines: int = 0

    @property
    def url(self) -> str:
        """For `duckraft.connect`; the test is skipped where the server is another."""
        if not self.lines:
            pytest.skip("this server does not speak the line protocol")
        return f"duckraft://{self.host}:{self.lines}"

    def beside(self, key: str, other: str) -> str:
        """The clause of a table whose foreign key refers to another one."""
        return f"SHARD BY HASH ({key}) COLOCATE WITH {other}" if self.lines else ""

    def psql(self, *arguments: str, stdin: str | None = None) -> subprocess.CompletedProcess[str]:
        """What psql says to these arguments: rows without decoration, errors as errors."""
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
        """What psql prints for the rows of a query, without decoration."""
        done = self.psql("-At", "-c", sql)
        assert done.returncode == 0, done.stderr
        return done.stdout


class Terminal:
    """A program in a terminal of its own, until the block ends."""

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
        """Type this."""
        os.write(self._master, text.encode())

    def until(self, text: str, timeout_s: float = 60.0) -> str:
        """What it shows up to this text. Fails if that does not come."""
        seen = self._read("", text, timeout_s)
        assert text in seen, f"{text!r} is not in {seen!r}"
        return seen

    def ask(self, text: str, answer: str) -> None:
        """Type this until its answer comes: an interrupt that was on its way may still have hit it."""
        self._again_and_again(lambda: self.send(text), answer, 1.0)

    def interrupt(self, text: str) -> None:
        """Interrupt it until it shows this text: before its statement has begun that has no effect."""
        self._again_and_again(lambda: self._process.send_signal(signal.SIGINT), text, 0.5)

    def _again_and_again(self, act: Callable[[], None], answer: str, wait_s: float) -> None:
        seen = ""
        for _ in range(60):
            act()
            seen = self._read(seen, answer, wait_s)
            if answer in seen:
                return
        pytest.fail(f"{answer!r} is not in {seen!r}")

    def _read(self, seen: str, text: str, timeout_s: float) -> str:
        """What was seen and what it shows now, until this text is in it or the time is up."""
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
    """Of the programs: none of the settings that a user may have for PostgreSQL's."""
    found = {name: value for name, value in os.environ.items() if not name.startswith("PG")}
    return {**found, "LC_ALL": "C.UTF-8", "PSQLRC": "/dev/null", "PAGER": "cat"}


def program(name: str) -> str:
    """Its path; the test is skipped where it is missing."""
    check_allowed(name)
    return shutil.which(name) or missing(name)


def check_allowed(name: str) -> None:
    """Fail a test of the quick tier that needs this program, whether it is installed or not."""
    if not are_allowed:
        pytest.fail(f"this test needs {name}, so it belongs in the slow tier: mark it `slow`")


def package(name: str) -> ModuleType:
    """The module; the test is skipped where it is missing."""
    try:
        return importlib.import_module(name)
    except ImportError:
        missing(name)


def missing(name: str) -> NoReturn:
    """Skip the test that needs it, or fail where all must be there."""
    if REQUIRED:
        pytest.fail(f"{name} is not installed, and DUCKRAFT_REQUIRE_PROGRAMS=1 wants it")
    pytest.skip(f"{name} is not installed")
