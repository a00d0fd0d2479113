"""to_char writes the abbreviation of the session's time zone, as of the time that it writes."""

from __future__ import annotations

import pytest

from tests.engine.postgres.pg_catalog.support import Asking

pytestmark = pytest.mark.sql("embedded", "distributed")

_WINTER, _SUMMER = "TIMESTAMPTZ '2024-01-01 12:00:00+00'", "TIMESTAMPTZ '2024-07-01 12:00:00+00'"


@pytest.mark.parametrize(
    ("zone", "row"),
    [
        ("UTC", ("12 UTC", "12:00 pm utc", "2024 ")),
        ("Europe/Berlin", ("13 CET", "02:00 pm cest", "2024 ")),
        ("Asia/Kolkata", ("17 IST", "05:30 pm ist", "2024 ")),
    ],
)
def test_a_zone_is_abbreviated(empty: Asking, zone: str, row: tuple[str, ...]) -> None:
    empty(f"SET TimeZone = '{zone}'")
    sql = (
        f"SELECT to_char({_WINTER}, 'HH24 TZ'), to_char({_SUMMER}, 'HH12:MI pm tz'),"
        " to_char(TIMESTAMP '2024-01-01 00:00:00', 'YYYY TZ')"
    )
    assert empty(sql) == [row]


def test_a_view_read_in_another_zone_shows_that_zones_name(empty: Asking) -> None:
    empty("SET TimeZone = 'Europe/Berlin'")
    empty(f"CREATE VIEW times AS SELECT to_char({_WINTER}, 'HH24 TZ') AS name")
    empty("SET TimeZone = 'America/New_York'")
    assert empty("SELECT name FROM times") == [("07 America/New_York",)]
