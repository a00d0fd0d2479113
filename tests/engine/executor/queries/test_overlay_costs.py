"""A query flushes only if that saves time, and a ruined one takes at most twice the best time."""

import pytest

from duckraft.engine.executor.queries.overlay_costs import MIN_SLOW_S, OverlayCosts

RUNS = 1000


def choices(plain_s, overlaid_s, flush_s, costs=None, queued=0):
    """Return for each run of a query that always finds new pending rows whether it has flushed."""
    costs, flushed = costs or OverlayCosts(), []
    for _ in range(RUNS):
        flushed.append(costs.prefers_flush(flush_s, queued))
        if flushed[-1]:
            costs.note_flush()
        costs.note_run(plain_s if flushed[-1] else overlaid_s, is_overlaid=not flushed[-1])
    return flushed


def test_a_fast_query_never_flushes():
    assert not any(choices(0.0001, 0.9 * MIN_SLOW_S, 0.0001))


def test_a_query_that_is_slow_either_way_flushes_once_to_find_that_out():
    assert sum(choices(1, 1.05, 0.1)) == 1


def test_a_large_scan_flushes_only_if_queued_ones_share_the_cost():
    assert not any(choices(0.13, 0.25, 0.15))
    assert sum(choices(0.13, 0.25, 0.15, queued=6)) > 0.9 * RUNS


@pytest.mark.parametrize("flush_s", [0.001, 0.1, 0.2, 0.5, 10])
def test_a_ruined_query_takes_at_most_twice_the_time_of_the_better_choice(flush_s):
    plain_s, overlaid_s = 0.005, 0.2
    total_s = sum(plain_s + flush_s if one else overlaid_s for one in choices(plain_s, overlaid_s, flush_s))
    assert total_s <= 2.1 * RUNS * min(plain_s + flush_s, overlaid_s)


def test_one_slow_run_under_load_causes_no_flush():
    costs = OverlayCosts()
    for duration_s in (0.005, 0.005, 5):
        costs.note_run(duration_s, is_overlaid=True)
    assert not costs.prefers_flush(0.001, 0)


def test_a_query_returns_to_an_overlay_that_has_become_cheap():
    costs = OverlayCosts()
    assert choices(0.005, 0.2, 0.001, costs)[2]
    assert not any(choices(0.005, 0.006, 0.001, costs)[RUNS // 2 :])


def test_queued_scans_flush_although_load_has_made_the_overlay_look_free():
    costs = OverlayCosts(plain_s=0.05, overlaid_s=0.04, overlaid_runs=9)
    assert costs.prefers_flush(0.02, queued=5)
    assert not costs.prefers_flush(0.02, queued=0)
