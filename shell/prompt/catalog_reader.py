"""The names for completion are read in a background thread, so that no keystroke waits for them.

`names` returns the last known names immediately. They are read again only when the catalog version has changed, and
stay as they are if the database is unavailable or denies access.
"""

from __future__ import annotations

import threading
from collections.abc import Callable, Iterator
from contextlib import suppress
from dataclasses import replace
from typing import TYPE_CHECKING, Any

from duckraft.engine.errors import Error
from duckraft.engine.threads import start_thread
from duckraft.engine.types import Row

from .known_names import (
    Names,
    Relation,
    read_builtins,
    read_tables,
    read_version,
    read_views,
    system_tables,
    tables_of,
)

if TYPE_CHECKING:
    from duckraft.engine.api import Database, Session
    from duckraft.proxy.client import RemoteDatabase, RemoteSession

_BATCH_ROWS = 200
"""Converting rows to Python objects delays keystrokes. This many take about a millisecond."""
_CANCEL_AGAIN_S = 0.05
_CLOSE_TIMEOUT_S = 2.0
"""`close` waits at most this long for the thread, which may be blocked on an unresponsive server."""


class CatalogReader:
    """A `CatalogReader` caches the names in `database()`, which may be a different database after `invalidate`."""

    def __init__(self, database: Callable[[], Database | RemoteDatabase]) -> None:
        self._database = database
        self._names = Names()
        self._lock = threading.Lock()
        self._session: Session | RemoteSession | None = None
        self._refresh_requested = threading.Event()
        self._done = threading.Event()
        self._is_stale = False
        """This is True if the thread's session belongs to a database that the user has left."""
        self._closed = False
        self._thread: threading.Thread | None = None

    @property
    def names(self) -> Names:
        """Return the cached table, column, function and other names for tab completion, without blocking."""
        return self._names

    def set_temporary(self, relations: tuple[Relation, ...]) -> None:
        """Record the user's temporary tables for tab completion, since the reader's own session cannot see them."""
        self._update_names(temporary=relations)

    def refresh(self) -> None:
        """Start or wake the thread that reloads the completion names if the catalog has changed. Do not block."""
        if self._thread is None:
            try:
                self._thread = start_thread(self._run, name="duckraft-names", daemon=True)
            except Error:  # The next call tries again.
                return
        self._done.clear()
        self._refresh_requested.set()

    def invalidate(self) -> None:
        """Clear the table names cached for completion, because the shell may have connected to another database.

        The next reload opens a new session.
        """
        with self._lock:
            self._names = replace(self._names, version=0, relations=(), temporary=())
            self._is_stale = True

    def wait(self, timeout_s: float) -> bool:
        """Wait for the requested reload of the completion names, and return whether it finished in time."""
        return self._done.wait(timeout_s)

    def close(self) -> None:
        """Stop the thread and close its session."""
        self._closed = True
        self._refresh_requested.set()
        waited_s = 0.0
        while self._thread is not None and self._thread.is_alive() and waited_s < _CLOSE_TIMEOUT_S:
            session = self._session
            if session is not None:
                with suppress(Error):  # A server that is gone needs no cancel.
                    session.cancel()
            self._thread.join(_CANCEL_AGAIN_S)
            waited_s += _CANCEL_AGAIN_S

    def _run(self) -> None:
        """Reload the completion names on each request, until the reader is closed. A failed read is ignored."""
        while True:
            self._refresh_requested.wait()
            self._refresh_requested.clear()
            if self._closed:
                break
            try:
                self._read()
            except Error:
                # Completion is optional, and the user's next statement will report the problem.
                self._close_session()
            if not self._refresh_requested.is_set():
                self._done.set()
        self._close_session()

    def _read(self) -> None:
        """Reload the tables and views if the catalog version has changed, and the first time also built-in names."""
        if self._is_stale:
            self._close_session()
            self._is_stale = False
        from duckraft.engine.api import Database

        database = self._database()
        if self._session is None:
            self._session = database.session()
            # Slightly stale names are fine, and weak reads also work without a primary.
            self._session.execute("SET consistency = 'weak'").close()
        catalog = database.catalog if isinstance(database, Database) else None
        version = read_version(self._rows) if catalog is None else catalog.version
        if version == self._names.version:
            return
        if not self._names.keywords:
            self._update_names(**read_builtins(self._rows))
        tables = read_tables(self._rows) if catalog is None else tables_of(catalog)
        self._update_names(version=version, relations=(*tables, *read_views(self._rows), *system_tables()))

    def _update_names(self, **changes: Any) -> None:
        """Replace these fields of the cached completion names, unless the shell has since switched databases."""
        with self._lock:
            if not self._is_stale:
                names = replace(self._names, **changes)
                names.prepare()
                self._names = names

    def _rows(self, sql: str) -> Iterator[Row]:
        """Yield a query's rows from the reader's session in small batches, or nothing if it has no session."""
        if self._session is None:
            return
        result = self._session.execute(sql)
        try:
            while rows := result.fetchmany(_BATCH_ROWS):
                yield from rows
        finally:
            result.close()

    def _close_session(self) -> None:
        """Close the reader's own session, if any, so that the next read opens a new one."""
        session, self._session = self._session, None
        if session is not None:
            session.close()
