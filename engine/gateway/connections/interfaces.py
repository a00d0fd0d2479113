"""Defines the interfaces through which the parts of a session's connections use each other without import cycles."""

from __future__ import annotations

from collections.abc import Callable, Sequence
from contextlib import AbstractContextManager
from typing import TYPE_CHECKING, Protocol

if TYPE_CHECKING:
    from ...adapter import duck, settings
    from ...transactions.transaction import Transaction
    from ...transactions.transactions import Transactions
    from ...transactions.writer import ShardWriter
    from .deferred_checks import CheckScheduler


class Connections(Protocol):
    """These are a session's DuckDB connections (`session_connections.py`)."""

    @property
    def gateway(self) -> duck.Connection:
        """Return the session's DuckDB connection that sees all shards, after registering any uploaded rows on it."""

    @property
    def uploaded_rows(self) -> object:
        """Return the rows that the running statement may be able to read only once, or None."""

    def shard(self, number: int, *, flushes: bool = ...) -> duck.Connection:
        """Return the session's connection to a shard, by default after flushing its pending rows."""

    def new_connection(self, number: int | None) -> duck.Connection:
        """Open an extra connection to a shard, or to the gateway for None. The caller must close it."""

    def detach_connection(self, source: object) -> duck.Connection:
        """Detach a connection from the session for a result that still reads from it. The recipient must close it."""

    def nondefault_settings(self) -> settings.Settings:
        """Return the non-default settings that are logged with writes."""


class Scope(Protocol):
    """This is a session's open transaction, if any (`transactions.py`)."""

    shared: Transactions
    session: str
    current: Transaction | None
    lock_timeout_s: float | None
    keys: CheckScheduler
    check_layout: Callable[[], None]

    def open(self) -> Transaction:
        """Return the current transaction, without beginning one. Raises InternalError if none is open."""

    def atomic(
        self, numbers: Sequence[int], *, is_certain: bool = ...
    ) -> AbstractContextManager[dict[int, ShardWriter]]:
        """Yield a `ShardWriter` for each of these shards, in the open transaction or one that commits afterwards."""

    def fail(self, error: BaseException | None = ...) -> None:
        """Mark the open transaction as failed after a statement has raised, and undo its writes."""
