"""Emulated PostgreSQL statements, which the engine itself lacks, share one interface."""

from __future__ import annotations

from ..errors import Notice, ProgrammingError
from ..gateway.results.result import Result
from ..parser.classify import StatementKind
from ..types import Column, Parameters
from .client import PostgresClient


class Statement:
    """A `Statement` is an emulated statement that can be run any number of times.

    `query` is SQL for the engine with the same parameters as the statement. It is empty if there are none.
    """

    query = ""
    kind = StatementKind.SETTING
    """Transaction handling treats the statement as being of this kind."""

    @property
    def source(self) -> str:
        """Return the DuckDB SQL that produces the statement's rows, or an empty string if there is none."""
        return ""

    def describe(self) -> tuple[Column, ...]:
        """Return the result columns, which are empty for a statement without rows. Raises errors.Error."""
        return ()

    def run(self, parameters: Parameters = None) -> Result:
        """Execute the emulated statement and return its result.

        Raises errors.Error, as this base version always does.
        """
        refuse_parameters(parameters)
        raise ProgrammingError("this statement cannot be run here", sqlstate="0A000")


def refuse_parameters(parameters: Parameters) -> None:
    """Raise ProgrammingError if any parameters were given."""
    if parameters:
        raise ProgrammingError("this statement takes no parameters", sqlstate="42P02")


class NoticeOnly(Statement):
    """This statement only sends a notice to the client."""

    def __init__(self, state: PostgresClient, tag: str, warning: Notice) -> None:
        self._state = state
        self._tag = tag
        self._warning = warning

    def run(self, parameters: Parameters = None) -> Result:
        """Send the notice to the client, and return an empty result with the statement's command tag."""
        refuse_parameters(parameters)
        self._state.check_usable()
        self._state.add_notice(self._warning)
        return Result((), self._tag)
