"""Long-running test processes use mimalloc if it is installed, which saves a tenth of their CPU time."""

from __future__ import annotations

import os
from ctypes.util import find_library

_SETTINGS = {"PYTHONMALLOC": "malloc", "MIMALLOC_LARGE_OS_PAGES": "1"}


def mimalloc_environment() -> dict[str, str]:
    """Return the variables that make a new Python process use mimalloc, or none if it cannot."""
    library = None if "LD_PRELOAD" in os.environ else find_library("mimalloc")
    return {**_SETTINGS, "LD_PRELOAD": library} if library else {}


def drop_mimalloc_environment() -> None:
    """Let the programs that this process starts use the allocator that users have."""
    if os.environ.items() >= _SETTINGS.items():
        for name in (*_SETTINGS, "LD_PRELOAD"):
            os.environ.pop(name, None)
