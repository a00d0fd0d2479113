"""A server replaces its own process image to run a newly installed version, or to tune glibc's allocator.

Planning a query makes tens of thousands of small allocations. glibc caches only seven free blocks of each size for a
thread, so that a server spends a fifth of its CPU time in `malloc`. A larger cache saves a third of that, but can be
chosen only before the process starts. This module imports nothing of duckraft, so that the first image is short-lived.
"""

from __future__ import annotations

import os
import sys
from contextlib import suppress

TUNABLES = "glibc.malloc.tcache_count=100"
_SERVER_COMMANDS = ("serve", "start")
_MARKER = "_DUCKRAFT_TUNED"
"""glibc removes its own variable from the environment of a privileged program, which would then restart forever."""


def reexec() -> None:
    """Run this process's command again with the installed version, under the same process ID. Raises OSError."""
    sys.stdout.flush()
    # Prefer the script, whose shebang names another interpreter if a symlink to the installation has changed.
    is_script = sys.orig_argv[1:2] == sys.argv[:1] and os.access(sys.argv[0], os.X_OK)
    command = sys.argv if is_script else [sys.executable, *sys.orig_argv[1:]]
    os.execv(command[0], command)


def tune_allocator() -> None:
    """Start a server's command again with `TUNABLES`, unless the user has chosen an allocator or its settings."""
    arguments = sys.argv[1:]
    if not arguments or arguments[0] not in _SERVER_COMMANDS or sys.platform != "linux":
        return
    # Another program that calls `main` must not run twice.
    is_command = sys.orig_argv[1:] in (sys.argv, ["-m", __package__, *arguments])
    if is_command and os.environ.keys().isdisjoint(("GLIBC_TUNABLES", "LD_PRELOAD", _MARKER)):
        os.environ.update({"GLIBC_TUNABLES": TUNABLES, _MARKER: "1"})
        with suppress(OSError):
            reexec()
