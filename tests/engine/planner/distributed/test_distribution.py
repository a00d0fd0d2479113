"""Dashboard queries shuffle only a small fraction of the bytes that they read between two groups."""

from __future__ import annotations

from collections.abc import Iterator
from functools import partial

import pytest

from tests.comparisons.analytics import answers
from tests.comparisons.analytics.dashboard.data import workload
from tests.engine.cluster.distributed.both import Both, opened
from tests.engine.planner.distributed.oracle import analyzed

pytestmark = pytest.mark.slow

SHOP = workload(0.05)
"""150,000 events, 30,000 orders and 5,000 customers."""
MOST_KB = {
    "latency_percentiles": 400,
    "json_experiment": 150,
    "lower_filter": 200,
    "order_list_page": 100,
    "latest_order_per_customer": 2000,
    "top_customers": 400,
    "top_products_per_category": 300,
    "days_between_orders": 1800,
    "bounce_rate": 350,
    "abandoned_carts": 800,
    "funnel_to_order": 1200,
    "weekly_active": 4500,
}
"""For queries that shuffle rows or many partial results. All others move 20 kB at most."""


@pytest.fixture
def shop() -> Iterator[Both]:
    with opened("east", "west") as both:
        SHOP.load_plain(both.plain.execute)
        SHOP.load_sharded(both.session.execute, list(both.groups))
        yield both


def test_dashboard_queries_shuffle_little_and_match_duckdb(shop: Both) -> None:
    moved_kb = {}
    for name, query in SHOP.queries.items():
        answer = answers.sharded_answer(shop.session, query)
        assert answers.check(partial(answers.plain_answer, shop.plain), query, answer) is None, name
        moved_kb[name] = analyzed(shop, query.sql, query.parameters).get("bytes", 0) / 1000
    assert {name: size for name, size in moved_kb.items() if size > MOST_KB.get(name, 20)} == {}
