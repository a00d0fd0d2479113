"""`duckraft.advice`, `duckraft.shard_load` and `duckraft.node_load` show rebalancing advice and the measured load.

`measurements/survey.py` takes the measurements, and `sharding/rebalancing/rules.py` derives the advice.
"""

from __future__ import annotations

from collections.abc import Sequence
from typing import TYPE_CHECKING

from ...types import Row
from .table import SystemColumn, SystemTable

if TYPE_CHECKING:
    from ...gateway.gateway import Gateway
    from ..measurements.survey import Survey

_DAY_S = 86_400


def _survey(gateway: Gateway) -> Survey:
    """Measure the load and size of all nodes and shards. Raises errors.Error."""
    # Imported lazily: it parses statements, and few programs need it.
    from ..measurements.survey import survey

    return survey(gateway)


def _advice(gateway: Gateway) -> Sequence[Row]:
    """Survey the cluster, and return a row per rebalancing recommendation, or none if balancing is off."""
    from ...sharding.rebalancing.rules import advise

    if gateway.cluster is not None and gateway.cluster.configuration()["balancing"] == "off":
        return []
    return [
        (
            advice.kind.value,
            advice.about,
            advice.what,
            advice.why,
            advice.statement or None,
            advice.is_automatic,
        )
        for advice in advise(_survey(gateway).state)
    ]


def _shard_load(gateway: Gateway) -> Sequence[Row]:
    """Return the rows of `duckraft.shard_load`: each table shard's size, growth, and read and write rates."""
    from ...sharding.rebalancing.keys import middle_key

    found = _survey(gateway)
    unavailable = {group.name for group in found.state.groups if group.primary is None}
    return [
        (
            *name,
            shard.number,
            shard.group or None,
            None if shard.group in unavailable else shard.bytes,
            _daily(shard.bytes_trend),
            round(shard.reads, 1),
            round(shard.writes, 1),
            middle_key(shard.keys) if table.kind == "range" else None,
        )
        for name, table in found.tables.items()
        for shard in table.shards
    ]


def _node_load(gateway: Gateway) -> Sequence[Row]:
    """Return the rows of `duckraft.node_load`: each node's groups, read and write rates, and disk usage."""
    state = _survey(gateway).state
    return [
        (
            node.name,
            hosted_groups,
            [group.name for group in state.groups if group.primary == node.name],
            round(node.reads, 1),
            round(node.writes, 1),
            sum(map(state.bytes_in, ["", *hosted_groups])),
            node.free_bytes,
            _daily(node.free_trend),
        )
        for node in state.nodes
        for hosted_groups in [[group.name for group in state.groups if node.name in group.nodes]]
    ]


def _daily(trend: float | None) -> int | None:
    """Convert a change per second to a rounded change per day. None stays None."""
    return None if trend is None else round(trend * _DAY_S)


_RATES = (
    SystemColumn("reads_per_s", "DOUBLE", "statement rate, sampled over the last minute"),
    SystemColumn("writes_per_s", "DOUBLE", "statement rate, sampled over the last minute"),
)

TABLES = (
    SystemTable(
        "advice",
        "Recommended shard splits and moves, and capacity forecasts, most urgent first.",
        (
            SystemColumn(
                "kind",
                "VARCHAR",
                "`leaving node`, `zones`, `uneven nodes`, `spare group`, `share of a group`, `busy shard`, "
                "`large shard` or `forecast`",
            ),
            SystemColumn("about", "VARCHAR", "node, group, table or shard"),
            SystemColumn("what", "VARCHAR", "recommended action"),
            SystemColumn("why", "VARCHAR", "reason"),
            SystemColumn("statement", "VARCHAR", "SQL for the action, if any"),
            SystemColumn("is_automatic", "BOOLEAN", "whether `balancing = 'on'` would run it now"),
        ),
        _advice,
    ),
    SystemTable(
        "shard_load",
        "Size and cluster-wide load of each table shard.",
        (
            SystemColumn("table_schema", "VARCHAR", "table"),
            SystemColumn("table_name", "VARCHAR", "table"),
            SystemColumn("shard", "INTEGER", "shard number in the table"),
            SystemColumn("group_name", "VARCHAR", "replication group; `NULL` if on all nodes"),
            SystemColumn("bytes", "BIGINT", "as in `shards`"),
            SystemColumn("bytes_per_day", "BIGINT", "growth rate; `NULL` without a trend"),
            *_RATES,
            SystemColumn("middle_key", "VARCHAR", "median accessed key, for `RANGE`"),
        ),
        _shard_load,
    ),
    SystemTable(
        "node_load",
        "Size and load of each node. A group's load is attributed to its primary.",
        (
            SystemColumn("node", "VARCHAR", "node name"),
            SystemColumn("groups", "VARCHAR[]", "groups it hosts"),
            SystemColumn("primary_of", "VARCHAR[]", "groups it is the primary of"),
            *_RATES,
            SystemColumn("bytes", "BIGINT", "total size of its shards, as in `shards`"),
            SystemColumn("free_bytes", "BIGINT", "free disk space"),
            SystemColumn("free_bytes_per_day", "BIGINT", "change in free space; `NULL` without a trend"),
        ),
        _node_load,
    ),
)
