"""A real PostgreSQL server, private to a test or a benchmark, to compare with."""

from __future__ import annotations

import os
import pwd
import shutil
import socket
import subprocess
import tempfile
from collections.abc import Iterator, Sequence
from contextlib import contextmanager
from pathlib import Path

from tests.clients.programs import check_allowed, missing

_PROGRAMS = sorted(Path("/usr/lib/postgresql").glob("*/bin/postgres")) or [
    Path(found).resolve() for found in [shutil.which("postgres")] if found
]


def is_installed() -> bool:
    """Whether there is a PostgreSQL server here, and somebody who may run it: it does not run as root."""
    return bool(_PROGRAMS) and (os.geteuid() != 0 or _unprivileged() is not None)


@contextmanager
def private_server(settings: Sequence[str] = ()) -> Iterator[str]:
    """A new, empty server, stopped at the end; gives its address as libpq takes it. settings: such as `fsync=off`."""
    check_allowed("PostgreSQL")
    if not is_installed():
        missing("PostgreSQL")
    programs = _PROGRAMS[-1].parent
    user = _unprivileged() if os.geteuid() == 0 else None
    # Not below a test's own directory, into which only root may look.
    directory = Path(tempfile.mkdtemp(prefix="postgresql-"))
    with socket.socket() as free:
        free.bind(("127.0.0.1", 0))
        port = free.getsockname()[1]
    try:
        if user is not None:
            shutil.chown(directory, user)
        data = directory / "data"
        options = f"-c listen_addresses=127.0.0.1 -p {port} -k {directory} {' '.join(f'-c {one}' for one in settings)}"
        control = [str(programs / "pg_ctl"), "-D", str(data), "-w"]
        _run(
            [str(programs / "initdb"), "-D", str(data), "-U", "postgres", "-A", "trust", "-E", "UTF8", "-N"],
            user,
        )
        _run([*control, "-o", options, "-l", str(directory / "log"), "start"], user)
        try:
            yield f"host=127.0.0.1 port={port} user=postgres dbname=postgres"
        finally:
            _run([*control, "-m", "immediate", "stop"], user)
    finally:
        shutil.rmtree(directory, ignore_errors=True)


def _unprivileged() -> str | None:
    for name in ("postgres", "nobody"):
        try:
            return pwd.getpwnam(name).pw_name
        except KeyError:
            continue
    return None


def _run(command: list[str], user: str | None) -> None:
    subprocess.run(
        command,
        user=user,
        cwd="/",
        check=True,
        stdout=subprocess.DEVNULL,
        stdin=subprocess.DEVNULL,
        timeout=60,
    )
