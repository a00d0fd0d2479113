"""The measurements reach every contestant through this interface."""

from __future__ import annotations

from collections.abc import Callable
from contextlib import AbstractContextManager
from pathlib import Path
from typing import Protocol

from .orders import Orders

Client = Callable[..., list[tuple]]
"""A client takes SQL, and returns its rows. If it also gets a tuple of parameters, it may prepare the statement."""


class Database(Protocol):
    is_embedded: bool
    """This is true if the database runs in the process of its clients."""

    def load(self, orders: Orders, folder: Path) -> None:
        """Create, fill and sort the table. All contestants share the files in `folder`."""

    def reset(self, orders: Orders) -> None:
        """Remove the rows that were inserted since the load, and sort the table again."""

    def client(self) -> AbstractContextManager[Client]:
        """Open a session."""

    def gauges(self) -> dict[tuple[str, str], float]:
        """Return the current memory and replication lag by name and unit, as far as they are known."""
