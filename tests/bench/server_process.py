"""`ServerProcess` wraps a `duckraft serve` subprocess, and reports its memory use and open file descriptors."""

from __future__ import annotations

import os
import signal
import subprocess
import sys
from collections.abc import Iterator, Sequence
from contextlib import contextmanager
from dataclasses import dataclass
from pathlib import Path

_PAGE_BYTES = os.sysconf("SC_PAGE_SIZE")


@dataclass(frozen=True, slots=True)
class ServerProcess:
    """This is a running server. It listens at `host` and `port` for the requested protocol, by default PostgreSQL's."""

    process_id: int
    host: str
    port: int

    @property
    def address(self) -> str:
        """Return the server's libpq connection string."""
        return f"host={self.host} port={self.port} user=bench dbname=bench"

    def resident_bytes(self) -> int:
        """Return the server's resident set size."""
        return int(Path(f"/proc/{self.process_id}/statm").read_text().split()[1]) * _PAGE_BYTES

    def descriptors(self) -> int:
        """Return the number of the server's open files and sockets."""
        return sum(1 for _ in Path(f"/proc/{self.process_id}/fd").iterdir())


@contextmanager
def served(
    database: Path, options: Sequence[str] = (), protocol: str = "postgres"
) -> Iterator[ServerProcess]:
    """Run a server for a database until the block ends. Raises RuntimeError if it does not start or exit cleanly."""
    program = [sys.executable, "-m", "duckraft.shell", "serve", str(database)]
    process = subprocess.Popen(
        [*program, f"--{protocol}", "127.0.0.1:0", "--lines", "127.0.0.1:0", *options],
        stdout=subprocess.PIPE,
        stderr=subprocess.DEVNULL,
        text=True,
        env={**os.environ, "PYTHONPATH": os.pathsep.join(sys.path)},
    )
    assert process.stdout is not None
    try:
        found = dict(process.stdout.readline().split(maxsplit=1) for _ in range(2))
        if protocol not in found:
            raise RuntimeError("duckraft serve does not listen")
        host, _, port = found[protocol].strip().rpartition(":")
        yield ServerProcess(process.pid, host, int(port))
    finally:
        process.send_signal(signal.SIGTERM)
        code = process.wait(60)
        process.stdout.close()
    if code:
        raise RuntimeError(f"duckraft serve ended with {code}")
