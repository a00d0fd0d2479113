"""The tuning reaches every arena of DuckDB's allocator."""

from __future__ import annotations

import subprocess
import sys

import pytest

_SCRIPT = """
import ctypes, _duckdb
from duckraft.engine.adapter.allocator import retain_freed_pages

retain_freed_pages()
_duckdb.connect().execute("SELECT count(DISTINCT range) FROM range(1000000)").fetchall()
value, size = ctypes.c_ssize_t(), ctypes.c_size_t(8)
for name in (b"arenas.dirty_decay_ms", b"arena.0.dirty_decay_ms"):
    ctypes.CDLL(_duckdb.__file__).duckdb_je_mallctl(name, ctypes.byref(value), ctypes.byref(size), None, 0)
    print(value.value)
"""


@pytest.mark.skipif(sys.platform != "linux", reason="DuckDB has jemalloc only on Linux")
def test_freed_pages_are_retained_in_old_and_new_arenas():
    printed = subprocess.run([sys.executable, "-c", _SCRIPT], capture_output=True, check=True, text=True)
    assert printed.stdout.split() == ["5000", "5000"]
