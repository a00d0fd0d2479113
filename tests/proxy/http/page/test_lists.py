"""The dashboard lists tables and settings."""

from __future__ import annotations

from dataclasses import replace

import pytest

from duckraft.engine.admin.sharding import ShardInfo
from duckraft.engine.gateway.services.subscriptions import SubscriptionStatus
from duckraft.proxy.http.page.formats import duration
from duckraft.proxy.http.page.lists import configuration, subscriptions, tables
from duckraft.proxy.http.snapshot import Record, Snapshot


def snapshot(shards: list[ShardInfo], settings: list[Record]) -> Snapshot:
    return Snapshot(0.0, "n1", 3, {}, nodes=[], replicas=[], tables=shards, cluster_settings=settings)


@pytest.mark.parametrize(
    ("rows", "told"),
    [
        ([5, 90] * 100, "200 shards of 5 to 90 rows"),
        ([7, 7], "2 shards of 7 rows"),
        ([0] * 4, "4 shards"),
    ],
)
def test_every_shard_of_a_table_has_its_bar(rows: list[int], told: str) -> None:
    shards = [
        ShardInfo("main", "t", number, "", "n1", number, None, count, None, 0)
        for number, count in enumerate(rows)
    ]
    shown = str(tables(snapshot(shards, [])))
    assert f"<small> {told}</small>" in shown
    assert shown.count("M") == (len(rows) if any(rows) else 0)


def test_settings_that_were_changed_are_seen_at_once() -> None:
    settings: list[Record] = [
        {"name": name, "value": value, "default_value": "1s", "description": ""}
        for name, value in (("patience", "1s"), ("haste", "2s"))
    ]
    at_once, _, folded = configuration(snapshot([], settings)).partition("<details>")
    assert ("haste" in at_once, "patience" in at_once) == (True, False)
    assert "1 cluster setting" in folded
    assert "patience" in folded


def test_a_subscription_shows_its_progress_or_its_error() -> None:
    empty = snapshot([], [])
    copying = SubscriptionStatus(
        "shop", "copying", None, 2_500_000, 4, 1000, 9000, None, None, "0/1", None, "db1/shop", "p", "slot"
    )
    stopped = replace(copying, state="stopped", lag_s=90.0, error="a <value> does not fit")
    shown = subscriptions(replace(empty, subscriptions=[copying, stopped]))
    assert subscriptions(empty) == ""
    for text in ("1,000 of about 9,000 rows", "2.5 MB", "a &lt;value&gt; does not fit", duration(90.0)):
        assert text in shown
