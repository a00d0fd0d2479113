"""The monitoring page shows the slow statements and the statements with the most total time."""

from __future__ import annotations

from typing import TYPE_CHECKING

from ..html import Html, element, join
from ..snapshot import Snapshot
from .formats import compact_number, count, duration, time_element
from .table import table

if TYPE_CHECKING:
    from duckraft.engine.api import SlowQuery

_MAX_SQL_LENGTH = 300
"""Statements in a table are truncated to this many characters."""


def slow(snapshot: Snapshot) -> Html:
    """Render the recent slow statements with their plans, newest first."""
    if not snapshot.slow_queries:
        return element("p", "No statement has exceeded slow_query_threshold.", class_="none")
    return element("ul", *map(_slow, snapshot.slow_queries), class_="entries")


def _slow(query: SlowQuery) -> Html:
    """Render a slow statement's list entry with its duration, outcome, row count, user, SQL and plan."""
    ended = "at " if query.error is None else f"failed ({query.error}) at "
    waited = f", waited {duration(query.wait_ms / 1000)} for locks" if query.wait_ms >= 1 else ""
    return element(
        "li",
        element(
            "p",
            element("b", duration(query.duration_ms / 1000)),
            element("span", ended, time_element(query.finished_at), class_="bad" if query.error else None),
            element("small", f"{count(query.rows, 'row')}{waited} · {query.user_name or query.session}"),
            class_="about",
        ),
        element("pre", query.statement),
        element("details", element("summary", "Plan"), element("pre", query.plan)) if query.plan else None,
        data_key=f"{query.session} {query.finished_at}",
    )


def costly(snapshot: Snapshot) -> Html:
    """Render the top statements by total time in the last hour."""
    if not snapshot.costly:
        return element("p", "No statements in the last hour.", class_="none")
    rows = [
        (
            element("code", stats.shape.statement[:_MAX_SQL_LENGTH]),
            duration(stats.total_s),
            f"{stats.calls:,}",
            join((compact_number(stats.percentile_s(95) * 1000), element("small", " ms"))),
            element("span", f"{stats.errors:,}", class_="bad" if stats.errors else None),
        )
        for stats in snapshot.costly
    ]
    return table(("Statement", "Time", "Calls", "p95", "Failed"), rows, "costly")
