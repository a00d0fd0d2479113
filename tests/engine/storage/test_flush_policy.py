"""A flush is chosen when it saves more than it costs."""

import random

import pytest

from duckraft.engine.storage.flush_policy import FlushPolicy

FLUSH_S, OVERLAY_S, TENANTS, QUERIES = 0.1, 0.002, 500, 20_000


def cost_s(writes_per_query, prefers_overlay):
    """Return what overlays and flushes cost, with reads and writes of random tenants."""
    rng, policy, written, total_s = random.Random(1), FlushPolicy(), set(range(TENANTS)), 0.0
    policy.note_flush(FLUSH_S)
    for number in range(QUERIES):
        for _ in range(int((number + 1) * writes_per_query) - int(number * writes_per_query)):
            written.add(rng.randrange(TENANTS))
            policy.note_write()
        if rng.randrange(TENANTS) not in written:
            policy.note_query(0.0)
        elif prefers_overlay(policy, number):
            policy.note_query(OVERLAY_S)
            total_s += OVERLAY_S
        else:
            policy.note_flush(FLUSH_S)
            written.clear()
            total_s += FLUSH_S
    return total_s


@pytest.mark.parametrize("writes_per_query", [0, 0.5, 50])
def test_the_policy_costs_little_more_than_the_best_fixed_interval(writes_per_query):
    def every(interval):
        return lambda policy, _: policy._queries < interval

    best_s = min(cost_s(writes_per_query, every(interval)) for interval in (1, 100, 300, 1000, QUERIES))
    assert cost_s(writes_per_query, lambda policy, _: policy.prefers_overlay(OVERLAY_S)) <= 2 * best_s
