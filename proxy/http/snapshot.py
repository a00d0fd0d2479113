"""A snapshot collects the state of a node and its cluster for the monitoring page.

The data matches the system tables of the same names. Collecting it never waits for a statement, and only briefly for
other nodes.
"""

from __future__ import annotations

import time
from collections.abc import Callable, Mapping, Sequence
from contextlib import suppress
from dataclasses import field
from heapq import nlargest
from typing import TYPE_CHECKING, Any

from duckraft.engine.api import LISTS, SessionInfo, SubscriptionStatus, TransactionInfo
from duckraft.engine.errors import Error
from duckraft.engine.lazy import dataclass

from .history import History, Point

if TYPE_CHECKING:
    from duckraft.engine.api import Gateway, ShardInfo, SlowQuery, StatementStats

    from ..server import Server


_NODE_TIMEOUT_S = 0.3
"""A snapshot waits at most this long for another node to respond."""
_REFRESH_INTERVAL_S = 15.0
"""The expensive data is refreshed when it is this old."""
_REFRESH_COST_FACTOR = 50
"""Even with very many tables, counting their rows takes at most a fiftieth of the time."""
_MAX_SLOW_QUERIES, _MAX_TOP_STATEMENTS = 20, 10

Record = Mapping[str, Any]
"""A record is a row of a system table, keyed by column name."""


@dataclass(frozen=True, slots=True)
class Snapshot:
    """A `Snapshot` holds the monitoring page's data as of Unix time `taken_at`.

    `node` is the reporting node, or empty without a cluster, and `shards` is its number of shards. `tables` lists the
    shards of all tables. `costly` has the statements with the most total time in the last hour, and `slow_queries` the
    recent slow ones, newest first. `points` feeds the charts. The other fields are named after system tables.
    `sessions` and `transactions` are keyed by node, with the primary first.
    """

    taken_at: float
    node: str
    shards: int
    state: Record
    nodes: Sequence[Record]
    replicas: Sequence[Record]
    events: Sequence[Record] = ()
    alerts: Sequence[Record] = ()
    alert_history: Sequence[Record] = ()
    cluster_settings: Sequence[Record] = ()
    stats: Sequence[Record] = ()
    version: Record | None = None
    sessions: Mapping[str, Sequence[SessionInfo]] = field(default_factory=dict)
    transactions: Mapping[str, Sequence[TransactionInfo]] = field(default_factory=dict)
    slow_queries: Sequence[SlowQuery] = ()
    tables: Sequence[ShardInfo] = ()
    costly: Sequence[StatementStats] = ()
    groups: Sequence[Record] = ()
    group_replicas: Sequence[Record] = ()
    points: Sequence[Point] = ()
    subscriptions: Sequence[SubscriptionStatus] = ()
    sources: Sequence[Record] = ()


class Observer:
    """An `Observer` takes snapshots, one at a time. `history` must belong to the same database."""

    def __init__(self, server: Server, history: History) -> None:
        self._database = server.database
        self._history = history
        self._tables: Sequence[ShardInfo] = ()
        self._costly: Sequence[StatementStats] = ()
        self._groups: Sequence[Record] = ()
        self._group_replicas: Sequence[Record] = ()
        self._due_s = float("-inf")

    def take(self) -> Snapshot:
        """Collect the monitoring page's data: the state of nodes, replicas, sessions, alerts, tables and statistics."""
        gateway = self._database.gateway
        monitoring = self._database.monitoring
        return Snapshot(
            taken_at=time.time(),
            node="" if gateway.cluster is None else gateway.cluster.node,
            shards=sum(shard.number >= 0 for shard in gateway.catalog.shards),
            state=_records(gateway, "state")[0],
            nodes=_records(gateway, "nodes"),
            replicas=_records(gateway, "replicas"),
            events=_records(gateway, "events"),
            alerts=_records(gateway, "alerts"),
            alert_history=_records(gateway, "alert_history"),
            cluster_settings=_records(gateway, "cluster_settings"),
            stats=_records(gateway, "stats"),
            version=_records(gateway, "version")[0],
            sessions=_rows_by_node(gateway, "sessions", monitoring.sessions(), SessionInfo),
            transactions=_rows_by_node(gateway, "transactions", monitoring.active(), TransactionInfo),
            slow_queries=gateway.monitor.slow_queries.entries()[: -_MAX_SLOW_QUERIES - 1 : -1],
            tables=self._tables,
            costly=self._costly,
            groups=self._groups,
            group_replicas=self._group_replicas,
            points=self._history.points(),
            subscriptions=_subscriptions(gateway),
            sources=_records(gateway, "sources"),
        )

    @property
    def is_refresh_due(self) -> bool:
        """Return whether the monitoring page's row counts, top statements and group status are due for a refresh."""
        return time.monotonic() >= self._due_s

    def refresh_details(self) -> None:
        """Refresh the expensive data for later snapshots: shard row counts, statement costs and group status.

        This is separate from `take` because it queries the database, which may be unhealthy.
        """
        began_s = time.monotonic()
        self._costly = nlargest(
            _MAX_TOP_STATEMENTS,
            self._database.gateway.monitor.statements("hour"),
            key=lambda stats: stats.total_s,
        )
        self._groups = _records(self._database.gateway, "groups")
        self._group_replicas = _records(self._database.gateway, "group_replicas")
        with suppress(Error):  # If a table was dropped or is unreadable, keep the previous data.
            self._tables = self._database.sharding.shards()
        took_s = time.monotonic() - began_s
        self._due_s = began_s + max(_REFRESH_INTERVAL_S, took_s * _REFRESH_COST_FACTOR)


def _rows_by_node[T](
    gateway: Gateway, name: str, here: Sequence[T], from_row: Callable[..., T]
) -> dict[str, Sequence[T]]:
    """Return a system table's entries by responding node. `here` has this node's, and `from_row` converts a row."""
    cluster = gateway.cluster
    if cluster is None:
        return {"": here}
    found = {cluster.node: here}
    for node, rows in cluster.peer_system_rows(name, _NODE_TIMEOUT_S).items():
        if not isinstance(rows, Error):
            found[node] = [from_row(*row) for row in rows]
    primaries = {node.name for node in cluster.nodes() if node.is_primary}
    return dict(sorted(found.items(), key=lambda item: (item[0] not in primaries, item[0])))


def _subscriptions(gateway: Gateway) -> Sequence[SubscriptionStatus]:
    """Return the status of the subscriptions, from the primary if it responds."""
    if not gateway.catalog.subscriptions:
        return ()
    by_node = _rows_by_node(
        gateway, "subscriptions", gateway.services.subscriptions.statuses(), SubscriptionStatus
    )
    return next(iter(by_node.values()))


def _records(gateway: Gateway, name: str) -> list[Record]:
    """Return the rows of a system table as dicts keyed by column name."""
    table = LISTS[name]
    names = [column.name for column in table.columns]
    return [dict(zip(names, row, strict=True)) for row in table.contents(gateway)]
