"""`date_bin` and `date_trunc` give PostgreSQL's values and types."""

from __future__ import annotations

import pytest

from duckraft.engine.session import Session
from tests.engine.gateway.support import error_of, rows

pytestmark = pytest.mark.sql


def test_bins_have_a_fixed_length_and_a_truncated_date_has_a_zone(session: Session) -> None:
    session.execute("SET dialect = 'postgresql'")
    session.execute("SET TimeZone = 'America/New_York'")
    for call, text in {
        "date_bin('15 minutes', timestamp '2026-01-01 10:44', '2027-01-01')": "2026-01-01 10:30:00",
        "date_bin(interval '1' day, timestamptz '2026-07-01 12:00', '2026-01-01')": "2026-07-01 01:00:00-04",
        "date_trunc('month', date '2026-02-10')": "2026-02-01 00:00:00-05",
    }.items():
        assert rows(session, f"SELECT {call}::text") == [(text,)]
    for stride in ("1 month", "0 s"):
        assert "stride" in error_of(session, f"SELECT date_bin('{stride}', now(), now())").message


@pytest.mark.slow
def test_an_incremental_view_can_have_bins_and_json_fields(session: Session) -> None:
    session.execute("SET dialect = 'postgresql'")
    session.execute("CREATE TABLE t (id int PRIMARY KEY, at timestamp, j jsonb)")
    session.execute(
        "CREATE INCREMENTAL MATERIALIZED VIEW v AS SELECT date_bin('6 hours', at, '2026-01-01') AS bin,"
        " j->>'k' AS k, count(*) FROM t GROUP BY 1, 2"
    )
    session.execute("""INSERT INTO t VALUES (1, '2026-01-01 11:00 PM', '{"k": "a"}')""")
    assert rows(session, "SELECT bin::text, k FROM v") == [("2026-01-01 18:00:00", "a")]


def test_the_hour_that_occurs_twice_is_two_hours(session):
    session.execute("SET dialect = 'postgresql'")
    session.execute("SET TimeZone = 'Europe/Berlin'")
    times = "(VALUES (timestamptz '2024-10-27 00:30+00'), ('2024-10-27 01:30+00'), ('infinity')) AS t(ts)"
    found = session.execute(f"SELECT date_trunc('hour', ts)::text FROM {times} ORDER BY ts").fetchall()
    assert found == [("2024-10-27 02:00:00+02",), ("2024-10-27 02:00:00+01",), ("infinity",)]


def test_an_untyped_parameter_takes_its_type_before_a_zone_applies(session):
    session.execute("SET dialect = 'postgresql'")
    session.execute("SET TimeZone = 'Europe/Berlin'")
    for call, value, text in (
        ("timezone('UTC', $1)", "2024-01-30 23:00:00+00", "2024-01-30 23:00:00"),
        ("$1 + timestamptz '2024-10-27 00:30:00+00'", "-1 day 02:00:00", "2024-10-26 04:30:00+02"),
    ):
        assert session.execute(f"SELECT ({call})::text", [value]).fetchall() == [(text,)]
