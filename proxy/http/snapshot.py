"""What the page shows of a node and its cluster, taken at one time.

Promises: it is what the system tables of the same names hold. Taking it waits for no statement, and a moment at most
for other nodes.
"""

from __future__ import annotations

import time
from collections.abc import Callable, Mapping, Sequence
from contextlib import suppress
from dataclasses import field
from heapq import nlargest
from typing import TYPE_CHECKING, Any, TypeVar

from duckraft.engine.admin.activity import SessionInfo, TransactionInfo
from duckraft.engine.admin.system_tables.registry import LISTS
from duckraft.engine.errors import Error
from duckraft.engine.gateway.services.subscriptions import SubscriptionStatus
from duckraft.engine.lazy import dataclass

from .history import History, Point

if TYPE_CHECKING:
    from duckraft.engine.admin.sharding import ShardInfo
    from duckraft.engine.gateway.gateway import Gateway
    from duckraft.engine.monitoring.figures import Figures
    from duckraft.engine.monitoring.slow_queries import SlowQuery

    from ..server import Server

T = TypeVar("T")

_ANSWER_S = 0.3
"""How long a node may take that is there and does not answer."""
_OLD_S = 15.0
"""How old what takes longer to find out may be."""
_SHARE = 50
"""Where there are very many tables, counting their rows still takes no more than a fiftieth of the time."""
_MOST_SLOW, _MOST_COSTLY = 20, 10

Record = Mapping[str, Any]
"""A row of a system table, by the names of its columns."""


@dataclass(frozen=True, slots=True)
class Snapshot:
    """taken_at: in seconds since 1970. node: the one that tells; empty without a cluster. shards: how many it has.

    tables: the shards of all tables. costly: the statements that took most time in the last hour. slow_queries: the
    last ones, the latest first. points: for the charts. The rest is named after system tables; sessions and
    transactions are those of all nodes, by node, the primary's first.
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
    costly: Sequence[Figures] = ()
    groups: Sequence[Record] = ()
    group_replicas: Sequence[Record] = ()
    points: Sequence[Point] = ()
    subscriptions: Sequence[SubscriptionStatus] = ()


class Observer:
    """Takes snapshots, one at a time. history: of the same database."""

    def __init__(self, server: Server, history: History) -> None:
        self._database = server.database
        self._history = history
        self._tables: Sequence[ShardInfo] = ()
        self._costly: Sequence[Figures] = ()
        self._groups: Sequence[Record] = ()
        self._group_replicas: Sequence[Record] = ()
        self._due_s = float("-inf")

    def take(self) -> Snapshot:
        """How things are now."""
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
            sessions=_of_all_nodes(gateway, "sessions", monitoring.sessions(), SessionInfo),
            transactions=_of_all_nodes(gateway, "transactions", monitoring.active(), TransactionInfo),
            slow_queries=gateway.monitor.slow_queries.entries()[: -_MOST_SLOW - 1 : -1],
            tables=self._tables,
            costly=self._costly,
            groups=self._groups,
            group_replicas=self._group_replicas,
            points=self._history.points(),
            subscriptions=_subscriptions(gateway),
        )

    @property
    def must_look_closer(self) -> bool:
        """Whether what `look_closer` has found is old."""
        return time.monotonic() >= self._due_s

    def look_closer(self) -> None:
        """Find out what takes longer, for the snapshots from now on: the rows of all shards, what statements cost,
        how the groups are.

        Apart from them, since it asks the database, which may be what is not well.
        """
        began_s = time.monotonic()
        self._costly = nlargest(
            _MOST_COSTLY,
            self._database.gateway.monitor.statements("hour"),
            key=lambda figures: figures.total_s,
        )
        self._groups = _records(self._database.gateway, "groups")
        self._group_replicas = _records(self._database.gateway, "group_replicas")
        with suppress(Error):  # A table was dropped meanwhile, or cannot be read: the last answer stays.
            self._tables = self._database.sharding.shards()
        took_s = time.monotonic() - began_s
        self._due_s = began_s + max(_OLD_S, took_s * _SHARE)


def _of_all_nodes(
    gateway: Gateway, name: str, here: Sequence[T], made: Callable[..., T]
) -> dict[str, Sequence[T]]:
    """What a system table has on each node that answers. here: on this one. made: of a row."""
    cluster = gateway.cluster
    if cluster is None:
        return {"": here}
    found = {cluster.node: here}
    for node, rows in cluster.rows_elsewhere(name, _ANSWER_S).items():
        if not isinstance(rows, Error):
            found[node] = [made(*row) for row in rows]
    primaries = {node.name for node in cluster.nodes() if node.is_primary}
    return dict(sorted(found.items(), key=lambda item: (item[0] not in primaries, item[0])))


def _subscriptions(gateway: Gateway) -> Sequence[SubscriptionStatus]:
    """As the primary has them, if it answers."""
    if not gateway.catalog.subscriptions:
        return ()
    by_node = _of_all_nodes(gateway, "subscriptions", gateway.subscriptions.statuses(), SubscriptionStatus)
    return next(iter(by_node.values()))


def _records(gateway: Gateway, name: str) -> list[Record]:
    """The rows of a system table."""
    table = LISTS[name]
    names = [column.name for column in table.columns]
    return [dict(zip(names, row, strict=True)) for row in table.contents(gateway)]
