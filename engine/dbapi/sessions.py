"""What a connection needs of a database and of its session, be they in this process or on a server."""

from __future__ import annotations

from collections.abc import Sequence
from typing import TYPE_CHECKING, Protocol

from ..errors import (
    Notice,
)
from ..gateway.results.query_start import WantsArrow
from ..gateway.results.result import Result
from ..types import Parameters

if TYPE_CHECKING:
    import pyarrow as pa


class AnySession(Protocol):
    """A session of a database, wherever that is: `Session`, or one of `proxy/client`."""

    @property
    def in_transaction(self) -> bool:
        """Whether BEGIN was executed and no end of the transaction since."""
        ...

    @property
    def transaction_state(self) -> str:
        """Of the transaction that BEGIN has begun: `none`, `open` or `failed`."""
        ...

    def execute(
        self,
        sql: str,
        parameters: Parameters = None,
        rows: pa.RecordBatchReader | None = None,
        *,
        arrow: WantsArrow | None = None,
    ) -> Result:
        """Run one statement. rows: what it reads as `storage.rows.HANDED_IN`. Raises errors.Error."""
        ...

    def undefined(self, names: Sequence[str]) -> list[str]:
        """Those of some names that may be given to frames: no table or view has them. Raises errors.Error."""
        ...

    def set_aside(self) -> None:
        """Have the rows that are left of the last statement wait where the next one does not disturb them."""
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
