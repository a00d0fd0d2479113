"""The coordination store of a single-process database is a key space in memory.

It gives all guarantees of `store.py` except durability. It uses the process's clock, and expires leases on access.
"""

from __future__ import annotations

import math
import time
from collections.abc import Callable

from ...errors import InterfaceError
from .command_store import CommandStore
from .commands import (
    Action,
    Number,
    Tick,
    decode_result,
    encode_command,
    expect_result,
)
from .store import (
    TIMEOUT_S,
    KeyValue,
    Listing,
    Outcome,
    Watch,
    check_key,
)
from .watchable_keyspace import WatchableKeySpace

_KEEPER = 1


class LocalStore(CommandStore):
    """A `LocalStore` serves the threads of this process.

    Tests can pass a monotonic `clock` in seconds. The first change follows `revision`.
    """

    def __init__(self, clock: Callable[[], float] = time.monotonic, *, revision: int = 0) -> None:
        self._clock = clock
        self._advanced_s = clock()
        """The key space's clock has been advanced up to this time."""
        self._ticks = 0
        self._key_space = WatchableKeySpace(self._advance, revision)
        self._closed = False

    def get(self, key: bytes, *, serializable: bool = False, timeout_s: float = TIMEOUT_S) -> KeyValue | None:
        """Expire the leases that are due, and return the entry for `key`, or None."""
        check_key(key)
        self._advance()
        return self._key_space.get(key)

    def list(self, prefix: bytes, *, serializable: bool = False, timeout_s: float = TIMEOUT_S) -> Listing:
        """Expire the leases that are due, and return the entries under a prefix with the current revision."""
        self._advance()
        return self._key_space.list(prefix)

    def watch(self, prefix: bytes, from_revision: int) -> Watch:
        """Return a watch on the changes under a prefix, starting at `from_revision`."""
        self._advance()
        return self._key_space.watch(prefix, from_revision)

    def close(self) -> None:
        """End all watches, and make later calls raise InterfaceError."""
        self._closed = True
        self._key_space.close()

    def _apply_action[ResultT: Outcome | Number](
        self, action: Action, kind: type[ResultT], timeout_s: float
    ) -> ResultT:
        """Apply an action to the in-memory key space, after expiring due leases, and return its result."""
        with self._key_space.lock:
            self._advance()
            result = decode_result(self._key_space.apply(encode_command(action)))
            # A lease's TTL starts at the tick after its grant.
            self._advance()
        return expect_result(result, kind)

    def _advance(self) -> float:
        """Advance the clock, expire the leases that are due, and return the seconds until the next expiry."""
        if self._closed:
            raise InterfaceError("the coordination store is closed")
        with self._key_space.lock:
            elapsed_ms = int((self._clock() - self._advanced_s) * 1000)
            self._advanced_s += elapsed_ms / 1000
            self._ticks += 1
            self._key_space.apply(encode_command(Tick(_KEEPER, self._ticks, elapsed_ms)))
            end_ms = self._key_space.next_end_ms()
            return math.inf if end_ms is None else (end_ms - self._key_space.clock_ms) / 1000
