"""Freed memory is returned to the operating system, and garbage collection pauses are short."""

from __future__ import annotations

import platform
import subprocess
import sys

import pytest

pytestmark = pytest.mark.slow

_WORK = """
import threading
from pathlib import Path
from duckraft.proxy.memory import limit_malloc_retention

def resident_mb():
    return int(Path("/proc/self/statm").read_text().split()[1]) * 4096 >> 20

limit_malloc_retention() if {limited} else None
together = threading.Barrier(8)

def work():
    together.wait()
    large = bytes(24 << 20)
    del large
    pieces = [bytes(900_000) for _ in range(20)]
    together.wait()  # All at the same time: each thread has an arena of its own.
    del pieces
    together.wait()

before = resident_mb()
threads = [threading.Thread(target=work) for _ in range(8)]
for thread in threads:
    thread.start()
for thread in threads:
    thread.join()
print(resident_mb() - before)
"""


@pytest.mark.skipif(platform.libc_ver()[0] != "glibc", reason="only glibc keeps that much")
def test_threads_that_have_freed_much_keep_little(monkeypatch) -> None:
    monkeypatch.delenv("GLIBC_TUNABLES")  # Measure the allocator as a server finds it.
    left = {}
    for limited in (False, True):
        command = [sys.executable, "-c", _WORK.format(limited=limited)]
        left[limited] = int(subprocess.run(command, capture_output=True, check=True, text=True).stdout)
    assert left[True] < 30 < left[False]


_COLLECTING = """
import gc, weakref
from duckraft.proxy.memory import freeze_modules

class Cycle:
    def __init__(self):
        self.itself = self

freeze_modules()
gc.collect()
import pyarrow, sqlglot
gc.collect()
cycle = Cycle()
left = weakref.ref(cycle)
gc.collect()
del cycle
gc.collect()
print(len(gc.get_objects()), gc.get_freeze_count(), int(left() is None))
"""


def test_gc_skips_late_imports_and_still_finds_garbage() -> None:
    told = subprocess.run([sys.executable, "-c", _COLLECTING], capture_output=True, check=True, text=True)
    looked_at, spared, is_collected = map(int, told.stdout.split())
    assert looked_at < spared / 100
    assert is_collected
