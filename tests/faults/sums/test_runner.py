"""A short run finds no torn or stale read, and the checks notice each kind."""

from __future__ import annotations

import pytest

from .accounts import READ_ALL, ROWS, SHARED, TENANTS, WRITERS
from .runner import Ledger, run

STAMPS = {(tenant, writer): 5 for tenant in range(TENANTS) for writer in range(WRITERS)}


@pytest.mark.slow
@pytest.mark.parametrize("layout", ["embedded", "server"])
def test_reads_beside_writes_and_a_kill_are_neither_torn_nor_stale(tmp_path, layout):
    ledger = run(tmp_path, seed=1, kill_every=10_000, readers=8, layout=layout, commits=60)
    assert ledger.faults == []
    wanted = (
        "SIGKILLs",
        "adding batches",
        "point transfers",
        "top-N reads",
        "reads of the view",
        "queued scans",
    )
    assert min(ledger.counts[what] for what in wanted) > 0


@pytest.mark.parametrize(
    ("error", "fault"),
    [
        ((0, 0, 0, 0, 0, 0), None),
        ((0, 0, 0, 0, 0, 1), None),
        ((0, SHARED, 1, 0, 0, 0), "torn"),
        ((0, SHARED, 0, 1, 0, 0), "torn"),
        ((0, SHARED, 0, 0, 1, 0), "torn"),
        ((0, 0, 0, 0, 0, 2), "torn"),
        ((0, 0, 0, 0, 0, -1), "stale"),
    ],
)
def test_a_read_may_differ_only_by_a_commit_in_progress(error, fault):
    rows = [(*key, 1, 0, 0, stamp) for key, stamp in STAMPS.items()]
    rows += [(tenant, SHARED, ROWS, 0, 0, 0) for tenant in range(TENANTS)]
    found = READ_ALL.faults([*rows, error], STAMPS, STAMPS | {(0, 0): 6})
    assert [text.split()[0] for text in found] == ([fault] if fault else [])


@pytest.mark.parametrize(("stamp", "is_right"), [(4, False), (5, True), (6, True)])
def test_an_acknowledged_stamp_must_outlast_a_kill(stamp, is_right):
    ledger = Ledger()
    for event in (["acknowledged", 1, [0], 5, "batches"], ["stamps", [[0, 1, stamp]]]):
        ledger.note(event)
    assert (not ledger.faults) == is_right
