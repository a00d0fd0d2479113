"""Real clients connect to a `duckraft serve` subprocess with an in-memory database.

DUCKRAFT_CLIENTS_AT=host:port points the tests at another server, such as PostgreSQL itself (user `ada`, database
`duckraft`), to confirm that they expect no more than it provides.
"""

from __future__ import annotations

import os
import signal
import subprocess
import sys
from collections.abc import Iterator

import pytest

from tests.clients.programs import Server, environment
from tests.support import zygote

_SERVE = "from duckraft.shell.cli import main; main()"


@pytest.fixture(scope="module")
def server(request: pytest.FixtureRequest) -> Iterator[Server]:
    """Yield a server with a new database for one client's tests. An indirect parameter adds command-line options."""
    elsewhere = os.environ.get("DUCKRAFT_CLIENTS_AT")
    if elsewhere is not None:
        host, _, port = elsewhere.rpartition(":")
        yield Server(host, int(port))
        return
    listen = ["--postgres", "127.0.0.1:0", "--lines", "127.0.0.1:0"]
    command = [
        sys.executable,
        "-c",
        _SERVE,
        "serve",
        *listen,
        "--shards",
        "2",
        *getattr(request, "param", ()),
    ]
    with zygote.Popen(command, stdout=subprocess.PIPE, text=True, env=environment()) as process:
        assert process.stdout is not None
        listening = dict(process.stdout.readline().split() for _ in range(2))
        ports = {protocol: int(address.rpartition(":")[2]) for protocol, address in listening.items()}
        yield Server("127.0.0.1", ports["postgres"], ports["lines"])
        process.send_signal(signal.SIGTERM)
        assert process.wait(30) == 0
