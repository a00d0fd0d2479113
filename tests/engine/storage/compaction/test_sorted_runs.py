"""Runs are merged often enough for lookups, and seldom enough for the disk."""

from __future__ import annotations

from dataclasses import replace

from duckraft.engine.storage import periods
from duckraft.engine.storage.compaction.sorted_runs import (
    Zone,
    divide_by_period,
    partition_merges,
    runs_of,
    to_merge,
)


def run_of(count, low=0, high=1 << 30):
    bounds = [(low + (high - low) * at // count).to_bytes(4) for at in range(count + 1)]
    return [Zone(range(1), 100, *bounds[at : at + 2]) for at in range(count)]


def test_the_runs_are_those_that_were_written():
    runs = [run_of(1), run_of(3), run_of(7)]
    assert runs_of(group for run in runs for group in run) == runs


def test_rows_that_arrive_in_order_or_with_one_key_are_not_rewritten():
    assert to_merge(run_of(9), 4, 50) == to_merge(run_of(9, 5, 5), 4, 50) == to_merge([], 4, 50) == []


def test_late_rows_rewrite_only_what_they_overlap():
    old, late = run_of(100, 0, 1000), run_of(1, 975, 995)
    assert set(to_merge(old + late, 4, 50)) == {*late, *old[-3:]}
    assert to_merge(old + late, 4, 101) == []


def test_many_runs_take_several_merges_which_spare_a_large_run():
    small, large = run_of(1) * 7, run_of(20)
    assert [len(part) for part in partition_merges(small + large, 3)] == [2, 2, 3]
    assert [len(part) for part in partition_merges(small + large, 8)] == [27]
    assert partition_merges([], 3) == []


def test_runs_and_rewrites_stay_few_as_a_table_grows():
    groups, rewritten = [], 0
    for _ in range(200):
        groups += run_of(1)
        if merged := to_merge(groups, 4, 50):
            groups = [one for one in groups if one not in merged] + run_of(len(merged))
            rewritten += len(merged)
        assert len(runs_of(groups)) <= 4  # They have 1, 5, 25 and 125 row groups at least.
    assert len(groups) == 200
    assert rewritten <= 10 * 200


def timed_run(count, last_hour):
    return [
        replace(group, rowids=range(last_hour, last_hour + 1), last_hour=last_hour) for group in run_of(count)
    ]


def test_new_rows_become_a_period_once_they_are_many_and_the_oldest_two_are_joined(monkeypatch):
    monkeypatch.setattr(periods, "MIN_ROWS", 1000)
    old, middle, new = timed_run(23, 1), timed_run(11, 2), timed_run(13, 3)
    assert divide_by_period(new + old + middle + (tail := timed_run(7, 4))) == ([old, middle, new], tail)
    assert divide_by_period(new + old + middle + (tail := timed_run(17, 4))) == (
        [old + middle, new, tail],
        [],
    )
    assert divide_by_period(small := timed_run(5, 1) + timed_run(3, 2)) == ([], small)
