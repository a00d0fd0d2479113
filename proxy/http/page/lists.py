"""The monitoring page lists the events, alerts, subscriptions, tables and configuration."""

from __future__ import annotations

import math
from collections import defaultdict
from collections.abc import Sequence
from datetime import datetime
from typing import TYPE_CHECKING

from ..html import Child, Html, element, join
from ..snapshot import Record, Snapshot
from .formats import count, duration, time_element
from .table import table

if TYPE_CHECKING:
    from duckraft.engine.api import ShardInfo, SubscriptionStatus

_EVENTS, _TABLES = 30, 30
_MAX_BARS_WIDTH_PX = 320
"""The bars for all shards of a table take at most this many pixels."""


def events(snapshot: Snapshot) -> Html:
    """Render the cluster events and alert history, newest first."""
    found: list[tuple[datetime, str, str]] = [
        (event["happened_at"], event["event"], event["message"]) for event in snapshot.events
    ]
    found += [
        (event["happened_at"], f"alert {event['event']}", f"{event['name']}: {event['message']}")
        for event in snapshot.alert_history
    ]
    found.sort(reverse=True)
    if not found:
        return element("p", "No events.", class_="none")
    rows = [(time_element(at), element("b", kind), text) for at, kind, text in found[:_EVENTS]]
    return table((), rows, "events")


def alerts(snapshot: Snapshot) -> Html:
    """Render the alert rules, with the inactive ones collapsed."""
    order = ("firing", "failing", "pending")
    inactive = [rule for rule in snapshot.alerts if rule["state"] not in order]
    active = [rule for state in order for rule in snapshot.alerts if rule["state"] == state]
    title = count(len(inactive), "inactive rule")
    return join(
        (
            table((), list(map(_alert, active)), "alerts") if active else None,
            element("details", element("summary", title), table((), list(map(_alert, inactive)), "alerts"))
            if inactive
            else None,
        )
    )


def _alert(rule: Record) -> tuple[Child, ...]:
    """Return the table cells of an alert rule: its state, its name and level, and its message."""
    state = "silenced" if rule["silenced_until"] else rule["state"] or "not evaluated yet"
    since = ("since ", time_element(rule["since"])) if rule["since"] and state != "ok" else ()
    return (
        element("b", state, class_=f"alert-{state.split()[0]}"),
        join((element("b", rule["name"]), element("small", f" {rule['level']} ", *since))),
        rule["message"],
    )


def subscriptions(snapshot: Snapshot) -> Html:
    """Render the PostgreSQL mirrors with their heading, or nothing if there are none."""
    if not snapshot.subscriptions:
        return join(())
    headings = ("Name", "Publisher", "State", "Lag", "Retained WAL")
    rows = list(map(_subscription, snapshot.subscriptions))
    return join((element("h2", "Subscriptions"), table(headings, rows, "subscriptions")))


def _subscription(status: SubscriptionStatus) -> tuple[Child, ...]:
    """Return the table cells of a subscription: name, publisher, state, lag and retained WAL."""
    detail = status.error
    if status.state == "copying" and status.copied_rows is not None:
        detail = f"{status.copied_rows:,} of about {status.estimated_rows:,} rows"
    state = element("b", status.state or "unknown", class_="alert-failing" if status.error else None)
    return (
        status.name,
        status.source,
        join((state, element("small", f" {detail}") if detail else None)),
        "" if status.lag_s is None else duration(status.lag_s),
        "" if status.retained_bytes is None else f"{status.retained_bytes / 1e6:,.1f} MB",
    )


