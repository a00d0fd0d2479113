"""A connection uses its database and session through the same interfaces, whether embedded or remote."""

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
    """`AnySession` is the interface shared by `Session` and the remote sessions of `proxy/client`."""

    @property
    def in_transaction(self) -> bool:
        """Return whether an explicit transaction has begun and not yet ended."""
        ...

    @property
    def transaction_state(self) -> str:
        """Return the state of the explicit transaction: `none`, `open` or `failed`."""
        ...

    def execute(
        self,
        sql: str,
        parameters: Parameters = None,
        rows: pa.RecordBatchReader | None = None,
        *,
        arrow: WantsArrow | None = None,
    ) -> Result:
        """Run one statement, which can read `rows` as `storage.rows.INPUT_ROWS`. Raises errors.Error."""
        ...

    def undefined(self, names: Sequence[str]) -> list[str]:
        """Return the `names` that no table or view has, so that they may mean DataFrames. Raises errors.Error."""
        ...

    def set_aside(self) -> None:
        """Buffer the last statement's unread rows, so that the next statement does not disturb them."""
        ...

    def take_notices(self) -> list[Notice]:
        """Return and clear the notices of the statements that succeeded since the last call."""
        ...

    def cancel(self) -> None:
        """Cancel the running statement. Any thread may call this."""
        ...

    def close(self) -> None:
        """Close the session."""
        ...


class AnyDatabase(Protocol):
    """`AnyDatabase` is the interface shared by `Database` and the remote databases of `proxy/client`."""

    def session(self) -> AnySession:
        """Open a new session."""
        ...

    def close(self) -> None:
        """Close the database and all its sessions."""
        ...
