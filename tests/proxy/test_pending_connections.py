"""Pending connections are evicted when there are too many."""

from __future__ import annotations

from duckraft.proxy.pending_connections import PendingConnections


def test_the_address_with_the_most_connections_evicts_its_own() -> None:
    crowd: PendingConnections[str] = PendingConnections()
    crowd.join("friend", "192.0.2.1:1")
    for port in range(3):
        crowd.join(f"flood {port}", f"192.0.2.2:{port}")
    assert crowd.next_to_evict() == "flood 0"
    crowd.leave("flood 0")
    assert crowd.next_to_evict() == "flood 1"
    assert crowd.next_to_evict(lambda one: one == "friend") == "friend"
    assert crowd.next_to_evict(lambda _: False) is None
    for one in ("flood 1", "flood 2", "friend", "nobody"):
        crowd.leave(one)
    assert (len(crowd), crowd.next_to_evict()) == (0, None)
