"""What an alert does, look by look: a table of states without a clock, a database or a thread.

    ok ─ true ─> pending ─ true for long enough ─> firing ─ not true ─> ok
     any ─ cannot be told ─> failing ─ can be told again ─> as if it had been ok, or firing if that was told

Promises: `fired` is told once, and once after it `resolved`, whatever happens between the two. What begins and ends
while it is silenced is not told; what still fires when the silence ends is told then.
Leaves to others: looking (`watch.py`), keeping and telling (`board.py`, `notifications.py`).
"""

from __future__ import annotations

from enum import StrEnum

from ...catalog.alert_rules import AlertRule, Level
from ...lazy import dataclass

VALUE = "{value}"
"""What stands in a message for the value that the condition compares; where it does not, the value comes last."""


class State(StrEnum):
    """How an alert is. FAILING: its condition cannot be looked at, so nobody knows."""

    OK = "ok"
    PENDING = "pending"
    FIRING = "firing"
    FAILING = "failing"


class Happening(StrEnum):
    """What is told of an alert. FAILED: its condition cannot be looked at. TEST: somebody tries who hears of it.

    UNDELIVERED: the webhook begins to take nothing; that is only noted.
    """

    FIRED = "fired"
    RESOLVED = "resolved"
    FAILED = "failed"
    TEST = "test"
    UNDELIVERED = "undelivered"


@dataclass(frozen=True, slots=True)
class Look:
    """What a look at a condition has found. value: what it compares, as text. error: why nothing could be told.

    was_cut_short: whether that is because it took too long.
    """

    is_true: bool = False
    value: str | None = None
    error: str = ""
    was_cut_short: bool = False


@dataclass(frozen=True, slots=True)
class AlertState:
    """An alert after a look. Times are in seconds since 1970.

    since: when it came into this state. true_since: since when the condition is true; None if it is not. is_told:
    whether `fired` was told, and `resolved` not yet.
    """

    state: State
    since: float
    true_since: float | None = None
    is_told: bool = False
    value: str | None = None
    message: str = ""


@dataclass(frozen=True, slots=True)
class AlertEvent:
    """Something to be told. at: in seconds since 1970. began_at: when what is wrong began."""

    at: float
    name: str
    level: Level
    event: Happening
    value: str | None
    message: str
    began_at: float


def next_state(
    rule: AlertRule, before: AlertState | None, look: Look, now: float, *, is_silenced: bool = False
) -> tuple[AlertState, AlertEvent | None]:
    """How an alert is after a look, and what is to be told. before: None if this is the first one."""
    is_told = before is not None and before.is_told
    true_since = _true_since(before, look, now)
    if look.error:
        state = State.FAILING
    elif true_since is None:
        state = State.OK
    else:
        state = State.FIRING if is_told or now - true_since >= rule.for_ms / 1000 else State.PENDING
    has_stayed = before is not None and before.state is state
    since = min(before.since, now) if before is not None and has_stayed else now
    event = None
    if state is State.FAILING and not has_stayed and not is_silenced:
        event = Happening.FAILED
    elif state is State.FIRING and not is_told and not is_silenced:
        event, is_told = Happening.FIRED, True
    elif state is State.OK and is_told:
        event, is_told = Happening.RESOLVED, False
    message = look.error or (_message(rule, look.value) if state is not State.OK else "")
    after = AlertState(state, since, true_since, is_told, look.value, message)
    if event is None:
        return after, None
    told = message or (before.message if before is not None else "")
    began_at = true_since or (before.true_since if before is not None else None) or now
    return after, AlertEvent(now, rule.name, rule.level, event, look.value, told, began_at)


def _true_since(before: AlertState | None, look: Look, now: float) -> float | None:
    """Since when the condition is true. A clock that was set back begins anew; an alert that was told goes on."""
    known = None if before is None else before.true_since
    if look.error:
        return known if before is not None and before.is_told else None
    if not look.is_true:
        return None
    return now if known is None else min(known, now)


def _message(rule: AlertRule, value: str | None) -> str:
    text = rule.message or rule.condition
    if value is None or VALUE in text:
        return text.replace(VALUE, value or "…")
    return f"{text}: {value}"
