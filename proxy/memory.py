"""glibc's allocator and Python's garbage collector are tuned for a server process.

glibc retains the free end of each arena, and has eight arenas per core. Freeing a large block permanently raises its
thresholds, so that each arena retains up to 64 MB. In a server whose threads come and go, this adds up to hundreds of
unused megabytes. DuckDB has its own allocator and limit, and is not affected.
"""

from __future__ import annotations

import ctypes
import gc
import sys

_TRIM_THRESHOLD, _MMAP_THRESHOLD = -1, -3
"""These are parameters of `mallopt`."""
_RETAINED_BYTES = 1 << 20
_OLDEST_GENERATION = 2
_MANY_MODULES = 50
_YOUNG_OBJECTS = 10_000


def limit_malloc_retention() -> None:
    """Limit the free memory that each malloc arena retains to 1 MB. Do nothing without glibc."""
    mallopt = getattr(ctypes.CDLL(None), "mallopt", None)
    if mallopt is not None:
        mallopt(_TRIM_THRESHOLD, _RETAINED_BYTES)
        mallopt(_MMAP_THRESHOLD, _RETAINED_BYTES)


def trim_malloc() -> None:
    """Return the free memory anywhere in the arenas, not only at their ends, to the operating system."""
    trim = getattr(ctypes.CDLL(None), "malloc_trim", None)
    if trim is not None:
        trim(0)


def collect_less_often() -> None:
    """Let the garbage collector wait for more new objects, since the keys of one batch would start it ten times."""
    gc.set_threshold(_YOUNG_OBJECTS, *gc.get_threshold()[1:])


def freeze_modules() -> None:
    """Exclude the objects of modules from garbage collection, including modules that are imported later.

    They make up 90% of a node's objects. Traversing them stops all threads for 0.1 s, or 0.5 s on a busy machine. Every
    other live object is frozen too, and leaks if it ends up in a cycle. Freezing therefore happens only after a full
    collection, and only when many modules are new.
    """
    spared = 0

    def collected(phase: str, info: dict[str, int]) -> None:
        nonlocal spared
        is_full = phase == "stop" and info["generation"] == _OLDEST_GENERATION
        if is_full and len(sys.modules) >= spared + _MANY_MODULES:
            spared = len(sys.modules)
            gc.freeze()

    gc.callbacks.append(collected)
