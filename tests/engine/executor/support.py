"""These helpers for multi-session tests run statements concurrently, and wait for conditions."""

from __future__ import annotations

import threading
from collections.abc import Callable, Iterator
from contextlib import contextmanager

from duckraft.engine.database import Database
from duckraft.engine.errors import Error
from duckraft.engine.types import Row

_TIMEOUT_S = 20.0


@contextmanager
def cancelling(cancel: Callable[[], object]) -> Iterator[None]:
    """Call `cancel` repeatedly until the block ends, because canceling has no effect before a statement begins."""
    over = threading.Event()

    def cancel_again_and_again() -> None:
        while not over.wait(0.1):
            cancel()

    thread = threading.Thread(target=cancel_again_and_again)
    thread.start()
    try:
        yield
    finally:
        over.set()
        thread.join()


class BackgroundSession:
    """This runs statements in order in its own session and thread, and stops at the first error."""

    def __init__(self, database: Database, *statements: str) -> None:
        self.session = database.session()
        self._statements = statements
        self._rows: list[Row] = []
        self._error: Error | None = None
        self._thread = threading.Thread(target=self._run)

    def __enter__(self) -> BackgroundSession:
        self._thread.start()
        return self

    def __exit__(self, *_: object) -> None:
        if self._thread.is_alive():
            self.session.cancel()
        self._thread.join()
        self.session.close()

    @property
    def is_done(self) -> bool:
        """Return whether the thread has finished, after the last statement or an error."""
        return not self._thread.is_alive()

    def rows(self) -> list[Row]:
        """Wait for the statements, assert that none failed, and return the rows of the last one."""
        self._join()
        assert self._error is None, self._error
        return self._rows

    def error(self) -> Error:
        """Wait for the statements, assert that one failed, and return its error."""
        self._join()
        assert self._error is not None, "no statement has failed"
        return self._error

    def _join(self) -> None:
        self._thread.join(_TIMEOUT_S)
        assert not self._thread.is_alive(), "it still runs"

    def _run(self) -> None:
        try:
            for sql in self._statements:
                result = self.session.execute(sql)
                self._rows = result.fetchall() if result.columns else []
        except Error as error:
            self._error = error