def sources(snapshot: Snapshot) -> Html:
    """Render the Kafka sources with their heading, or nothing if there are none."""
    rows: list[tuple[Child, ...]] = []
    for source in snapshot.sources:
        error, is_read = source["error"], source["lag"] is not None
        state = element("b", source["state"], class_="alert-failing" if error else None)
        rows.append(
            (
                source["name"],
                f"{source['topic']} → {source['table_name']}",
                join((state, element("small", f" {error}") if error else None)),
                f"{source['lag']:,} ({duration(source['lag_s'])})" if is_read else "",
                f"{source['rejects']:,}" if is_read else "",
            )
        )
    headings = ("Name", "Topic and table", "State", "Lag", "Rejects")
    return join((element("h2", "Sources"), table(headings, rows, "sources")) if rows else ())


def tables(snapshot: Snapshot) -> Html:
    """Render the largest tables, with a bar for each shard's row count."""
    found: dict[tuple[str, str], list[ShardInfo]] = defaultdict(list)
    for shard in snapshot.tables:
        found[shard.table_schema, shard.table_name].append(shard)
    if not found:
        return element("p", "No tables.", class_="none")
    largest = sorted(found.items(), key=lambda item: -_rows(item[1]))
    rows = [
        (
            name if schema == "main" else f"{schema}.{name}",
            f"{_rows(shards):,}",
            _bars(shards),
        )
        for (schema, name), shards in largest[:_TABLES]
    ]
    more = len(found) - _TABLES
    rest = element("p", f"and {count(more, 'smaller table')}", class_="none") if more > 0 else None
    return join((table(("Table", "Rows", "Rows per shard"), rows, "tables"), rest))


def _rows(shards: Sequence[ShardInfo]) -> int:
    """Return the total row count of a table's shards, counting those that have not reported as 0."""
    return sum(shard.rows or 0 for shard in shards)


def _bars(shards: Sequence[ShardInfo]) -> Html | str:
    """Render an SVG bar chart of a table's rows per shard, or only a text for a replicated or empty table."""
    if shards[0].holds == "all rows":
        return "a copy on every node" if len(shards) == 1 else f"a copy in each of {len(shards)} groups"
    counts = [shard.rows or 0 for shard in shards]
    least, most = min(counts), max(counts)
    spread = f"{least:,}" if least == most else f"{least:,} to {most:,}"
    caption = element("small", f" {count(len(shards), 'shard')}{f' of {spread} rows' if most else ''}")
    if not most:
        return caption
    step = min(_MAX_BARS_WIDTH_PX / len(shards), 10)
    bars = [
        f"M{index * step:.1f} 20v-{1 + 19 * rows / most:.1f}h{step * 0.8:.1f}V20"
        for index, rows in enumerate(counts)
    ]
    width = math.ceil(len(shards) * step)
    drawing = element(
        "svg",
        element("path", d="".join(bars)),
        viewBox=f"0 0 {width} 20",
        width=width,
        height=20,
        aria_hidden="true",
    )
    return join((drawing, caption))


def configuration(snapshot: Snapshot) -> Html:
    """Render the versions, listeners and cluster settings."""
    version = snapshot.version or {}
    listeners = [
        (
            f"{listener['protocol']} {listener['address']}",
            f"{listener['connections']:,}",
            f"{listener['accepted']:,}",
            listener["tls"],
        )
        for listener in snapshot.stats
    ]
    changed = [
        setting for setting in snapshot.cluster_settings if setting["value"] != setting["default_value"]
    ]
    others = [setting for setting in snapshot.cluster_settings if setting not in changed]
    title = f"{count(len(others), 'cluster setting')} with default values"
    return join(
        (
            element(
                "p", " · ".join(f"{name} {version.get(name)}" for name in ("duckraft", "duckdb", "python"))
            ),
            table(("Address", "Connections", "Total accepted", "TLS"), listeners, "listeners"),
            _settings(changed) if changed else None,
            element("details", element("summary", title), _settings(others)) if others else None,
        )
    )


def _settings(found: Sequence[Record]) -> Html:
    """Render cluster settings as a table of names, values and descriptions."""
    rows = [(setting["name"], setting["value"], setting["description"]) for setting in found]
    return table(("Cluster setting", "Value", "Description"), rows, "settings")
