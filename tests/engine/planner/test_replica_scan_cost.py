"""A cost model decides when replicas share a query's scan."""

from __future__ import annotations

import pytest

from duckraft.engine.planner.replica_scan_cost import (
    MIN_BYTES_PER_THREAD,
    bytes_read,
    small_scan_reason,
    transfers_most_rows,
)
from duckraft.engine.session import Session


def test_the_size_threshold_scales_with_threads() -> None:
    assert small_scan_reason(MIN_BYTES_PER_THREAD * 2, threads=2) is None
    why = small_scan_reason(MIN_BYTES_PER_THREAD * 2 - 1, threads=2)
    assert why is not None
    assert why.startswith("it reads about 2047 MB")


@pytest.mark.parametrize(
    ("sql", "parts", "is_little"),
    [
        ("SELECT g, count(*) FROM t GROUP BY g", 4, True),
        ("SELECT count(*) FROM t JOIN t AS other USING (k)", 8, True),
        ("SELECT k, row_number() OVER () FROM t", 4, False),
    ],
)
def test_the_plan_determines_scan_size_and_data_transfer(
    sql: str, parts: int, is_little: bool, session: Session
) -> None:
    session.execute("CREATE TABLE t (k BIGINT, g BIGINT) SHARD BY HASH (k) SHARDS 4")
    session.execute("SET duckraft_binding = nodes")
    plan = session.plan(sql)
    assert bytes_read(plan, lambda _table, _shard: 10) == 10 * parts
    assert transfers_most_rows(plan) is not is_little
