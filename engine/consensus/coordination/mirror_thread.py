"""A thread keeps a mirror up to date, and reports its changes to a callback.

The callback gets the initial value, and the latest value after changes, however long the store was unavailable in
between.
"""

from __future__ import annotations

import logging
import threading
from collections.abc import Callable

from ...errors import Error, InterfaceError
from ...threads import start_thread
from .mirror import Mirror

_POLL_S = 5.0
_PAUSE_S = 0.5


log = logging.getLogger("duckraft.coordination")


class MirrorThread[Value]:
    """A `MirrorThread` follows a mirror from its creation until `close`.

    `create_mirror` creates the mirror. The thread calls `on_change` with the value, and retries if it raises
    errors.Error.
    """

    def __init__(
        self, name: str, create_mirror: Callable[[], Mirror[Value]], on_change: Callable[[Value], object]
    ) -> None:
        self._create_mirror = create_mirror
        self._on_change = on_change
        self._mirror: Mirror[Value] | None = None
        self._closing = threading.Event()
        self._thread = start_thread(self._run, name=f"duckraft-{name}", daemon=True)

    def close(self) -> None:
        """Stop the thread. No callback runs after this returns. This is idempotent."""
        self._closing.set()
        if self._mirror is not None:
            self._mirror.close()
        self._thread.join()

    def _run(self) -> None:
        """Poll the mirror until closed, passing each new value to the callback and retrying after errors."""
        needs_callback = True
        while not self._closing.is_set():
            try:
                if self._mirror is None:
                    self._mirror = self._create_mirror()
                while not self._closing.is_set() and self._mirror.poll(0 if needs_callback else _POLL_S):
                    needs_callback = True  # Changes that arrive together are reported in one call.
                if needs_callback:
                    self._on_change(self._mirror.value)
                    needs_callback = False
            except InterfaceError:  # The store is closed.
                break
            except Error:  # Callers that need the store get the error themselves.
                self._closing.wait(_PAUSE_S)
            except Exception:  # For example, a newer version wrote the value. The next value may be usable.
                log.exception("could not process a change in the coordination store")
                needs_callback = False
        if self._mirror is not None:
            self._mirror.close()
