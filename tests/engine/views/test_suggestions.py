"""Running a suggested statement makes the queries that led to it use the view."""

import pytest

from duckraft.engine.monitoring import monitor
from duckraft.engine.views import costs

from .model import is_stored, rows

pytestmark = pytest.mark.sql

_QUERIES = (
    "SELECT date_trunc('day', ts) AS d, sum(v) FROM t WHERE k = 1 AND ts > '2026-01-01 00:17' GROUP BY 1 ORDER BY d",
    "SELECT name, hour(ts), max(CASE WHEN ts < now() THEN v END) FROM names JOIN t USING (k) GROUP BY ALL ORDER BY ALL",
    "SELECT v % 3, count(*) FROM t GROUP BY 1 HAVING avg(id) > 0",
)
_SUGGESTED = "SELECT statement, len(queries), expected_rows FROM duckraft.view_suggestions ORDER BY 2"


def test_suggested_views_answer_their_queries(session, monkeypatch):
    monkeypatch.setattr(costs, "FIXED_COST", 1000)
    monkeypatch.setattr(costs, "GROUPS_WAIT_S", 60)
    monkeypatch.setattr(monitor, "_MIN_EXAMPLE_S", 0)
    rows(
        session,
        "CREATE TABLE t AS SELECT range AS id, range % 2 AS k, range % 50 AS v,"
        " to_timestamp(1767225600 + range * 9) AS ts FROM range(10000)",
        "CREATE TABLE names REFERENCE AS SELECT range AS k, 'name' || range AS name FROM range(2)",
        "SET TimeZone = 'Asia/Kathmandu'",
        "SELECT min(v) FROM t",
        *[*_QUERIES, "SELECT id, count(*) FROM t GROUP BY 1 LIMIT 1"] * 2,
    )
    statements, served, sizes = zip(*rows(session, _SUGGESTED), strict=True)
    assert (served, sizes) == ((1, 2), pytest.approx((3, 200), rel=0.4))
    assert "2026" not in str(statements)
    assert rows(session, *statements, _SUGGESTED) == []
    assert [is_stored(session, f"({sql})") for sql in _QUERIES] == [True] * 3
