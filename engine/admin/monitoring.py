"""`db.monitoring`: who is connected, what they do, how the database and its server are."""

from __future__ import annotations

from datetime import datetime
from typing import Literal

from ..gateway.services.server import Listener, Pool
from ..lazy import dataclass
from ..monitoring.slow_queries import SlowQuery
from .alerting import Alerting
from .system_tables.registry import LISTS
from .system_tables.statements import statement_row


@dataclass(frozen=True, slots=True)
class DatabaseState:
    """The row of `duckraft.state`.

    state: `running`, `paused` or `stopping`. mode: `embedded` or `served`. started_at, uptime_s: of the server; None
    without one. sessions, clients: that are open; clients are those of a server. running: sessions that run a
    statement. transactions: that are open. catalog_version: grows with each change of definitions.
    """

    state: str
    mode: str
    started_at: datetime | None
    uptime_s: float | None
    sessions: int
    clients: int
    running: int
    transactions: int
    catalog_version: int


@dataclass(frozen=True, slots=True)
class StatementInfo:
    """A row of `duckraft.statements`: what all statements have cost that differ in values only.

    p50_ms, p95_ms, p99_ms: so many of a hundred calls took no longer. shards: that a call needs, on average.
    cache_hit_ratio: the part of the calls that needed no planning.
    """

    statement: str
    calls: int
    errors: int
    total_ms: float
    mean_ms: float
    p50_ms: float
    p95_ms: float
    p99_ms: float
    max_ms: float
    wait_ms: float
    rows: int
    bytes: int
    shards: float
    tier: str | None
    cache_hit_ratio: float
    last_at: datetime
    fingerprint: str
    kind: str


class Monitoring(Alerting):
    """What goes on in a database, and what is wrong with it. Safe for threads."""

    def statements(self, window: Literal["minute", "hour", "day"] | None = None) -> list[StatementInfo]:
        """What statements cost, those first that took the most time. window: the last minute, hour or day only."""
        figures = self._gateway.monitor.statements(window or "")
        rows = [StatementInfo(*statement_row(one)) for one in figures]
        return sorted(rows, key=lambda one: one.total_ms, reverse=True)

    def reset_statements(self) -> None:
        """Let `statements` begin anew; what Prometheus reads goes on."""
        self._gateway.monitor.reset_statements()

    def slow_queries(self) -> list[SlowQuery]:
        """The last statements that took longer than `slow_query_threshold`, the oldest first."""
        return self._gateway.monitor.slow_queries.entries()

    def metrics(self) -> str:
        """What is measured, as Prometheus reads it; at most a second old."""
        return self._gateway.monitor.exposition().decode()

    def state(self) -> DatabaseState:
        """How the database is, in short."""
        (row,) = LISTS["state"].contents(self._gateway)
        return DatabaseState(*row)

    def listeners(self) -> list[Listener]:
        """Where clients connect, and what they have done; empty where no server runs."""
        server = self._gateway.server
        return [] if server is None else list(server.listeners())

    def pools(self) -> list[Pool]:
        """The threads of the server; empty where none runs."""
        server = self._gateway.server
        return [] if server is None else list(server.pools())
