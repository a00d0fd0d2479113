"""A blank may stand before the offset of a time, and stays in what is no time."""

from __future__ import annotations

from datetime import UTC, datetime

import pytest

from tests.engine.postgres.pg_catalog.support import Asking

pytestmark = pytest.mark.sql("embedded", "distributed")

_TEXT = "2026-01-02 03:04:05.678 +01:00"
_TIME = datetime(2026, 1, 2, 2, 4, 5, 678_000, tzinfo=UTC)


@pytest.mark.parametrize(
    "sql",
    [
        f"INSERT INTO events VALUES (coalesce(NULL, 1), '{_TEXT}', '{_TEXT}'), (2, NULL, NULL)",
        f"INSERT INTO events (note, happened) SELECT '{_TEXT}', '{_TEXT}'",
    ],
)
def test_a_time_may_have_a_blank_before_its_offset(empty: Asking, sql: str) -> None:
    empty("CREATE TABLE events (id INTEGER, happened TIMESTAMPTZ, note VARCHAR)")
    empty(sql)
    query = f"SELECT happened, note FROM events WHERE happened = '{_TEXT}' AND note = '{_TEXT}'"
    assert empty(query) == [(_TIME, _TEXT)]


def test_casts_take_such_times(empty: Asking) -> None:
    assert empty(f"SELECT '{_TEXT}'::timestamptz, timestamptz '2026-01-02 02:04:05.678 Z'") == [
        (_TIME, _TIME)
    ]
