"""Each call on a connection is wrapped with locking, error translation and progress display."""

from __future__ import annotations

from contextlib import AbstractContextManager
from typing import Any

from ..errors import Error
from .exceptions import with_duckdb_class
from .progress_monitor import ProgressMonitor


class Calls:
    """`Calls` is entered for every call, including nested ones. `lock` is the connection's reentrant lock."""

    def __init__(self, lock: AbstractContextManager[Any]) -> None:
        self._lock = lock
        self._depth = 0
        self.watch: ProgressMonitor | None = None

    def __enter__(self) -> None:
        self._lock.__enter__()
        self._depth += 1
        if self.watch is not None and self._depth == 1:
            try:
                self.watch.begin()
            except BaseException:
                self.__exit__(None, None, None)
                raise

    def __exit__(self, kind: object, error: BaseException | None, trace: object) -> None:
        try:
            self._depth -= 1
            if self.watch is not None and self._depth == 0:
                self.watch.end()
            if isinstance(error, Error):
                with_duckdb_class(error)
        finally:
            self._lock.__exit__(None, None, None)
