"""A node records cluster events."""

from __future__ import annotations

from collections import Counter
from dataclasses import replace

from duckraft.proxy.node.events import Events
from duckraft.proxy.node.reports import ReceivedReport, Report

from .fake_node import report


def heard(*reports: Report) -> dict[int, ReceivedReport]:
    return {number: ReceivedReport(one, 0.0) for number, one in enumerate(reports, 1)}


def test_each_change_is_recorded_once() -> None:
    counts: Counter[str] = Counter()
    events = Events(counts)
    primary = Report("n1", "0.1.0", is_primary=True, term=5, position=1, applied=1, health=100)
    ill = report("n2", health=20, ailments=("the disk is full",))
    for _ in range(2):
        events.compare({"n1", "n2"}, heard(primary, report("n2")))
    for _ in range(2):
        events.compare({"n1", "n2"}, heard(primary, ill))
    events.compare({"n1", "n2"}, heard(primary, report("n2")))
    for _ in range(2):
        events.compare({"n1"}, heard(primary, report("n2")))
    assert [(one.kind, one.node) for one in events.latest()] == [
        ("present", "n1"),
        ("present", "n2"),
        ("primary", "n1"),
        ("unwell", "n2"),
        ("well", "n2"),
        ("lost", "n2"),
    ]
    assert events.latest()[3].message == "node n2 is unhealthy: the disk is full"
    assert counts == {"present": 2, "primary": 1, "unwell": 1, "well": 1, "lost": 1}


def test_a_dead_primary_is_not_recorded_again_during_its_successors_reelection() -> None:
    events = Events(Counter())
    dead, alive = (replace(report(name), is_primary=True) for name in ("n1", "n2"))
    elected = replace(alive, term=6)
    for now in (elected, replace(elected, is_primary=False), replace(elected, term=7)):
        events.compare(set(), heard(dead, now))
    assert [one.node for one in events.latest()] == ["n2"]


def test_the_return_of_the_same_primary_is_recorded() -> None:
    events = Events(Counter())
    primary = heard(replace(report("n1"), is_primary=True))
    for vacant_s in (0.0, 0.5, 1.5, 2.0, 0.0, 0.0):
        events.compare(set(), primary, vacant_s=vacant_s)
    assert [(one.kind, one.node) for one in events.latest()] == [
        ("primary", "n1"),
        ("no_primary", "n1"),
        ("primary", "n1"),
    ]


def test_nodes_that_were_drained_or_removed_are_not_lost() -> None:
    events = Events(Counter())
    events.compare({"n1", "n2", "n3"}, {}, awaited={"n1", "n3"})
    events.compare({"n1"}, {}, awaited={"n1", "n3"})
    assert [one.node for one in events.latest() if one.kind == "lost"] == ["n3"]
