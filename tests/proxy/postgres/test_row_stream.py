"""Rows look the same whether they leave as values or as Arrow, and a repeated query runs once."""

from __future__ import annotations

from unittest.mock import patch

import pytest

from duckraft.engine.dispatch.lifecycle import Lifecycle
from duckraft.proxy.postgres import messages as m
from duckraft.proxy.postgres.values import RowEncoder


@pytest.mark.parametrize(
    ("kind", "text", "count", "reruns"),
    [
        ("TIMESTAMP", "2026-01-02 03:04:05.5", 2, 0),
        ("DATE", "0044-03-15", 300, 0),
        ("TIMESTAMP", "infinity", 2, 1),
        ("INTERVAL", "1 mon", 2, 1),
        ("TIMESTAMPTZ", "2026-01-02 03:04:05.5+00", 2, 0),
        ("TIMESTAMPTZ", "2040-07-02 03:04:05+00", 2, 1),
    ],
)
def test_a_routed_query_is_rerun_for_arrow_at_most_once(client, kind, text, count, reruns):
    client.say(m.Query("SET TimeZone = 'UTC'"))
    client.say(m.Query(f"CREATE TABLE e (k INT, v {kind}) SHARD BY HASH (k)"))
    client.say(m.Query(f"INSERT INTO e SELECT 1, '{text}' FROM range({count})"))
    with patch.object(
        Lifecycle, "_run_for_arrow", autospec=True, side_effect=Lifecycle._run_for_arrow
    ) as again:
        answers = {client.say(m.Query("SELECT v FROM e WHERE k = 1")) for _ in range(4)}
    assert answers == {f"T {f'D({text}) ' * count}C(SELECT {count}) ZI"}
    assert again.call_count == reruns


@pytest.mark.parametrize(
    ("zone", "text"),
    [("Europe/Berlin", "2026-07-01 14:00:00+02"), ("Asia/Kolkata", "2026-07-01 17:30:00+05:30")],
)
@pytest.mark.parametrize("count", [1, 300])
def test_few_rows_with_times_and_json_need_no_arrow(client, zone, text, count):
    client.say(m.Query("CREATE TABLE e (k INT, t TIMESTAMPTZ, j JSON) SHARD BY HASH (k)"))
    client.say(m.Query(f"INSERT INTO e SELECT 1, '2026-07-01 12:00Z', '123' FROM range({count})"))
    client.say(m.Query(f"SET TimeZone = '{zone}'"))
    query = m.Query("SELECT t, j FROM e WHERE k = 1")
    first = client.say(query)
    with patch.object(RowEncoder, "batch") as batch:
        assert client.say(query) == first
    assert (first, batch.called) == (f"T {f'D({text}) ' * count}C(SELECT {count}) ZI", False)


def test_a_nested_value_beside_a_time_looks_the_same_when_its_query_is_repeated(client):
    client.say(
        m.Query("CREATE TABLE e (k INT, d DATE) SHARD BY HASH (k); INSERT INTO e VALUES (1, '2026-07-01')")
    )
    assert len({client.say(m.Query("SELECT MAP {[k]: 'a'}, d FROM e WHERE k = 1")) for _ in range(3)}) == 1
