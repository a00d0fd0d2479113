"""Forecasts predict full disks, and shards that will become too large or too busy.

A forecast never triggers an action. Sizes are projected a week ahead, and loads a day. `trends.py` finds the trends,
and `shards.py` handles shards that already exceed a limit.
"""

from __future__ import annotations

from collections.abc import Iterator

from .advice import Advice, Kind, load_text, size_text, time_text
from .shards import shard_label
from .state import Node, State

HOUR_S, DAY_S = 3600, 86_400
_WEEK_S = 7 * DAY_S


def full_in_s(node: Node) -> float | None:
    """Return the seconds until a node's disk is full, or None if it is not filling up."""
    if node.free_bytes is None or node.free_trend is None:
        return None
    return _reached_in_s(node.free_bytes, -node.free_trend)


def forecasts(state: State) -> list[Advice]:
    """Return warnings of disks that will fill up and shards that will exceed a limit, the most urgent first."""
    return [
        advice
        for _, advice in sorted(
            (*_disk_forecasts(state), *_shard_forecasts(state)), key=lambda forecast: forecast[0]
        )
    ]


def _disk_forecasts(state: State) -> Iterator[tuple[float, Advice]]:
    """Yield (seconds left, advice) for each node whose disk is projected to be full within a week."""
    for node in state.nodes:
        left_s = full_in_s(node)
        if left_s is not None and left_s < _WEEK_S:
            daily = size_text(-(node.free_trend or 0) * DAY_S)
            what = f"free disk space or add nodes: its disk will be full in {time_text(left_s)}"
            why = f"{size_text(node.free_bytes or 0)} free, shrinking by {daily} per day"
            yield left_s, Advice(Kind.FORECAST, f"node {node.name}", what, why)


def _shard_forecasts(state: State) -> Iterator[tuple[float, Advice]]:
    """Yield (seconds left, advice) for each shard projected to be too large in a week, or too busy in a day."""
    limits = state.limits
    for table in (table for table in state.tables if table.kind != "reference"):
        for shard in table.shards:
            growth, rise = shard.bytes_trend or 0.0, shard.load_trend or 0.0
            left_s = _reached_in_s(limits.shard_bytes - shard.bytes, growth)
            if left_s is not None and left_s < _WEEK_S:
                what = f"expected to exceed the size limit in {time_text(left_s)}"
                why = f"{size_text(shard.bytes)}, growing by {size_text(growth * DAY_S)} per day"
                why += f"; the limit is {size_text(limits.shard_bytes)}"
                yield left_s, Advice(Kind.FORECAST, shard_label(table, shard), what, why)
            left_s = _reached_in_s(limits.shard_load - shard.load, rise)
            if left_s is not None and left_s < DAY_S:
                what = f"expected to exceed the load limit in {time_text(left_s)}"
                why = f"{load_text(shard.load)}, growing by {rise * HOUR_S:,.0f} per hour"
                why += f"; the limit is {limits.shard_load:,.0f}"
                yield left_s, Advice(Kind.FORECAST, shard_label(table, shard), what, why)


def _reached_in_s(left: float, growth: float) -> float | None:
    """Return the seconds until steady growth uses up the headroom `left`, or None if it never will or already has."""
    return left / growth if growth > 0 and left >= 0 else None
