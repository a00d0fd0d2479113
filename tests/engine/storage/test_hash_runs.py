"""Sorted runs find every row that they were given, across merges, segments and files."""

from __future__ import annotations

import numpy as np
import pytest

from duckraft.engine.storage import hash_runs
from duckraft.engine.storage.hash_runs import HashRuns


@pytest.mark.parametrize("first", [0, 2**22 - 3000, 2**40, 2**55])
@pytest.mark.parametrize("folder", ["", "missing"])
def test_every_row_is_found_by_its_hash(first, folder, tmp_path, monkeypatch):
    monkeypatch.setattr(hash_runs, "_MAPPED_ROWS", 1000)
    hashes = np.random.default_rng(1).integers(0, 2**64, 30_000, np.uint64)
    rowids, runs = np.arange(20_000, dtype=np.uint64) + np.uint64(first), HashRuns()
    for start in range(0, 20_000, 500):
        runs = runs.with_rows(hashes[start : start + 500], rowids[start : start + 500], tmp_path / folder)
    assert runs.rowids(hashes[::997].tolist(), 100) == rowids[::997].tolist()
    assert runs.may_have(hashes).tolist() == [True] * 20_000 + [False] * 10_000
    assert runs.count_missing(hashes[:20_000], rowids) == 0
    assert runs.count_missing(hashes[:10], rowids[1:11]) == 10
    assert all(len(one) <= 3 for one in runs.segments.values())
    assert not list(tmp_path.iterdir())


def test_a_segment_becomes_one_run_when_the_next_begins():
    hashes = np.random.default_rng(1).integers(0, 2**64, 30_010, np.uint64)
    rowids, runs = np.arange(2**22 - 30_000, 2**22 + 10, dtype=np.uint64), HashRuns()
    for part in (slice(25_000), slice(25_000, 30_000)):
        runs = runs.with_rows(hashes[part], rowids[part], None)
    assert len(runs.segments[0]) == 2
    runs = runs.with_rows(hashes[30_000:], rowids[30_000:], None)
    assert [len(one) for one in runs.segments.values()] == [1, 1]
    assert runs.count_missing(hashes, rowids) == 0


def test_a_value_with_too_many_rows_gives_no_rowids():
    hashes = np.full(10, 2**64 - 1, np.uint64)
    runs = HashRuns().with_rows(hashes, np.arange(10, dtype=np.uint64), None)
    assert runs.rowids(hashes[:1].tolist(), 10) == list(range(10))
    assert runs.rowids(hashes[:1].tolist(), 9) is None


@pytest.mark.parametrize("others", [0, 2000])
def test_many_hashes_find_all_their_rows_also_at_the_ends_of_the_range(others):
    wanted = np.array([2**64 - 1, 1, 2**63, 2**40], np.uint64)
    hashes = np.array([*wanted[:3], *wanted[:3], 2**63 + 2**22, 2**22], np.uint64)
    rowids = np.array([0, 1, 2, 2**22 - 1, 2**22, 2**23 - 1, 6, 7], np.uint64)
    missing = np.random.default_rng(1).integers(0, 2**64, others, np.uint64)
    found = HashRuns().with_rows(hashes, rowids, None).all_rowids(np.concatenate([wanted, missing]))
    assert found == rowids[:6].tolist()


@pytest.mark.parametrize("count", [1, 2, 3, 40])
def test_hashes_with_any_number_of_rows_find_exactly_these(count):
    chance = np.random.default_rng(count)
    for _ in range(50):
        hashes, wanted = (chance.integers(0, 8, size, np.uint64) << np.uint64(61) for size in (count, 4))
        runs = HashRuns().with_rows(hashes, np.arange(count, dtype=np.uint64), None)
        assert runs.all_rowids(wanted) == np.flatnonzero(np.isin(hashes, wanted)).tolist()
        assert runs.may_have(wanted).tolist() == np.isin(wanted, hashes).tolist()


@pytest.mark.parametrize("count", [31, 32, 65, 5000])
@pytest.mark.parametrize("is_skewed", [False, True])
def test_the_directory_of_a_run_finds_what_a_scan_does(count, is_skewed):
    chance = np.random.default_rng(count)
    values = chance.integers(0, 2**42, 2 * count, np.uint64) << np.uint64(22)
    values[:2] = 0, 2**64 - 2**22
    hashes = values[chance.zipf(1.3, count) % count if is_skewed else chance.integers(0, count, count)]
    rowids = np.arange(2**22 - count, 2**22, dtype=np.uint64)
    runs = HashRuns().with_rows(hashes, rowids, None)
    for wanted in (values[:20], values[-400:], values):
        assert runs.all_rowids(wanted) == rowids[np.isin(hashes, wanted)].tolist()
        assert runs.may_have(wanted).tolist() == np.isin(wanted, hashes).tolist()
