"""Disables DuckDB's global `preserve_insertion_order` while any load that asks for this is running."""

from __future__ import annotations

import threading
import weakref
from collections.abc import Iterator
from contextlib import contextmanager

from .duck import Connection, clean_up, execute, rows


class _Unordered:
    """This counts an instance's active `unordered` blocks. `was` is the setting from before the first."""

    def __init__(self) -> None:
        self.lock = threading.Lock()
        self.blocks = 0
        self.was = True


_unordered: weakref.WeakKeyDictionary[Connection, _Unordered] = weakref.WeakKeyDictionary()


@contextmanager
def unordered(instance: Connection) -> Iterator[None]:
    """Disable `preserve_insertion_order` for the duration of the block.

    All threads must pass the same `instance` object. Preserving the order costs 2.4 s of 8.7 s CPU time when loading
    lineitem into four shards. The setting is global, so it may also reorder concurrent statements without an ORDER BY.
    """
    running = _unordered.setdefault(instance, _Unordered())
    # Use a separate cursor, because the connection may have an open result.
    side_cursor = instance.cursor()
    try:
        with running.lock:
            if not running.blocks:
                asked = "SELECT system.main.current_setting('preserve_insertion_order')"
                running.was = rows(side_cursor, asked)[0][0]
                execute(side_cursor, "SET GLOBAL preserve_insertion_order = false")
            running.blocks += 1
        try:
            yield
        finally:
            with running.lock:
                running.blocks -= 1
                if not running.blocks:
                    clean_up(side_cursor, f"SET GLOBAL preserve_insertion_order = {str(running.was).lower()}")
    finally:
        side_cursor.close()
