"""Templates of times mean what they mean to PostgreSQL, or have no format at all."""

from __future__ import annotations

import pytest

from duckraft.engine.postgres.dialect.additions.templates import strftime_format, strptime_format


@pytest.mark.parametrize(
    ("template", "expected"),
    [
        ("YYYY-MM-DD HH24:MI:SS.US", ("%Y-%m-%d %H:%M:%S.%f", "")),
        ("yyyymmddhh24miss", ("%Y%m%d%H%M%S", "")),
        ('YYYY"T"HH24"h" 100%', None),
        ('YYYY"-T-"HH24 %', ("%Y-T-%H %%", "")),
        ("Dy, DD Mon YYYY HH12:MI AM", ("%a, %d %b %Y %I:%M %p", "")),
        ("DD-MON-YYYY", ("%d-%b-%Y", "upper")),
        ("hh:mi pm", ("%I:%M %p", "lower")),
        ("Mon hh:mi pm", None),
        ("FMMonth FMDD", ("%B %-d", "")),
        ("IYYY-IW-ID", ("%G-%V-%u", "")),
        ("HH24 TZ", ("%H \x1f%Z%z\x1f", "")),
        ("Mon tz", None),
        ("Month", None),
        ("DDth", None),
        ("YYYY-MM-DDTHH24", None),
        ("SSSS", None),
        ("IDDD", None),
        ("Q", None),
        ("999.99", None),
    ],
)
def test_to_char_templates(template: str, expected: tuple[str, str] | None) -> None:
    assert strftime_format(template) == expected


@pytest.mark.parametrize(
    ("template", "expected"),
    [("FMDD month YYYY", "%d %B %Y"), ("DD/MM/YY", None), ("YYYYMMDD", "%Y%m%d"), ("HH24:MI", None)],
)
def test_to_date_templates(template: str, expected: str | None) -> None:
    assert strptime_format(template) == (expected and (expected, ""))
