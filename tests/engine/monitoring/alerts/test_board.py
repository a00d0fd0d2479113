"""The board: what it keeps, and what another node of the cluster makes of it."""

from __future__ import annotations

from duckraft.engine.catalog.alert_rules import AlertRule
from duckraft.engine.monitoring.alerts.board import HISTORY, AlertBoard
from duckraft.engine.monitoring.alerts.snapshots import decode, encode
from duckraft.engine.monitoring.alerts.states import AlertEvent, Evaluation

LAG, DISK = AlertRule("Lag", "lag > 5"), AlertRule("disk", "free < 5")
TRUE, FALSE = Evaluation(True, "7"), Evaluation()


def look(board: AlertBoard, rule: AlertRule, found: Evaluation, now: float) -> AlertEvent | None:
    return board.note(rule, found, now, is_silenced=False)


def events(board: AlertBoard) -> list[tuple[str, str]]:
    return [(event.name, event.event.value) for event in board.history()]


def handed(board: AlertBoard, to: AlertBoard, now: float) -> list[AlertEvent]:
    """What a node tells that hears of another one's board."""
    return to.adopt(decode(encode(board.snapshot())), now)


def test_whoever_looks_next_does_not_tell_again() -> None:
    first, second = AlertBoard(), AlertBoard()
    assert look(first, LAG, TRUE, 1) is not None
    assert handed(first, second, 2) == []
    assert second.state("lag") == first.state("lag")
    assert look(second, LAG, TRUE, 3) is None
    over = look(second, LAG, FALSE, 4)
    assert over is not None
    assert (over.event, over.began_at) == ("resolved", 1)
    assert events(second) == [("Lag", "fired"), ("Lag", "resolved")]
    assert handed(second, first, 5) == []
    assert events(first) == events(second)


def test_what_only_a_node_knew_that_was_cut_off_is_over_when_it_comes_back() -> None:
    cut_off, others = AlertBoard(), AlertBoard()
    look(cut_off, LAG, TRUE, 1)
    look(others, LAG, FALSE, 2)
    (over,) = handed(others, cut_off, 3)
    assert (over.name, over.event, over.message) == (
        "Lag",
        "resolved",
        "another node now evaluates it: lag > 5: 7",
    )
    assert handed(others, cut_off, 4) == []


def test_a_node_that_hears_of_an_alert_late_does_not_tell_that_it_is_over() -> None:
    primary, earlier, paused = AlertBoard(), AlertBoard(), AlertBoard()
    look(earlier, LAG, FALSE, 1)
    look(primary, LAG, TRUE, 2)
    assert handed(primary, paused, 3) == []
    assert handed(earlier, paused, 4) == []  # Sent before, by a node that was the primary then.


def test_a_rule_that_is_gone_is_over_if_it_was_told() -> None:
    board = AlertBoard()
    look(board, LAG, TRUE, 1)
    look(board, DISK, FALSE, 1)
    assert [event.name for event in board.keep(set(), 2)] == ["Lag"]
    assert board.keep(set(), 3) == []
    assert board.state("lag") is None


def test_the_history_is_bounded() -> None:
    board = AlertBoard()
    for now in range(HISTORY):
        look(board, LAG, TRUE, 2 * now)
        look(board, LAG, FALSE, 2 * now + 1)
    assert len(board.history()) == HISTORY
    assert board.history()[-1].at == 2 * HISTORY - 1
