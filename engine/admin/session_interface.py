"""The admin API depends on a session interface that higher layers implement."""

from __future__ import annotations

from collections.abc import Callable
from typing import TYPE_CHECKING, Protocol

from ..errors import Notice
from ..types import Parameters

if TYPE_CHECKING:
    from ..gateway.results.result import Result
    from ..planner.plan import Plan


class OpenSession(Protocol):
    """This is the part of a session that the admin API uses."""

    @property
    def name(self) -> str:
        """Return the session's name, which is unique within the database."""
        ...

    def execute(self, sql: str, parameters: Parameters = None) -> Result:
        """Run exactly one statement. Raises errors.Error."""
        ...

    def plan(self, sql: str, parameters: Parameters = None) -> Plan:
        """Plan a query without running it. Raises errors.Error."""
        ...

    def take_notices(self) -> list[Notice]:
        """Return and clear the notices that have accumulated since the last call."""
        ...

    def close(self) -> None:
        """Close the session."""
        ...


SessionFactory = Callable[[], OpenSession]
"""This function opens a new session."""


def execute_in_new_session(open_session: SessionFactory, sql: str, parameters: Parameters = None) -> Result:
    """Run a statement in a session of its own. Its rows are kept in memory, since they outlive the session."""
    from ..gateway.results.result import Result

    session = open_session()
    try:
        found = session.execute(sql, parameters)
        rows = found.fetchall()
        return Result(found.columns, found.tag, rows=rows, rowcount=found.rowcount, plan=found.plan)
    finally:
        session.close()
