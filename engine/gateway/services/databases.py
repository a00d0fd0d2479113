"""One interface gives the engine access to a server's main database and those from CREATE DATABASE.

A served database reaches it through `Gateway.databases`; an embedded database has none. `proxy/databases.py` manages
the files and clients, and `commands/databases.py` implements the statements.
"""

from __future__ import annotations

from collections.abc import Callable, Sequence
from typing import Protocol

from ...access.roles import Access

MAIN = "duckraft"
"""This is the name of a server's initial database, and of an embedded database."""

PermissionCheck = Callable[[Access], None]
"""This check receives a database's roles and owners, and raises errors.Error if the operation is denied."""


class Databases(Protocol):
    """`Databases` manages one server's databases. Names are case-insensitive, and it is thread-safe."""

    def names(self) -> Sequence[str]:
        """Return the sorted names of the databases made by CREATE DATABASE."""
        ...

    def exists(self, name: str) -> bool:
        """Return whether any database, including the main one, has this name."""
        ...

    def create(self, name: str, owner: str, template: str | None, permit: PermissionCheck | None) -> None:
        """Create an empty database, or a copy of `template` if `permit` allows it. Raises errors.Error."""
        ...

    def drop(self, name: str, permit: PermissionCheck | None, *, force: bool) -> None:
        """Drop a database and all its data. `force` disconnects its clients. Raises errors.Error."""
        ...
