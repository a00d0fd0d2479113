"""A mirror follows a value that is stored in several keys of the coordination store.

`value` always reflects a single revision, which only grows. It eventually catches up, even if the store compacts its
history.
"""

from __future__ import annotations

from collections.abc import Callable, Iterable

from ...errors import CompactedError
from .store import TIMEOUT_S, KeyValue, Store, Watch


class Mirror[Value]:
    """A `Mirror` is a local copy of the keys under a prefix. One thread uses it, and any thread may close it.

    `read` decodes the keys, given in any order, into the value.
    """

    def __init__(
        self,
        store: Store,
        prefix: bytes,
        read: Callable[[Iterable[KeyValue]], Value],
        *,
        timeout_s: float = TIMEOUT_S,
    ) -> None:
        """List the keys and watch them. Raises StoreUnavailableError."""
        self._store = store
        self._prefix = prefix
        self._read = read
        self._closed = False
        self._entries: dict[bytes, KeyValue] = {}
        self._watch = self._reload(timeout_s)

    @property
    def value(self) -> Value:
        """Return the value decoded from the local copy of the keys."""
        return self._read(self._entries.values())

    def poll(self, timeout_s: float) -> bool:
        """Wait for one change and apply it. Return whether there was one. Raises StoreUnavailableError."""
        try:
            change = self._watch.poll(timeout_s)
        except CompactedError:
            # If this fails, the old watch remains and raises CompactedError again on the next call.
            watch = self._reload(TIMEOUT_S)
            self._watch.close()
            self._watch = watch
            if self._closed:
                watch.close()
            return True
        if change is None:
            return False
        for event in change.events:
            if event.deleted:
                self._entries.pop(event.entry.key, None)
            else:
                self._entries[event.entry.key] = event.entry
        return True

    def close(self) -> None:
        """Close the watch, which wakes a polling thread."""
        self._closed = True
        self._watch.close()

    def __enter__(self) -> Mirror[Value]:
        return self

    def __exit__(self, *_: object) -> None:
        self.close()

    def _reload(self, timeout_s: float) -> Watch:
        """Reload the local copy from the store, and return a watch that starts at the next revision."""
        listing = self._store.list(self._prefix, timeout_s=timeout_s)
        self._entries = {entry.key: entry for entry in listing.entries}
        return self._store.watch(self._prefix, listing.revision + 1)
