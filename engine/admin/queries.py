"""`db.queries`: where a statement goes, how it is run, and running it."""

from __future__ import annotations

from typing import TYPE_CHECKING, Any

from ..lazy import dataclass
from ..types import Parameters
from .hosts import Open, execute_alone

if TYPE_CHECKING:
    from ..gateway.results.result import Result
    from ..planner.plan import Plan


@dataclass(frozen=True, slots=True)
class Route:
    """A row of EXPLAIN ROUTE: a shard of a table that a statement can touch. holds: its rows. reason: why this one."""

    table: str
    shard: int
    holds: str
    node: str
    reason: str


class Queries:
    """Statements. open_session: opens a session for one."""

    def __init__(self, open_session: Open) -> None:
        self._open = open_session

    def run(self, sql: str, parameters: Parameters = None) -> Result:
        """Run a statement in a session of its own; its rows are kept in memory. Raises errors.Error."""
        return execute_alone(self._open, sql, parameters)

    def route(self, sql: str, parameters: Parameters = None) -> list[Route]:
        """The shards that a query or a change can touch, without running it. Raises errors.Error."""
        return [Route(*row) for row in self.run(f"EXPLAIN ROUTE {sql}", parameters).fetchall()]

    def explain(self, sql: str, parameters: Parameters = None, *, analyze: bool = False) -> dict[str, Any]:
        """What EXPLAIN (FORMAT json) says, as values. analyze: run it, and tell what it cost. Raises errors.Error."""
        options = "ANALYZE, FORMAT json" if analyze else "FORMAT json"
        (row,) = self.run(f"EXPLAIN ({options}) {sql}", parameters).fetchall()
        import json

        found: dict[str, Any] = json.loads(row[0])
        return found

    def plan(self, sql: str, parameters: Parameters = None) -> Plan:
        """The plan of a query, with its tier, routes and fragments. Raises errors.Error."""
        session = self._open()
        try:
            return session.plan(sql, parameters)
        finally:
            session.close()
