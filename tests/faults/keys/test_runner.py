"""A short run of the generator finds nothing, and its ledger notices a lost update."""

from __future__ import annotations

import pytest

from .runner import Ledger, run


@pytest.mark.slow
def test_colliding_statements_and_a_kill_leave_no_duplicate_and_lose_no_update(tmp_path):
    ledger = run(tmp_path, seed=1, statements=140, life_statements=10_000, burst=1)
    assert ledger.faults == []
    assert min(ledger.counts[what] for what in ("SIGKILLs", "errors 23505", "audits", "restores")) > 0


@pytest.mark.slow
def test_a_killed_server_loses_no_acknowledged_batch(tmp_path):
    ledger = run(tmp_path, seed=1, statements=60, life_statements=10_000, burst=0, layout="server")
    assert ledger.faults == []
    assert min(ledger.counts[what] for what in ("SIGKILLs", "batches from values", "audits")) > 0


@pytest.mark.parametrize("is_killed", [False, True])
def test_an_outage_is_a_fault_unless_a_node_was_killed(is_killed):
    ledger = Ledger()
    ledger.expects_outages = is_killed
    ledger.note(["outage", "08006"])
    assert (not ledger.faults) == is_killed


@pytest.mark.parametrize(("found", "is_right"), [(2, True), (102, True), (1, False), (101, False)])
def test_only_a_commit_in_doubt_may_be_missing(found, is_right):
    ledger = Ledger()
    for event in (["doubt", 0, [0, 1, 2]], ["done", 0, 2, {}], ["doubt", 1, [0, 100]], ["sum", found]):
        ledger.note(event)
    assert (not ledger.faults) == is_right
