"""A private PostgreSQL server gives tests and benchmarks a reference to compare duckraft with."""

from __future__ import annotations

import os
import pwd
import shutil
import socket
import subprocess
import tempfile
from collections.abc import Iterator, Sequence
from contextlib import contextmanager, suppress
from pathlib import Path

import psutil

from tests.clients.programs import check_allowed, missing

_PROGRAMS = sorted(Path("/usr/lib/postgresql").glob("*/bin/postgres")) or [
    Path(found).resolve() for found in [shutil.which("postgres")] if found
]


def is_installed() -> bool:
    """Return whether a PostgreSQL server is installed and a non-root user exists to run it."""
    return bool(_PROGRAMS) and (os.geteuid() != 0 or _unprivileged_user() is not None)


class PrivateServer:
    """This class controls a new PostgreSQL server. `address` is its libpq string, and `data` its directory."""

    def __init__(self, directory: Path, user: str | None, settings: Sequence[str], programs: Path) -> None:
        self._programs = programs
        with socket.socket() as free:
            free.bind(("127.0.0.1", 0))
            self.port = free.getsockname()[1]
        self.address = f"host=127.0.0.1 port={self.port} user=postgres dbname=postgres"
        self.data, self._log, self._user = directory / "data", directory / "log", user
        more = " ".join(f"-c {one}" for one in settings)
        self._options = f"-c listen_addresses=127.0.0.1 -p {self.port} -k {directory} {more}"
        self._run("initdb", "-U", "postgres", "-A", "trust", "-E", "UTF8", "-N")

    def start(self) -> None:
        self._run("pg_ctl", "-w", "-o", self._options, "-l", str(self._log), "start")

    def stop(self, mode: str = "immediate") -> None:
        if (self.data / "postmaster.pid").exists():
            self._run("pg_ctl", "-w", "-m", mode, "stop")

    def kill(self) -> None:
        """Kill all the server's processes with SIGKILL, and remove its PID file."""
        postmaster = psutil.Process(int((self.data / "postmaster.pid").read_text().split()[0]))
        postmaster.suspend()  # Otherwise it would start new processes.
        processes = [postmaster, *postmaster.children()]
        for process in processes:
            with suppress(psutil.NoSuchProcess):
                process.kill()
        psutil.wait_procs(processes, 60)
        (self.data / "postmaster.pid").unlink()

    def _run(self, program: str, *arguments: str) -> None:
        subprocess.run(
            [self._programs / program, "-D", self.data, *arguments],
            user=self._user,
            cwd="/",
            check=True,
            stdout=subprocess.DEVNULL,
            stdin=subprocess.DEVNULL,
            timeout=120,
        )


@contextmanager
def running_server(settings: Sequence[str] = (), *, is_latest: bool = False) -> Iterator[PrivateServer]:
    """Run a new, empty PostgreSQL server during the block.

    `settings` are strings such as `fsync=off`. `is_latest` selects version 18.
    """
    check_allowed("PostgreSQL")
    if not is_installed():
        missing("PostgreSQL")
    programs = os.environ.get("DUCKRAFT_POSTGRESQL_18") if is_latest else _PROGRAMS[-1].parent
    if not programs:
        missing("PostgreSQL 18, whose directory of programs DUCKRAFT_POSTGRESQL_18 names,")
    user = _unprivileged_user() if os.geteuid() == 0 else None
    # The test's own directory will not do, because only root can access it.
    directory = Path(tempfile.mkdtemp(prefix="postgresql-"))
    try:
        if user is not None:
            shutil.chown(directory, user)
        server = PrivateServer(directory, user, settings, Path(programs))
        server.start()
        try:
            yield server
        finally:
            server.stop()
    finally:
        shutil.rmtree(directory, ignore_errors=True)


@contextmanager
def private_server(settings: Sequence[str] = ()) -> Iterator[str]:
    """Run a new, empty PostgreSQL server during the block, and yield its libpq connection string."""
    with running_server(settings) as server:
        yield server.address


def _unprivileged_user() -> str | None:
    for name in ("postgres", "nobody"):
        try:
            return pwd.getpwnam(name).pw_name
        except KeyError:
            continue
    return None
