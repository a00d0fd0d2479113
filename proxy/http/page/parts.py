"""The monitoring page's dynamic parts are rendered from a snapshot."""

from __future__ import annotations

from collections.abc import Mapping

from ..findings import Finding, Level, find
from ..html import Html, element, join
from ..snapshot import Snapshot
from .activity import locks, running
from .charts import charts
from .formats import count, duration, duration_since
from .lists import alerts, configuration, events, sources, subscriptions, tables
from .nodes import nodes
from .statements import costly, slow

BUTTONS = "running"
"""This is the ID of the part that has buttons for operators."""

_LEVELS = {Level.WARNING: "warning", Level.CRITICAL: "critical"}


def parts_of(snapshot: Snapshot) -> Mapping[str, Html]:
    """Render the monitoring page's changing sections as HTML by element ID, without the operators' buttons."""
    return {
        "state": _state(snapshot),
        "findings": _findings(snapshot),
        "nodes": nodes(snapshot),
        "subscriptions": subscriptions(snapshot),
        "sources": sources(snapshot),
        "charts": charts(snapshot),
        BUTTONS: running(snapshot, may_operate=False),
        "locks": locks(snapshot),
        "slow": slow(snapshot),
        "costly": costly(snapshot),
        "events": events(snapshot),
        "alerts": alerts(snapshot),
        "tables": tables(snapshot),
        "configuration": configuration(snapshot),
    }


def parts_of_operators(snapshot: Snapshot, parts: Mapping[str, Html]) -> Mapping[str, Html]:
    """Return the monitoring page's HTML sections with buttons added that cancel or end the running sessions."""
    return {**parts, BUTTONS: running(snapshot)}


def _state(snapshot: Snapshot) -> Html:
    """Render the header line with the node's name, state, uptime, clients and open transactions."""
    state = snapshot.state
    where = f"node {snapshot.node}" if snapshot.node else "standalone server"
    doing = f"{count(state['clients'], 'client')} · {count(state['transactions'], 'open transaction')}"
    return element("p", f"{where} · {state['state']} for {duration(state['uptime_s'])} · {doing}")


def _findings(snapshot: Snapshot) -> Html:
    """Render the current problems under a headline that counts them, or "No problems"."""
    found = find(snapshot)
    if not found:
        return element("h1", "No problems", class_="fine", aria_live="polite")
    worst = _LEVELS[found[0].level]
    return join(
        (
            element("h1", count(len(found), "problem"), class_=worst, aria_live="polite"),
            element("ul", *(_finding(finding, snapshot.taken_at) for finding in found), class_="findings"),
        )
    )


def _finding(finding: Finding, now: float) -> Html:
    """Render one problem as a list item with its severity, description, duration and advice."""
    return element(
        "li",
        element("span", _LEVELS[finding.level], class_="level"),
        element("strong", finding.what),
        None
        if finding.since is None
        else element("span", *duration_since(finding.since, now), class_="since"),
        element("span", finding.advice, class_="advice") if finding.advice else None,
        class_=_LEVELS[finding.level],
    )
