"""Unauthenticated connections are tracked, and one is chosen for eviction when there are too many.

The victim is the oldest connection from the address that has the most. A client that opens many silent connections
therefore evicts its own, and locks no other client out. `server.py` and `http/connection.py` set the limit and close
the victims.
"""

from __future__ import annotations

from collections.abc import Callable, Iterator

from .logins import client_origin


class PendingConnections[T]:
    """This set groups connections by client address. It is not thread-safe."""

    def __init__(self) -> None:
        self._origins: dict[T, str] = {}
        self._by_origin: dict[str, dict[T, None]] = {}

    def __len__(self) -> int:
        return len(self._origins)

    def __iter__(self) -> Iterator[T]:
        return iter(self._origins)

    def join(self, connection: T, address: str) -> None:
        """Register a connection that has not logged in. `address` is `HOST:PORT`, or "" for a Unix socket."""
        self._origins[connection] = client_origin(address)
        self._by_origin.setdefault(self._origins[connection], {})[connection] = None

    def leave(self, connection: T) -> None:
        """Remove a connection that has closed or authenticated, if it is in the set."""
        origin = self._origins.pop(connection, None)
        if origin is not None:
            del self._by_origin[origin][connection]
            if not self._by_origin[origin]:
                del self._by_origin[origin]

    def next_to_evict(self, is_evictable: Callable[[T], bool] = lambda _: True) -> T | None:
        """Return the oldest unauthenticated connection of the address with the most, or else of any address.

        Only those that `is_evictable` accepts count. Return None if there are none.
        """
        largest = max(self._by_origin.values(), key=len, default={})
        found = next(filter(is_evictable, largest), None)
        return next(filter(is_evictable, self._origins), None) if found is None else found
