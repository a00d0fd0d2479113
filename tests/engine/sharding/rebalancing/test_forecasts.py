"""Forecasts are derived from trends."""

from __future__ import annotations

from duckraft.engine.sharding.rebalancing.forecasts import DAY_S, HOUR_S, forecasts
from duckraft.engine.sharding.rebalancing.state import Node, Shard
from tests.engine.sharding.rebalancing.states import GB, state, table


def test_disk_size_and_load_forecasts_are_ordered_by_urgency() -> None:
    node = Node("n1", free_bytes=30 * GB, free_trend=-10 * GB / DAY_S)
    shard = Shard(0, bytes=5 * GB, reads=40, bytes_trend=GB / DAY_S, load_trend=10 / HOUR_S)
    found = forecasts(state([node], (), table(shard)))
    assert [(one.what, one.why) for one in found] == [
        (
            "expected to exceed the load limit in 6 hours",
            "40 statements/s, growing by 10 per hour; the limit is 100",
        ),
        (
            "free disk space or add nodes: its disk will be full in 3 days",
            "30 GB free, shrinking by 10 GB per day",
        ),
        ("expected to exceed the size limit in 5 days", "5 GB, growing by 1 GB per day; the limit is 10 GB"),
    ]
    assert not any(one.is_automatic for one in found)


def test_distant_falling_or_already_exceeded_trends_give_no_forecast() -> None:
    members = [Node("n1", free_bytes=GB, free_trend=5), Node("n2", free_bytes=GB), Node("n3", free_trend=-5)]
    shards = (
        Shard(0, bytes_trend=GB / DAY_S),
        Shard(1, load_trend=-1),
        Shard(2, bytes=11 * GB, bytes_trend=GB),
    )
    assert forecasts(state(members, (), table(*shards))) == []
