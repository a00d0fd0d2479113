"""Cursors, relations, appenders, partitions and subscriptions use their connection through an interface."""

from __future__ import annotations

from collections.abc import Iterable, Mapping
from contextlib import AbstractContextManager
from typing import TYPE_CHECKING, Any, Protocol, Self

if TYPE_CHECKING:
    from ..gateway.results.query_start import WantsArrow
    from ..gateway.results.result import Result
    from ..types import Parameters
    from .calls import Calls
    from .runner import Message, Runner


class Owner(Protocol):
    """`connection.Connection` implements this."""

    messages: list[Message]
    _runner: Runner
    _calls: Calls
    _last: Result | None

    @property
    def database(self) -> Any:
        """Return the underlying database, for features beyond the DB-API."""

    @property
    def autocommit(self) -> bool:
        """Return whether each statement commits by itself, unless BEGIN was executed."""

    @property
    def in_transaction(self) -> bool:
        """Return whether a transaction is open."""

    @property
    def _lock(self) -> AbstractContextManager[object]:
        """Return the context manager that serializes calls on the connection and translates their errors."""

    def cursor(self) -> Any:
        """Return a new cursor. Cursors share the session and transaction, but each has its own result."""

    def execute(self, sql: str, parameters: Parameters = None, /) -> Any:
        """Run a statement on a new cursor and return it. Raises errors.Error."""

    def executemany(self, sql: str, seq_of_parameters: Iterable[Parameters]) -> Any:
        """Run one statement for each set of parameters on a new cursor and return it. Raises errors.Error."""

    def table(self, table_name: str) -> Any:
        """Return a relation for a table."""

    def from_df(self, df: object) -> Any:
        """Return a relation for a DataFrame."""

    def sqltype(self, type_str: str) -> object:
        """Return the type with this name."""

    def begin(self) -> None:
        """Begin a transaction, regardless of `autocommit`. Raises ProgrammingError if one is open."""

    def commit(self) -> None:
        """Commit the open transaction, if any. Raises errors.Error."""

    def rollback(self) -> None:
        """Roll back the open transaction, if any. Raises errors.Error."""

    def duplicate(self) -> Self:
        """Open another connection to the same database, with its own session. Closing it closes nothing else."""

    def close(self) -> None:
        """Roll back and close the session, and close the database unless another `connect` shares it."""

    def _sql_over(self, query: str, relations: Mapping[str, object]) -> Any:
        """Return a relation for SQL that reads other relations under the given names."""

    def _check_open(self) -> None:
        """Raise InterfaceError if the connection is closed."""

    def _run(
        self,
        sql: str,
        parameters: Parameters,
        messages: list[Message],
        frames: Mapping[str, object] | None = ...,
        arrow: WantsArrow | None = ...,
    ) -> Result:
        """Run SQL for a cursor or relation under the connection's lock, and return the result."""

    def _between_statements(self) -> AbstractContextManager[None]:
        """Lock the open connection and forget its last result, for a block that runs internal statements."""
