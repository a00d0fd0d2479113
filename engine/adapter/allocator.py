"""DuckDB's own allocator, jemalloc, is tuned for a server that runs many small queries.

Each hash aggregate takes and frees megabytes, however few rows it has. DuckDB lets jemalloc return free pages to the
system within a second, so that such a query has a hundred page faults, which take a twentieth of its time.
"""

from __future__ import annotations

import ctypes

import _duckdb

_DECAY_MS = 5000


def retain_freed_pages() -> None:
    """Let DuckDB reuse freed pages for some seconds. Do nothing where it has no jemalloc."""
    control = getattr(ctypes.CDLL(_duckdb.__file__), "duckdb_je_mallctl", None)
    if control is None:
        return
    arenas, decay_ms = ctypes.c_uint(), ctypes.c_ssize_t(_DECAY_MS)
    control(b"arenas.narenas", ctypes.byref(arenas), ctypes.byref(_size_of(arenas)), None, ctypes.c_size_t())
    # The first name is the default for new arenas. The call fails for those that do not exist yet.
    for name in ("arenas", *(f"arena.{number}" for number in range(arenas.value))):
        control(f"{name}.dirty_decay_ms".encode(), None, None, ctypes.byref(decay_ms), _size_of(decay_ms))


def _size_of(value: ctypes.c_uint | ctypes.c_ssize_t) -> ctypes.c_size_t:
    """Return the size of a value, as jemalloc takes it."""
    return ctypes.c_size_t(ctypes.sizeof(value))
