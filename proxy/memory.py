"""What the C library keeps of memory that was freed, and where Python looks for more.

glibc keeps the free end of each of its arenas, of which there are eight for each core, and up to 64 MB of it once
something large was freed, since that raises its thresholds for good. In a server whose threads come and go it adds up
to hundreds of megabytes that nobody uses.
Leaves to others: what DuckDB keeps, which has an allocator and a limit of its own.
"""

from __future__ import annotations

import ctypes
import gc
import sys

_TRIM_THRESHOLD, _MMAP_THRESHOLD = -1, -3
"""Parameters of `mallopt`."""
_KEPT_BYTES = 1 << 20
_OLDEST_GENERATION = 2
_MANY_MODULES = 50


def keep_little_memory() -> None:
    """Let each arena of this process keep 1 MB. Does nothing where the C library is another than glibc."""
    mallopt = getattr(ctypes.CDLL(None), "mallopt", None)
    if mallopt is not None:
        mallopt(_TRIM_THRESHOLD, _KEPT_BYTES)
        mallopt(_MMAP_THRESHOLD, _KEPT_BYTES)


def give_back_memory() -> None:
    """Return what is free anywhere in the arenas to the system, not only at their ends."""
    trim = getattr(ctypes.CDLL(None), "malloc_trim", None)
    if trim is not None:
        trim(0)


def spare_modules() -> None:
    """Have Python look no more for garbage among what modules are made of, also those that are loaded later.

    They are nine in ten of a node's objects. To go through them stops all threads for a tenth of a second, and for half
    of one on a busy machine. Whatever else is alive then is spared, too, and stays if it ends in a cycle: so it is done
    only behind a full collection, and only the few times that many modules are new.
    """
    spared = 0

    def collected(phase: str, told: dict[str, int]) -> None:
        nonlocal spared
        is_full = phase == "stop" and told["generation"] == _OLDEST_GENERATION
        if is_full and len(sys.modules) >= spared + _MANY_MODULES:
            spared = len(sys.modules)
            gc.freeze()

    gc.callbacks.append(collected)
