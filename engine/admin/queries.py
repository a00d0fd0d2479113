"""`db.queries` routes, explains and runs statements."""

from __future__ import annotations

from typing import TYPE_CHECKING, Any

from ..lazy import dataclass
from ..types import Parameters
from .session_interface import SessionFactory, execute_in_new_session

if TYPE_CHECKING:
    from ..gateway.results.result import Result
    from ..planner.plan import Plan


@dataclass(frozen=True, slots=True)
class Route:
    """This is a row of EXPLAIN ROUTE: a shard of a table that a statement can touch.

    `holds` describes the shard's rows, and `reason` says why it was selected.
    """

    table: str
    shard: int
    holds: str
    node: str
    reason: str


class Queries:
    """This API runs each statement in a new session from `open_session`."""

    def __init__(self, open_session: SessionFactory) -> None:
        self._open = open_session

    def run(self, sql: str, parameters: Parameters = None) -> Result:
        """Run a statement in a session of its own; its rows are kept in memory. Raises errors.Error."""
        return execute_in_new_session(self._open, sql, parameters)

    def route(self, sql: str, parameters: Parameters = None) -> list[Route]:
        """Return the shards that a query or write can touch, without running it. Raises errors.Error."""
        return [Route(*row) for row in self.run(f"EXPLAIN ROUTE {sql}", parameters).fetchall()]

    def explain(self, sql: str, parameters: Parameters = None, *, analyze: bool = False) -> dict[str, Any]:
        """Return the parsed output of EXPLAIN (FORMAT json). `analyze` also runs the statement. Raises errors.Error."""
        options = "ANALYZE, FORMAT json" if analyze else "FORMAT json"
        (row,) = self.run(f"EXPLAIN ({options}) {sql}", parameters).fetchall()
        import json

        found: dict[str, Any] = json.loads(row[0])
        return found

    def plan(self, sql: str, parameters: Parameters = None) -> Plan:
        """Return a query's plan without running it: the shards to read and their SQL. Raises errors.Error."""
        session = self._open()
        try:
            return session.plan(sql, parameters)
        finally:
            session.close()
