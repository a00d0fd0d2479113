"""A view by time buckets answers any range in any zone exactly, or is not used."""

import pytest

from duckraft.engine.views.times import expressions, zones
from duckraft.engine.views.times.ranges import NEVER, split_range

from . import time_queries
from .model import assert_current, create, is_stored, rows
from .time_queries import compare_answers, create_sales, view_reads

pytestmark = pytest.mark.sql


@pytest.fixture
def execute(session):
    return lambda *query: session.execute(*query).fetchall()


@pytest.mark.slow
def test_generated_queries_are_answered_by_the_view(execute):
    create_sales(execute)
    before = view_reads(execute)
    compare_answers(execute, 1, shapes=5, ranges=3)
    assert view_reads(execute) - before >= 13


@pytest.mark.slow
@pytest.mark.sql("embedded")
@pytest.mark.parametrize("kind", ["TIMESTAMPTZ", "TIMESTAMP", "DATE"])
@pytest.mark.parametrize("bucket", ["date_bin", "hour", "utc", "day", "month"])
def test_other_buckets_and_types_give_exact_answers(execute, bucket, kind):
    create_sales(execute, bucket, kind)
    compare_answers(execute, bucket + kind, shapes=6, ranges=2)


@pytest.mark.slow
@pytest.mark.internals
@pytest.mark.parametrize("fault", ["edge", "zone"])
def test_a_planted_fault_is_found(execute, monkeypatch, fault):
    if fault == "edge":  # The bucket that starts at the limit of `>` is taken to be wholly in or out.
        monkeypatch.setitem(expressions._OPERATORS, "COMPARE_GREATERTHAN", ((0, 0), True, False))
    else:  # A zone is judged by its latest offset.
        monkeypatch.setattr(
            zones.Zone,
            "misfits",
            lambda self, grid, _: [] if grid.survives(self._offsets_us[-1]) else [(-NEVER, NEVER)],
        )
    # All forms find them too, but take a minute.
    monkeypatch.setattr(time_queries, "_RANGES", ["at_ > {0}"])
    monkeypatch.setattr(time_queries, "_GRAINS", ["hour({t})"])
    monkeypatch.setattr(time_queries, "ZONES", ["Asia/Kathmandu", "America/St_Johns"])
    create_sales(execute)
    with pytest.raises(AssertionError, match=" has Counter"):
        compare_answers(execute, 3, shapes=50, ranges=4)


@pytest.mark.sql("embedded")
@pytest.mark.parametrize(
    ("zone", "month", "is_used"),
    [
        ("America/New_York", 11, True),
        ("Asia/Kolkata", 1, False),
        ("Australia/Lord_Howe", 1, True),
        ("Australia/Lord_Howe", 6, False),
    ],
)
def test_hours_serve_a_zone_only_while_its_offset_is_whole(session, zone, month, is_used):
    rows(session, "SET TimeZone = 'UTC'", "CREATE TABLE t (ts TIMESTAMPTZ)")
    create(session, "hours", "SELECT date_trunc('hour', ts), count(*) FROM t GROUP BY 1")
    rows(session, f"SET TimeZone = '{zone}'")
    sql = f"SELECT ts::DATE, count(*) FROM t WHERE ts BETWEEN '2026-{month}-01' AND '2026-{month}-20' GROUP BY 1"
    assert is_stored(session, f"({sql})") == is_used


@pytest.mark.slow
@pytest.mark.sql("embedded")
def test_postgresql_functions_use_a_view_that_was_created_in_another_zone(session):
    rows(
        session,
        "CREATE TABLE t AS SELECT TIMESTAMPTZ '2026-10-30 00:00+00' + to_minutes(range * 7) AS ts FROM range(900)",
        "SET dialect = postgresql",
        "SET TimeZone = 'Asia/Kathmandu'",
    )
    create(session, "bins", "SELECT date_bin('15 minutes', ts, '2001-01-01'), count(*) FROM t GROUP BY 1")
    rows(session, "SET TimeZone = 'America/New_York'", "INSERT INTO t VALUES ('2026-11-01 05:40+00')")
    for grain in (
        "to_char(ts, 'YYYY-MM-DD HH24'), extract(isodow FROM ts), floor(extract(epoch FROM ts) / 3600)",
        "date_trunc('hour', ts, 'Asia/Kolkata'), date_trunc('day', ts, 'Australia/Lord_Howe')",
        "date_bin('2 hours', ts, '2026-01-01 00:30')",
        "date_trunc('hour', ts)",
    ):
        sql = f"SELECT {grain}, count(*) FROM t WHERE ts > '2026-10-30 13:14' GROUP BY ALL"
        assert_current(session, f"({sql})", sql)


@pytest.mark.sql("embedded")
def test_the_oldest_of_many_edges_are_joined():
    split = split_range((0, 200), [(start, start + 1) for start in range(10, 110, 10)])
    assert (split.stored[:2], split.edges[0], len(split.edges)) == ([(0, 10), (31, 40)], (10, 31), 8)
