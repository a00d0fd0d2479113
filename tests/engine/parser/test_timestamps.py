"""Human-readable timestamps and durations are parsed."""

from __future__ import annotations

from datetime import UTC, datetime

import pytest

from duckraft.engine.errors import DataError
from duckraft.engine.parser.timestamps import datetime_of, parse_interval_us, parse_timestamp_us

NOW_US = 1_800_000_000_000_000
NOON = datetime(2026, 1, 31, 12, tzinfo=UTC)


@pytest.mark.parametrize(
    ("text", "before_us"),
    [("now", 0), ("10 minutes ago", 600_000_000), (" 1H 30min AGO", 5_400_000_000), ("0.25s ago", 250_000)],
)
def test_a_timestamp_may_be_relative_to_now(text: str, before_us: int) -> None:
    assert parse_timestamp_us(text, now_us=NOW_US) == NOW_US - before_us


@pytest.mark.parametrize(
    "text",
    [
        "2026-01-31 13:00",
        "2026-01-31T12:00:00Z",
        "2026-01-31 12:00:00 UTC",
        "2026-01-31 14:00:00+02",
        "2026-01-31 07:00:00 America/New_York",
    ],
)
def test_an_explicit_time_zone_overrides_the_default(text: str) -> None:
    assert datetime_of(parse_timestamp_us(text, "Europe/Berlin")) == NOON


def test_microseconds_are_kept() -> None:
    moment = NOON.replace(microsecond=999_999)
    assert datetime_of(parse_timestamp_us(str(moment))) == moment


@pytest.mark.parametrize(
    "text",
    [
        *("", "ago", "10 minutes", "-1 s ago", "3 months ago", "yesterday", "2026-02-30", "12:00"),
        *("2026-01-31 12:00 Mars/Olympus", "2026-01-31 12:00 Europe", "2026-01-31 12:00+01 UTC"),
        *("2026-10-25 02:30", "2026-03-29 02:30"),
    ],
)
def test_an_invalid_or_ambiguous_timestamp_is_rejected(text: str) -> None:
    with pytest.raises(DataError) as caught:
        parse_timestamp_us(text, "Europe/Berlin")
    assert caught.value.sqlstate == "22007"


def test_a_duration_needs_a_unit() -> None:
    assert [parse_interval_us(text) for text in ("90d", "2 weeks", "7", "")] == [
        7776 * 10**9,
        12096 * 10**8,
        None,
        None,
    ]
