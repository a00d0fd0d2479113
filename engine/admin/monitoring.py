"""`db.monitoring` reports on sessions, their activity, and the health of the database and its server."""

from __future__ import annotations

from datetime import datetime
from typing import Literal

from ..gateway.services.server import Listener, Pool
from ..lazy import dataclass
from ..monitoring.slow_queries import SlowQuery
from .alerts import Alerting
from .system_tables.registry import LISTS
from .system_tables.statements import statement_row


@dataclass(frozen=True, slots=True)
class DatabaseState:
    """This is the row of `duckraft.state`.

    `state` is `running`, `paused` or `stopping`, and `mode` is `embedded` or `served`. `started_at` and `uptime_s`
    describe the server, and are None without one. `sessions`, `clients` (of the server) and `transactions` count those
    that are open, and `running` the sessions that are running a statement. `catalog_version` increases with each schema
    change.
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
    """This is a row of `duckraft.statements`: the statistics of statements that differ only in their values.

    `p50_ms`, `p95_ms` and `p99_ms` are latency percentiles. `shards` is the mean number of shards per call, and
    `cache_hit_ratio` the fraction of calls that needed no planning.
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
    """This thread-safe API reports a database's activity, statistics and alerts."""

    def statements(self, window: Literal["minute", "hour", "day"] | None = None) -> list[StatementInfo]:
        """Return statement statistics by descending total time, optionally for the last minute, hour or day only."""
        stats = self._gateway.monitor.statements(window or "")
        rows = [StatementInfo(*statement_row(entry)) for entry in stats]
        return sorted(rows, key=lambda row: row.total_ms, reverse=True)

    def reset_statements(self) -> None:
        """Reset the statistics of `statements`. Prometheus metrics are unaffected."""
        self._gateway.monitor.reset_statements()

    def slow_queries(self) -> list[SlowQuery]:
        """Return the recent statements that exceeded `slow_query_threshold`, oldest first."""
        return self._gateway.monitor.slow_queries.entries()

    def metrics(self) -> str:
        """Return the metrics in Prometheus format. They are at most a second old."""
        return self._gateway.monitor.exposition().decode()

    def state(self) -> DatabaseState:
        """Return the row of `duckraft.state`: run state, uptime, and session and transaction counts."""
        (row,) = LISTS["state"].contents(self._gateway)
        return DatabaseState(*row)

    def listeners(self) -> list[Listener]:
        """Return the server's listeners and their statistics, or an empty list without a server."""
        server = self._gateway.server
        return [] if server is None else list(server.listeners())

    def pools(self) -> list[Pool]:
        """Return the server's thread pools, or an empty list without a server."""
        server = self._gateway.server
        return [] if server is None else list(server.pools())
