"""WAL records are given empty files in place of their rows, as earlier releases could write them."""

from __future__ import annotations

import tempfile
import zlib
from contextlib import closing
from dataclasses import replace
from functools import cache
from pathlib import Path

from duckraft.engine.adapter import duck, hidden_databases
from duckraft.engine.wal.rows import Rows


@cache
def empty_file():
    """Return the content of a DuckDB file without tables."""
    with tempfile.TemporaryDirectory() as folder, closing(duck.open_instance(1)) as instance:
        with hidden_databases.new_file(instance, Path(folder, "empty")):
            pass
        return Path(folder, "empty").read_bytes()


def without_rows(operation):
    """Return an operation that cannot be replayed if it had a file of rows, and otherwise the same one."""
    if operation.rows is None or operation.rows.format != "duckdb":
        return operation
    return replace(operation, rows=Rows("duckdb", zlib.compress(empty_file())))
