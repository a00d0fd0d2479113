"""What a connection needs of a database and of its session, be they in this process or on a server."""

from __future__ import annotations

from typing import Protocol

from ..errors import (
    Notice,
)
from ..results.result import Result
from ..types import Parameters


class AnySession(Protocol):
    """A session of a database, wherever that is: `Session`, or one of `proxy/client`."""

    @property
    def in_transaction(self) -> bool:
        """Whether BEGIN was executed and no end of the transaction since."""
        ...

    def execute(self, sql: str, parameters: Parameters = None) -> Result:
        """Run one statement. Raises errors.Error."""
        ...

    def take_notices(self) -> list[Notice]:
        """What there is to tell about the statements that succeeded since the last call."""
        ...

    def cancel(self) -> None:
        """Stop the statement that runs. May be called from any thread."""
        ...

    def close(self) -> None:
        """End it."""
        ...


class AnyDatabase(Protocol):
    """A database, wherever it is: `Database`, or one of `proxy/client`."""

    def session(self) -> AnySession:
        """A new session."""
        ...

    def close(self) -> None:
        """Close it with all its sessions."""
        ...
