"""Which statements were found to be permitted to whom, so that they need not be looked into again."""

from __future__ import annotations

from ..cache import BoundedCache

_REMEMBERED = 10_000
_LONGEST_SHAPE = 20_000


class Permissions:
    """What was found to be permitted: shared by the sessions of a database. Safe for threads."""

    def __init__(self) -> None:
        self._known: BoundedCache[tuple[str, str], int] = BoundedCache(_REMEMBERED)

    def knows(self, user: str, shape: str, version: int) -> bool:
        """Whether a user may run statements of a shape at this version of the catalog."""
        return self._known.get((user, shape)) == version

    def learn(self, user: str, shape: str, version: int) -> None:
        """Remember that."""
        if len(shape) > _LONGEST_SHAPE:
            return
        self._known[user, shape] = version
