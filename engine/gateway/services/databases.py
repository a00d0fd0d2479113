"""The databases of a server as the engine sees them: the main one, and those that CREATE DATABASE has made.

A database that is served knows them as `Gateway.databases`; an embedded one has none beside it.
Leaves to others: their files and their clients (`proxy/databases.py`), the statements (`commands/databases.py`).
"""

from __future__ import annotations

from collections.abc import Callable, Sequence
from typing import Protocol

from ...access.roles import Access

MAIN = "duckraft"
"""What the database is called that a server was started with, and one that is embedded."""

Permit = Callable[[Access], None]
"""Is given the roles and owners of a database. Raises errors.Error if whoever asks may not do that to it."""


class Databases(Protocol):
    """Those of one server. Case makes no difference in their names. Safe for threads."""

    def names(self) -> Sequence[str]:
        """Of those that were made, in order."""
        ...

    def exists(self, name: str) -> bool:
        """Whether a name is taken, by one that was made or by the main one."""
        ...

    def create(self, name: str, owner: str, template: str | None, permit: Permit | None) -> None:
        """Make one, which is empty or a copy of the template. permit: asked about that. Raises errors.Error."""
        ...

    def drop(self, name: str, permit: Permit | None, *, force: bool) -> None:
        """Remove one with all that it has. force: hang up on its clients. Raises errors.Error."""
        ...
