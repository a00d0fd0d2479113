"""Nodes exchange status reports."""

from __future__ import annotations

import json
import time
from collections.abc import Callable
from dataclasses import asdict
from types import SimpleNamespace
from typing import Any

import pytest

from duckraft.proxy.node.reports import ReceivedReport, Report, Reports, primary_among


def heard(*, is_primary: bool, term: int) -> ReceivedReport:
    return ReceivedReport(
        Report("n", "0.1.0", is_primary, term, position=1, applied=1, health=100), heard_s=0.0
    )


@pytest.mark.parametrize(
    ("terms", "primary"), [({}, None), ({1: 4}, 1), ({1: 4, 3: 5}, 3), ({1: 6, 3: 5}, 1)]
)
def test_the_claimant_with_the_highest_term_is_the_primary(
    terms: dict[int, int], primary: int | None
) -> None:
    """This happens when a killed or paused primary has been replaced."""
    reports = {number: heard(is_primary=True, term=term) for number, term in terms.items()}
    assert primary_among({2: heard(is_primary=False, term=7), **reports}) == primary


def test_unknown_fields_from_a_newer_version_are_ignored() -> None:
    receive: list[Callable[[int, bytes], None]] = []
    links: Any = SimpleNamespace(on_message=lambda _, handler: receive.append(handler))
    told = {**asdict(heard(is_primary=True, term=4).report), "clock": 0.0, "mood": "fine"}
    reports = Reports(links, lambda: pytest.fail("nobody has asked"))
    receive[0](2, json.dumps(told).encode())
    assert reports.heard()[2].report.term == 4


def test_entries_that_only_the_old_primary_had_do_not_count_as_lag(monkeypatch: pytest.MonkeyPatch) -> None:
    """After an election during a load, the old leader's last entries are discarded."""
    receive: list[Callable[[int, bytes], None]] = []
    links: Any = SimpleNamespace(on_message=lambda _, handler: receive.append(handler))
    reports = Reports(links, lambda: pytest.fail("nobody has asked"))

    def tell(number: int, term: int, position: int) -> None:
        report = Report(f"n{number}", "0.1.0", True, term, position=position, applied=position, health=100)
        receive[0](number, json.dumps({**asdict(report), "clock": 0.0}).encode())

    for position in (100, 900):
        tell(1, 1, position)
    tell(2, 2, 500)
    tell(1, 1, 950)  # It has not heard of the other one yet.
    assert reports.lag_s(500) == 0.0
    now_s = time.monotonic()
    tell(2, 2, 600)
    monkeypatch.setattr(time, "monotonic", lambda: now_s + 60)
    assert reports.lag_s(500) == pytest.approx(60, abs=5)


def test_loads_wait_for_a_replica_that_falls_behind_and_not_for_one_that_hangs(
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    receive: list[Callable[[int, bytes], None]] = []
    links: Any = SimpleNamespace(on_message=lambda _, handler: receive.append(handler))
    reports = Reports(links, lambda: pytest.fail("nobody has asked"))
    for number, applied in ((1, 100), (2, 100), (3, 99)):
        report = Report(f"n{number}", "0.1.0", number == 1, 1, position=100, applied=applied, health=100)
        receive[0](number, json.dumps({**asdict(report), "clock": 0.0}).encode())
    now_s = time.monotonic()
    for later_s, waits in ((1, False), (5, True), (20, False)):
        monkeypatch.setattr(time, "monotonic", lambda later_s=later_s: now_s + later_s)
        assert [reports.is_lagging(number) for number in (2, 3, 4)] == [False, waits, False]


def test_a_silent_or_older_node_is_not_known_to_replay_newer_operations() -> None:
    receive: list[Callable[[int, bytes], None]] = []
    links: Any = SimpleNamespace(on_message=lambda _, handler: receive.append(handler))
    reports = Reports(links, lambda: pytest.fail("nobody has asked"))
    told = {**asdict(heard(is_primary=False, term=4).report), "clock": 0.0, "operations_version": 3}
    receive[0](1, json.dumps(told).encode())
    del told["operations_version"]
    receive[0](2, json.dumps(told).encode())
    assert [reports.all_can_replay(numbers, 3) for numbers in ([1], [1, 2], [1, 3])] == [True, False, False]


def test_a_node_of_an_earlier_release_differs_from_one_that_has_not_reported(
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    monkeypatch.setattr("duckraft.proxy.node.reports._FIRST_REPORT_S", 0.0)
    receive: list[Callable[[int, bytes], None]] = []
    links: Any = SimpleNamespace(on_message=lambda _, handler: receive.append(handler))
    reports = Reports(links, lambda: pytest.fail("nobody has asked"))
    report = {**asdict(heard(is_primary=False, term=4).report), "clock": 0.0, "catalog_format": 15}
    receive[0](2, json.dumps(report).encode())
    del report["catalog_format"]
    receive[0](3, json.dumps(report).encode())
    assert reports.catalog_formats({2, 3, 4}) == {2: 15, 3: 0, 4: None}
