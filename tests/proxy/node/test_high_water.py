"""Nodes keep high-water marks of each other's logs."""

from __future__ import annotations

from dataclasses import replace

import pytest

from duckraft.engine.consensus.raft.driver import Status
from duckraft.engine.consensus.raft.membership import Membership
from duckraft.engine.errors import OperationalError
from duckraft.proxy.node.high_water import HighWaterMarks
from tests.proxy.node.links.nodes import connected_nodes

STATUS = Status(
    3, 5, 1, "follower", last_index=100, committed=90, membership=Membership(), matches={}, durable_index=100
)
"""Of node 3, before it was stopped."""


def test_one_nodes_mark_outlives_its_peers_and_detects_a_stale_copy() -> None:
    with connected_nodes(3) as (one, two, three):
        addresses = {state.number: state.address for state in three.states()}
        first, second, third = HighWaterMarks(one), HighWaterMarks(two), HighWaterMarks(three)
        third.follow("database", lambda: STATUS)
        first.merge_marks(3, third.own())
        second.ask([addresses[1]])  # It has started again, and so does the first one afterwards.
        HighWaterMarks(one)
        third.ask([addresses[1], addresses[2]])
        third.check("database", replace(STATUS, last_index=90))  # Nobody has been told of the rest.
        for older in (replace(STATUS, last_index=89), replace(STATUS, term=4)):
            with pytest.raises(OperationalError, match="entry 90 of term 5"):
                third.check("database", older)


def test_a_leader_records_acknowledged_rather_than_sent_positions() -> None:
    with connected_nodes(3) as (one, _, three):
        addresses = {state.number: state.address for state in three.states()}
        first, third = HighWaterMarks(one), HighWaterMarks(three)
        matches = {3: 0}
        first.follow("database", lambda: replace(STATUS, id=1, term=6, matches=matches))
        third.ask([addresses[1]])
        third.check("database", STATUS)
        matches[3] = 101
        third.ask([addresses[1]])
        with pytest.raises(OperationalError, match="entry 101 of term 6"):
            third.check("database", replace(STATUS, term=6))


def test_a_log_that_may_not_be_durable_is_not_reported() -> None:
    with connected_nodes(1) as (one,):
        marks = HighWaterMarks(one)
        for status in (STATUS, replace(STATUS, is_full=True), replace(STATUS, failure="its disk")):
            marks.follow("database", lambda status=status: status)
            assert bool(marks.own()) == (status is STATUS)
        # A leader whose disk is slow: the others have committed what it has not written yet.
        marks.follow("database", lambda: replace(STATUS, durable_index=80))
        assert marks.own() == {"database": (5, 80)}
