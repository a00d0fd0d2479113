"""This module caches successful privilege checks by user and statement shape."""

from __future__ import annotations

from ..cache import BoundedCache

_CACHE_SIZE = 10_000
_MAX_SHAPE_CHARS = 20_000


class PermissionCache:
    """The sessions of a database share this thread-safe cache of successful privilege checks."""

    def __init__(self) -> None:
        self._versions: BoundedCache[tuple[str, str], int] = BoundedCache(_CACHE_SIZE)

    def knows(self, user: str, shape: str, version: int) -> bool:
        """Return whether a user is known to be allowed to run a statement shape at this catalog version."""
        return self._versions.get((user, shape)) == version

    def learn(self, user: str, shape: str, version: int) -> None:
        """Record that a user may run a statement shape at this catalog version."""
        if len(shape) > _MAX_SHAPE_CHARS:
            return
        self._versions[user, shape] = version
