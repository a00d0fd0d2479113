"""A mirror that a thread keeps up to date, for somebody who wants to be told of every change.

Promises: who is told hears the value as it is at first, and the latest one after changes, however long the store was
away meanwhile.
Leaves to others: what the keys mean, and what follows from them.
"""

from __future__ import annotations

import logging
import threading
from collections.abc import Callable
from typing import Generic, TypeVar

from ...errors import Error, InterfaceError
from ...threads import start_thread
from .mirror import Mirror

_POLL_S = 5.0
_PAUSE_S = 0.5

_Value = TypeVar("_Value")

log = logging.getLogger("duckraft.coordination")


class KeptMirror(Generic[_Value]):
    """From the moment it is made, until `close`.

    begin: makes the mirror. take: told the value, by the thread. If it raises errors.Error, it is told again.
    """

    def __init__(
        self, name: str, begin: Callable[[], Mirror[_Value]], take: Callable[[_Value], object]
    ) -> None:
        self._begin = begin
        self._take = take
        self._mirror: Mirror[_Value] | None = None
        self._closing = threading.Event()
        self._thread = start_thread(self._run, name=f"duckraft-{name}", daemon=True)

    def close(self) -> None:
        """Nothing more is told when this returns. Closing twice is fine."""
        self._closing.set()
        if self._mirror is not None:
            self._mirror.close()
        self._thread.join()

    def _run(self) -> None:
        is_owed = True
        while not self._closing.is_set():
            try:
                if self._mirror is None:
                    self._mirror = self._begin()
                while not self._closing.is_set() and self._mirror.poll(0 if is_owed else _POLL_S):
                    is_owed = True  # What comes together is told together.
                if is_owed:
                    self._take(self._mirror.value)
                    is_owed = False
            except InterfaceError:  # The store is closed.
                break
            except Error:  # Whoever needs the store now is told why it cannot be used.
                self._closing.wait(_PAUSE_S)
            except Exception:  # Such as for a value of a newer version: the next one may be better.
                log.exception("could not process a change in the coordination store")
                is_owed = False
        if self._mirror is not None:
            self._mirror.close()
