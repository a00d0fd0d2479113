"""What is foretold from trends."""

from __future__ import annotations

from duckraft.engine.sharding.rebalancing.forecasts import DAY_S, HOUR_S, forecasts
from duckraft.engine.sharding.rebalancing.state import Node, Shard
from tests.engine.sharding.rebalancing.states import GB, state, table


def test_disks_sizes_and_loads_are_foretold_the_most_urgent_first() -> None:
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


def test_what_is_far_off_falls_or_has_happened_is_not_foretold() -> None:
    members = [Node("n1", free_bytes=GB, free_trend=5), Node("n2", free_bytes=GB), Node("n3", free_trend=-5)]
    shards = (
        Shard(0, bytes_trend=GB / DAY_S),
        Shard(1, load_trend=-1),
        Shard(2, bytes=11 * GB, bytes_trend=GB),
    )
    assert forecasts(state(members, (), table(*shards))) == []
