"""The JavaScript clients in `node/` run with the packages of that directory's lock file.

The first test that needs the packages installs them. They are reinstalled when the lock file changes.
"""

from __future__ import annotations

import fcntl
import hashlib
import subprocess
from functools import cache
from pathlib import Path

from tests.clients.programs import Server, environment, missing, program

_DIRECTORY = Path(__file__).parent / "node"
_INSTALLATION_TIMEOUT_S = 600


def run_javascript(name: str, server: Server) -> str:
    """Run a JavaScript client against a server, assert that it succeeds, and return its output."""
    node = program("node")
    install_packages()
    done = subprocess.run(
        [node, str(_DIRECTORY / name), server.host, str(server.port)],
        capture_output=True,
        text=True,
        timeout=120,
        env=environment(),
    )
    assert done.returncode == 0, done.stderr
    return done.stdout


@cache
def install_packages() -> None:
    """Install the npm packages unless they are current. If that fails, treat them as a missing dependency."""
    wanted = hashlib.sha256((_DIRECTORY / "package-lock.json").read_bytes()).hexdigest()
    installed = _DIRECTORY / "node_modules" / ".installed"
    command = [program("npm"), "ci", "--ignore-scripts", "--no-audit", "--no-fund"]
    with (_DIRECTORY / "package.json").open("rb") as lock:
        fcntl.flock(lock, fcntl.LOCK_EX)
        if installed.exists() and installed.read_text() == wanted:
            return
        done = subprocess.run(
            command, cwd=_DIRECTORY, capture_output=True, text=True, timeout=_INSTALLATION_TIMEOUT_S
        )
        if done.returncode:
            missing(f"what {_DIRECTORY / 'package-lock.json'} names ({done.stderr.strip()})")
        installed.write_text(wanted)
