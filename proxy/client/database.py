"""A database on a server: it opens sessions there, one connection each."""

from __future__ import annotations

import threading
import weakref
from collections.abc import Callable
from dataclasses import replace

from duckraft.engine.errors import InterfaceError, OperationalError
from duckraft.engine.forking import stays_here

from .login import PASSWORD_NEEDED, log_in_anywhere
from .reach import Reach
from .session import RemoteSession
from .target import Target
from .wire import Wire


class RemoteDatabase:
    """Made by `connect_remote`. Also a context manager; any thread may open sessions."""

    def __init__(self, target: Target, first: Wire) -> None:
        self._target = target
        self._first: Wire | None = first
        self.is_encrypted = first.is_encrypted
        """Whether its connections are."""
        self._sessions: weakref.WeakSet[RemoteSession] = weakref.WeakSet()
        self._closed = False
        self._lock = threading.Lock()
        stays_here(self)

    @property
    def url(self) -> str:
        """Where it is, without the password; the server that was connected to last stands first."""
        return str(self._target)

    def session(self) -> RemoteSession:
        """A new session. Raises OperationalError if no server can be reached."""
        with self._lock:
            if self._closed:
                raise InterfaceError("the database is closed")
            wire, self._first = self._first, None
            target = self._target
        if wire is None:
            wire, target = log_in_anywhere(target)
        session = RemoteSession(wire)
        with self._lock:
            self._target = target
            self._sessions.add(session)
        return session

    def reach(self) -> Reach:
        """How other processes get sessions like those of this one."""
        return Reach(self._target)

    def use_password(self, password: str) -> None:
        """Log in with this one from now on: it was changed."""
        with self._lock:
            self._target = replace(self._target, password=password)

    def close(self) -> None:
        """Close its sessions. The database itself goes on. Closing twice is fine."""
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
    """The database of a URL such as `duckraft://ada@db.example.org:5433` (see `target.py`).

    ask_password: asks a person, if a password is needed and none is to be had; it is given the name of the user.
    Raises OperationalError if the server cannot be reached or refuses the log-in, ProgrammingError for a bad URL.
    """
    target = Target.parse(url)
    try:
        wire, connected = log_in_anywhere(target)
        return RemoteDatabase(connected, wire)
    except OperationalError as error:
        if error.sqlstate != PASSWORD_NEEDED or ask_password is None or target.find_password() is not None:
            raise
    wire, connected = log_in_anywhere(replace(target, password=ask_password(target.user)))
    return RemoteDatabase(connected, wire)
