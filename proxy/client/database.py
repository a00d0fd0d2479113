"""A remote database represents a database on a server, and opens sessions on it with one connection each."""

from __future__ import annotations

import threading
import weakref
from collections.abc import Callable
from dataclasses import replace

from duckraft.engine.errors import InterfaceError, OperationalError
from duckraft.engine.forking import guard_against_fork

from .login import PASSWORD_NEEDED, log_in_anywhere
from .reach import Reach
from .session import RemoteSession
from .target import Target, allows_direct
from .wire import Wire


class RemoteDatabase:
    """A `RemoteDatabase` comes from `connect_remote`. It is a context manager, and any thread may open sessions."""

    def __init__(self, target: Target, first: Wire, *, is_direct: bool = True) -> None:
        self.is_direct = is_direct and first.has_routes and not target.socket
        """This is true if statements and sinks may go to the nodes that own their shard keys."""
        self._target = target
        self._first: Wire | None = first
        self.is_encrypted = first.is_encrypted
        """This is true if the connections use TLS."""
        self._sessions: weakref.WeakSet[RemoteSession] = weakref.WeakSet()
        self._closed = False
        self._lock = threading.Lock()
        guard_against_fork(self)

    @property
    def url(self) -> str:
        """Return the URL without the password. The most recently used server is listed first."""
        return str(self._target)

    def session(self) -> RemoteSession:
        """Open a new session. Raises OperationalError if no server can be reached."""
        with self._lock:
            if self._closed:
                raise InterfaceError("the database is closed")
            wire, self._first = self._first, None
            target = self._target
        if wire is None:
            wire, target = log_in_anywhere(target)
        if self.is_direct and wire.has_routes:
            from .direct import (
                DirectSession,
            )  # Imported lazily: only a cluster needs the sharding strategies.

            session: RemoteSession = DirectSession(wire, target)
        else:
            session = RemoteSession(wire)
        with self._lock:
            self._target = target
            self._sessions.add(session)
        return session

    def reach(self) -> Reach:
        """Return a picklable connector with which other processes can open equivalent sessions."""
        return Reach(self._target.encrypted() if self.is_encrypted else self._target)

    def use_password(self, password: str) -> None:
        """Use a changed password for future logins."""
        with self._lock:
            self._target = replace(self._target, password=password)

    def close(self) -> None:
        """Close all sessions, leaving the server running. This is idempotent."""
        with self._lock:
            self._closed = True
            wire, self._first = self._first, None
            sessions = list(self._sessions)
        if wire is not None:
            wire.close()
        for session in sessions:
            session.close()

    def __enter__(self) -> RemoteDatabase:
        return self

    def __exit__(self, *_: object) -> None:
        self.close()


def connect_remote(url: str, ask_password: Callable[[str], str] | None = None) -> RemoteDatabase:
    """Connect to the database at a URL such as `duckraft://ada@db.example.org:5433` (see `target.py`).

    `ask_password` is called with the user name if a password is needed and none is configured. Raises OperationalError
    if the server is unreachable or rejects the login, and ProgrammingError for a bad URL.
    """
    target, is_direct = Target.parse(url), allows_direct(url)
    try:
        wire, connected = log_in_anywhere(target)
        return RemoteDatabase(connected, wire, is_direct=is_direct)
    except OperationalError as error:
        if error.sqlstate != PASSWORD_NEEDED or ask_password is None or target.find_password() is not None:
            raise
    wire, connected = log_in_anywhere(replace(target, password=ask_password(target.user)))
    return RemoteDatabase(connected, wire, is_direct=is_direct)
