"""A load balancer assigns each shard to one reader, and gives each reader its share."""

from __future__ import annotations

from collections import Counter

import pytest

from duckraft.engine.planner.load_balancer import Reader, assign_readers
from duckraft.engine.settings import Balancer

BIG = Reader(1, "big", zone="east", threads=8, running=5, health=100)
SMALL = Reader(2, "small", zone="west", threads=4, running=0, health=50)
BUSY = Reader(3, "busy", zone="east", threads=4, running=40, health=50)


@pytest.mark.parametrize(
    ("balancer", "shares"),
    [
        (Balancer.ROUND_ROBIN, {"big": 6, "small": 5, "busy": 5}),
        (Balancer.WEIGHTED, {"big": 8, "small": 4, "busy": 4}),
        (Balancer.LEAST_CONNECTIONS, {"big": 6, "small": 10}),
        (Balancer.HEALTH_SCORE, {"big": 8, "small": 4, "busy": 4}),
        (Balancer.NEAREST_ZONE, {"big": 11, "busy": 5}),
    ],
)
def test_each_balancer_distributes_by_its_own_metric(balancer: Balancer, shares: dict[str, int]) -> None:
    dealt = assign_readers(balancer, range(16), [BIG, SMALL, BUSY])
    assert list(dealt) == list(range(16))
    assert Counter(reader.name for reader in dealt.values()) == shares


def test_round_robin_continues_across_queries() -> None:
    readers = [BIG, SMALL, BUSY]
    first = [assign_readers(Balancer.ROUND_ROBIN, [7], readers, turn)[7] for turn in range(4)]
    assert first == [BIG, SMALL, BUSY, BIG]


@pytest.mark.parametrize("balancer", Balancer)
def test_one_reader_reads_everything(balancer: Balancer) -> None:
    assert assign_readers(balancer, [0, 3], [BUSY]) == {0: BUSY, 3: BUSY}
