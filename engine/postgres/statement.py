"""What a statement of PostgreSQL that the engine lacks looks like to whoever runs it."""

from __future__ import annotations

from ..errors import Notice, ProgrammingError
from ..gateway.results.result import Result
from ..parser.classify import StatementKind
from ..types import Column, Parameters
from .client import PostgresClient


class Statement:
    """One statement, ready to run, any number of times.

    query: a text for the engine whose parameters are the statement's; empty if it takes none.
    """

    query = ""
    kind = StatementKind.SETTING
    """What it counts as, for those that look after transactions."""

    @property
    def source(self) -> str:
        """The text that gives its rows, as DuckDB understands it; empty if there is none."""
        return ""

    def describe(self) -> tuple[Column, ...]:
        """The columns of its rows; empty for a statement without rows. Raises errors.Error."""
        return ()

    def run(self, parameters: Parameters = None) -> Result:
        """Run it. Raises errors.Error."""
        refuse_parameters(parameters)
        raise ProgrammingError("this statement cannot be run here", sqlstate="0A000")


def refuse_parameters(parameters: Parameters) -> None:
    """Raise ProgrammingError if there are any."""
    if parameters:
        raise ProgrammingError("this statement takes no parameters", sqlstate="42P02")


class Warned(Statement):
    """A statement that does nothing but tell the client something."""

    def __init__(self, state: PostgresClient, tag: str, warning: Notice) -> None:
        self._state = state
        self._tag = tag
        self._warning = warning

    def run(self, parameters: Parameters = None) -> Result:
        """Leave the warning."""
        refuse_parameters(parameters)
        self._state.check_usable()
        self._state.tell(self._warning)
        return Result((), self._tag)
