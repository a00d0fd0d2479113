"""The alert board stores alert states and history, which another node can take over."""

from __future__ import annotations

from duckraft.engine.catalog.alert_rules import AlertRule
from duckraft.engine.monitoring.alerts.board import HISTORY, AlertBoard
from duckraft.engine.monitoring.alerts.snapshots import decode, encode
from duckraft.engine.monitoring.alerts.states import AlertEvent, Evaluation

LAG, DISK = AlertRule("Lag", "lag > 5"), AlertRule("disk", "free < 5")
TRUE, FALSE = Evaluation(True, "7"), Evaluation()


def evaluate(board: AlertBoard, rule: AlertRule, found: Evaluation, now: float) -> AlertEvent | None:
    return board.note(rule, found, now, is_silenced=False)


def events(board: AlertBoard) -> list[tuple[str, str]]:
    return [(event.name, event.event.value) for event in board.history()]


def handover_events(board: AlertBoard, to: AlertBoard, now: float) -> list[AlertEvent]:
    """Return the events that a node emits when it receives another node's board."""
    return to.adopt(decode(encode(board.snapshot())), now)


def test_the_next_evaluator_does_not_notify_again() -> None:
    first, second = AlertBoard(), AlertBoard()
    assert evaluate(first, LAG, TRUE, 1) is not None
    assert handover_events(first, second, 2) == []
    assert second.state("lag") == first.state("lag")
    assert evaluate(second, LAG, TRUE, 3) is None
    over = evaluate(second, LAG, FALSE, 4)
    assert over is not None
    assert (over.event, over.began_at) == ("resolved", 1)
    assert events(second) == [("Lag", "fired"), ("Lag", "resolved")]
    assert handover_events(second, first, 5) == []
    assert events(first) == events(second)


def test_an_alert_known_only_to_a_partitioned_node_resolves_when_it_rejoins() -> None:
    cut_off, others = AlertBoard(), AlertBoard()
    evaluate(cut_off, LAG, TRUE, 1)
    evaluate(others, LAG, FALSE, 2)
    (over,) = handover_events(others, cut_off, 3)
    assert (over.name, over.event, over.message) == (
        "Lag",
        "resolved",
        "another node now evaluates it: lag > 5: 7",
    )
    assert handover_events(others, cut_off, 4) == []


def test_a_node_that_learns_of_an_alert_late_does_not_resolve_it() -> None:
    primary, earlier, paused = AlertBoard(), AlertBoard(), AlertBoard()
    evaluate(earlier, LAG, FALSE, 1)
    evaluate(primary, LAG, TRUE, 2)
    assert handover_events(primary, paused, 3) == []
    assert handover_events(earlier, paused, 4) == []  # Sent before, by a node that was the primary then.


def test_a_dropped_rule_resolves_only_if_it_had_fired() -> None:
    board = AlertBoard()
    evaluate(board, LAG, TRUE, 1)
    evaluate(board, DISK, FALSE, 1)
    assert [event.name for event in board.keep(set(), 2)] == ["Lag"]
    assert board.keep(set(), 3) == []
    assert board.state("lag") is None


def test_the_history_is_bounded() -> None:
    board = AlertBoard()
    for now in range(HISTORY):
        evaluate(board, LAG, TRUE, 2 * now)
        evaluate(board, LAG, FALSE, 2 * now + 1)
    assert len(board.history()) == HISTORY
    assert board.history()[-1].at == 2 * HISTORY - 1
