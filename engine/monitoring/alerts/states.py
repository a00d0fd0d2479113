"""The alert state machine has no clock, database or thread.

    ok ─ true ─> pending ─ true for long enough ─> firing ─ not true ─> ok
    any ─ evaluation fails ─> failing ─ evaluation succeeds ─> as from ok, or from firing if `fired` was sent

`fired` is sent once and is followed by exactly one `resolved`. An alert that starts and ends while silenced sends
nothing; one that still fires when the silence ends is reported then.

`watch.py` evaluates the rules, `board.py` stores the states, and `notifications.py` sends the events.
"""

from __future__ import annotations

from enum import StrEnum

from ...catalog.alert_rules import AlertRule, Level
from ...lazy import dataclass

VALUE = "{value}"
"""This placeholder in a message stands for the compared value. Without it, the value is appended."""


class State(StrEnum):
    """These are the states of an alert. FAILING means that its condition cannot be evaluated."""

    OK = "ok"
    PENDING = "pending"
    FIRING = "firing"
    FAILING = "failing"


class AlertEventKind(StrEnum):
    """These are the kinds of alert event.

    FAILED means that the condition cannot be evaluated, and TEST is a user's delivery test. UNDELIVERED means that the
    webhook has started to fail; it is recorded but not sent.
    """

    FIRED = "fired"
    RESOLVED = "resolved"
    FAILED = "failed"
    TEST = "test"
    UNDELIVERED = "undelivered"


@dataclass(frozen=True, slots=True)
class Evaluation:
    """This is the result of evaluating a condition.

    `value` is the compared value as text. `error` explains a failure, and `was_cut_short` marks it as a timeout.
    """

    is_true: bool = False
    value: str | None = None
    error: str = ""
    was_cut_short: bool = False


@dataclass(frozen=True, slots=True)
class AlertState:
    """This is an alert's state after an evaluation. Times are Unix seconds.

    `since` is when it entered the state, and `true_since` when the condition became true (None if it is not). `is_told`
    means that `fired` was sent and `resolved` was not yet.
    """

    state: State
    since: float
    true_since: float | None = None
    is_told: bool = False
    value: str | None = None
    message: str = ""


@dataclass(frozen=True, slots=True)
class AlertEvent:
    """An `AlertEvent` is a notification at Unix time `at`, about a problem that started at `began_at`."""

    at: float
    name: str
    level: Level
    event: AlertEventKind
    value: str | None
    message: str
    began_at: float


def next_state(
    rule: AlertRule,
    before: AlertState | None,
    evaluation: Evaluation,
    now: float,
    *,
    is_silenced: bool = False,
) -> tuple[AlertState, AlertEvent | None]:
    """Return an alert's next state and the event to send, if any. `before` is None the first time."""
    is_told = before is not None and before.is_told
    true_since = _true_since(before, evaluation, now)
    if evaluation.error:
        state = State.FAILING
    elif true_since is None:
        state = State.OK
    else:
        state = State.FIRING if is_told or now - true_since >= rule.for_ms / 1000 else State.PENDING
    has_stayed = before is not None and before.state is state
    since = min(before.since, now) if before is not None and has_stayed else now
    event = None
    if state is State.FAILING and not has_stayed and not is_silenced:
        event = AlertEventKind.FAILED
    elif state is State.FIRING and not is_told and not is_silenced:
        event, is_told = AlertEventKind.FIRED, True
    elif state is State.OK and is_told:
        event, is_told = AlertEventKind.RESOLVED, False
    message = evaluation.error or (_message(rule, evaluation.value) if state is not State.OK else "")
    after = AlertState(state, since, true_since, is_told, evaluation.value, message)
    if event is None:
        return after, None
    event_message = message or (before.message if before is not None else "")
    began_at = true_since or (before.true_since if before is not None else None) or now
    return after, AlertEvent(now, rule.name, rule.level, event, evaluation.value, event_message, began_at)


def _true_since(before: AlertState | None, evaluation: Evaluation, now: float) -> float | None:
    """Return when the condition became true, capped at `now`. A fired alert keeps that time across errors."""
    known = None if before is None else before.true_since
    if evaluation.error:
        return known if before is not None and before.is_told else None
    if not evaluation.is_true:
        return None
    return now if known is None else min(known, now)


def _message(rule: AlertRule, value: str | None) -> str:
    """Return an alert's message, or else its condition, with the compared value substituted or appended."""
    text = rule.message or rule.condition
    if value is None or VALUE in text:
        return text.replace(VALUE, value or "…")
    return f"{text}: {value}"
