"""What the parts need of a session: those above this layer have it."""

from __future__ import annotations

from collections.abc import Callable
from typing import TYPE_CHECKING, Protocol

from ..errors import Notice
from ..types import Parameters

if TYPE_CHECKING:
    from ..gateway.results.result import Result
    from ..planner.plan import Plan


class OpenSession(Protocol):
    """A session."""

    @property
    def name(self) -> str:
        """Unique among the sessions of the database."""
        ...

    def execute(self, sql: str, parameters: Parameters = None) -> Result:
        """Run exactly one statement. Raises errors.Error."""
        ...

    def plan(self, sql: str, parameters: Parameters = None) -> Plan:
        """Plan a query without running it. Raises errors.Error."""
        ...

    def take_notices(self) -> list[Notice]:
        """What there is to tell about its statements since the last call."""
        ...

    def close(self) -> None:
        """End it."""
        ...


Open = Callable[[], OpenSession]
"""Opens a session."""


def execute_alone(open_session: Open, sql: str, parameters: Parameters = None) -> Result:
    """Run a statement in a session of its own. Its rows are kept in memory, since they outlive the session."""
    from ..gateway.results.result import Result

    session = open_session()
    try:
        found = session.execute(sql, parameters)
        rows = found.fetchall()
        return Result(found.columns, found.tag, rows=rows, rowcount=found.rowcount, plan=found.plan)
    finally:
        session.close()
