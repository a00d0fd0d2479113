"""The connections of a process share on-disk and named in-memory databases.

A directory is one database however its path is spelled. It stays open from its first `DatabaseHandle` until the last
one is closed or garbage-collected. A forked process inherits none of its parent's databases. `disk/directory.py`
locks out other processes.
"""

from __future__ import annotations

import _thread
import atexit
import os
import threading
import weakref
from collections import deque
from collections.abc import Mapping
from contextlib import suppress
from dataclasses import field
from pathlib import Path
from typing import Any

from ..database import Database
from ..errors import Error, InterfaceError
from ..lazy import dataclass
from ..session import Session
from .exceptions import ConnectionException

IN_MEMORY = ":memory:"


@dataclass(eq=False)
class _Shared:
    """A `_Shared` is the registry entry of one database.

    `key` is its name or resolved path. `lock` is held while it is opened or closed. `takers` counts the handles that
    have it or wait for it. `directory` is the device and inode that the path led to.
    """

    key: str
    lock: threading.Lock = field(default_factory=threading.Lock)
    takers: int = 0
    database: Database | None = None
    options: Mapping[str, Any] = field(default_factory=dict)
    directory: tuple[int, int] | None = None

    @property
    def has_lost_directory(self) -> bool:
        """Return whether the directory has been removed or replaced since it was opened."""
        return self.directory is not None and self.directory != _identity(self.key)


@dataclass(eq=False)
class _HandleResources:
    """A `_HandleResources` holds the resources that one `DatabaseHandle` must release."""

    shared: _Shared
    sessions: weakref.WeakSet[Session] = field(default_factory=weakref.WeakSet)
    process: int = field(default_factory=os.getpid)


_lock = threading.Lock()
_registry: dict[str, _Shared] = {}
_dropped: deque[_HandleResources] = deque()
"""Another thread releases these garbage-collected handles, as a finalizer may run anywhere, with any lock held."""
_tidying = threading.Lock()
_has_ended = False


class DatabaseHandle:
    """A `DatabaseHandle` is a counted reference to a database, for a connection and its duplicates.

    `location` is a directory, or `:memory:` followed by a name. `options` go to `Database.open`, with None for
    unspecified ones. Raises like `Database.open`, and ConnectionException.
    """

    def __init__(self, location: str | Path, options: Mapping[str, Any]) -> None:
        _release_dropped()
        is_in_memory = isinstance(location, str) and location.startswith(IN_MEMORY)
        key = str(location) if is_in_memory else os.path.realpath(location)
        with _lock:
            shared = _registry.get(key)
            if shared is None or shared.has_lost_directory:
                shared = _registry[key] = _Shared(key)
            shared.takers += 1
        self._resources = _HandleResources(shared)
        try:
            with shared.lock:
                self.database = _get_or_open(shared, None if is_in_memory else location, options)
        except BaseException:
            _release(self._resources)
            raise
        self._finalizer = weakref.finalize(self, _schedule_release, self._resources)
        self._finalizer.atexit = False  # All commits are already in the WAL.
        self._is_closed = False

    def session(self) -> Session:
        """Open a session that is closed with this handle. Raises InterfaceError if the handle is closed."""
        if self._is_closed:
            raise InterfaceError("the database is closed")
        session = self.database.session()
        self._resources.sessions.add(session)
        return session

    def keep(self) -> None:
        """Keep the database open after garbage collection, because the program uses it or a session directly."""
        self._finalizer.detach()

    def close(self) -> None:
        """Close this handle's sessions, and the database if this is its last handle. This is idempotent."""
        with _lock:
            was_closed, self._is_closed = self._is_closed, True
        if not was_closed:
            self._finalizer.detach()
            _release_dropped()
            _release(self._resources)


def _get_or_open(shared: _Shared, path: str | Path | None, options: Mapping[str, Any]) -> Database:
    """Return the shared database, opening it if needed. Raises ConnectionException if its options differ."""
    database = shared.database
    if database is None or database.closed:
        database = Database.open(path, **options)
        shared.database, shared.options = database, options
        shared.directory = None if path is None else _identity(shared.key)
    current_options = {**shared.options, "shards": database.catalog.default_shards}
    for name, value in options.items():
        if value is not None and value != current_options[name]:
            raise ConnectionException(
                f"the database is already open in this process with {name}={current_options[name]!r}, not {value!r}",
                sqlstate="08001",
                hint=f"Omit {name}, or close the other connections first.",
            )
    return database


def _identity(path: str) -> tuple[int, int] | None:
    """Return the device and inode of a path, or None if it is missing or inaccessible."""
    try:
        found = Path(path).stat()
    except OSError:
        return None
    return found.st_dev, found.st_ino


def _release(taken: _HandleResources) -> None:
    """Cancel and close a handle's sessions, and close the database if no other handle uses it."""
    shared = taken.shared
    sessions = list(taken.sessions)
    for session in sessions:
        session.cancel()
    for session in sessions:
        session.close()
    with shared.lock:
        with _lock:
            shared.takers -= 1
            if shared.takers > 0:
                return
        database, shared.database = shared.database, None
        try:
            if database is not None:
                database.close()
        finally:
            with _lock:
                if shared.takers == 0 and _registry.get(shared.key) is shared:
                    del _registry[shared.key]


def _schedule_release(taken: _HandleResources) -> None:
    """Have another thread release a garbage-collected handle, except in a forked child or at exit."""
    if taken.process == os.getpid() and not _has_ended:
        _dropped.append(taken)
        with suppress(RuntimeError):  # If no thread can start, the next connect or close cleans up.
            _thread.start_new_thread(_release_dropped, ())  # `threading` takes locks.


def _release_dropped() -> None:
    """Release the garbage-collected handles, or wait for the thread that is doing so."""
    with _tidying:
        while _dropped:
            with suppress(Error):  # There is no caller to report to, and the WAL has whatever the files lack.
                resources = _dropped.popleft()
                if not resources.shared.has_lost_directory:  # Closing would write into another database.
                    _release(resources)


def _reset_after_fork() -> None:
    """Give a forked child new locks, and make it forget its parent's databases without closing them."""
    global _lock, _tidying
    _lock, _tidying = threading.Lock(), threading.Lock()
    _registry.clear()
    _dropped.clear()


def _release_at_exit() -> None:
    """At exit, release the garbage-collected database handles, and prevent new cleanup threads.

    The interpreter must not exit while one is in DuckDB.
    """
    global _has_ended
    _has_ended = True
    _release_dropped()


os.register_at_fork(after_in_child=_reset_after_fork)
atexit.register(_release_at_exit)
