"""`duckraft.alerts` and `duckraft.alert_history` show the alert rules, their states and past notifications."""

from __future__ import annotations

from collections.abc import Sequence
from typing import TYPE_CHECKING

from ...monitoring.alerts.states import VALUE, State
from ...types import Row
from .table import SystemColumn, SystemTable, time_of

if TYPE_CHECKING:
    from ...gateway.gateway import Gateway


_WORST_FIRST = (State.FIRING, State.FAILING, State.PENDING, State.OK)


def _alerts(gateway: Gateway) -> Sequence[Row]:
    """Start evaluating alerts if necessary, and return a row per rule with its state, the worst first."""
    watch = gateway.alerts
    watch.start()  # Starting on demand costs nothing for an embedding program that never asks.
    rows: list[tuple[int, Row]] = []
    for key, rule in watch.rules().items():
        known, silenced_until = watch.board.state(key), watch.silenced_until(key)
        row = (
            rule.name,
            rule.level.value,
            None if known is None else known.state.value,
            None if known is None else time_of(known.since),
            None if known is None else known.value,
            (known.message if known is not None else "") or rule.message.replace(VALUE, "…") or None,
            rule.for_ms / 1000,
            None if silenced_until is None else time_of(silenced_until),
            rule.condition,
        )
        rows.append((len(_WORST_FIRST) if known is None else _WORST_FIRST.index(known.state), row))
    return [row for _, row in sorted(rows, key=lambda ranked: ranked[0])]


def _history(gateway: Gateway) -> Sequence[Row]:
    """Return the rows of `duckraft.alert_history`: the recent alert events, oldest first."""
    return [
        (time_of(entry.at), entry.name, entry.level.value, entry.event.value, entry.value, entry.message)
        for entry in gateway.alerts.board.history()
    ]


TABLES = (
    SystemTable(
        "alerts",
        "Alert rules and their states, firing alerts first.",
        (
            SystemColumn("name", "VARCHAR", "rule name"),
            SystemColumn("level", "VARCHAR", "`info`, `warning`, `error` or `critical`"),
            SystemColumn(
                "state",
                "VARCHAR",
                "`ok`, `pending` (not yet true for `for_s`), `firing`, `failing` (cannot be evaluated); "
                "initially `NULL`",
            ),
            SystemColumn("since", "TIMESTAMPTZ", "time of the last state change"),
            SystemColumn("value", "VARCHAR", "last value compared"),
            SystemColumn("message", "VARCHAR", "alert text or evaluation error"),
            SystemColumn("for_s", "DOUBLE", "how long the condition must be true"),
            SystemColumn(
                "silenced_until",
                "TIMESTAMPTZ",
                "end of the silence",
            ),
            SystemColumn("condition", "VARCHAR", "SQL condition"),
        ),
        _alerts,
    ),
    SystemTable(
        "alert_history",
        "Alerts sent, oldest first.",
        (
            SystemColumn("happened_at", "TIMESTAMPTZ", "event time"),
            SystemColumn("name", "VARCHAR", "rule name"),
            SystemColumn("level", "VARCHAR", "level at the time"),
            SystemColumn(
                "event",
                "VARCHAR",
                "`fired`, `resolved`, `failed` (cannot be evaluated), `test` (`TEST ALERT`) or `undelivered` "
                "(webhook failed)",
            ),
            SystemColumn("value", "VARCHAR", "value compared"),
            SystemColumn("message", "VARCHAR", "text sent"),
        ),
        _history,
    ),
)
