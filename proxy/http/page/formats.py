"""Times and numbers are formatted for display."""

from __future__ import annotations

from datetime import datetime

from ..html import Html, element

_UNITS = (("d", 86400), ("h", 3600), ("min", 60), ("s", 1))


def duration(seconds: float) -> str:
    """Format a duration in its two largest units, such as `3 min 20 s`."""
    if seconds < 1:
        return f"{max(0.0, seconds) * 1000:.0f} ms"
    left = int(seconds)
    parts: list[str] = []
    for unit, length in _UNITS:
        count, left = divmod(left, length)
        if count or parts:
            parts.append(f"{count} {unit}")
    return " ".join(part for part in parts[:2] if not part.startswith("0 "))


def since(when: datetime, now: float) -> float:
    """Return the seconds since `when`, but at least 0, because another node's clock may be ahead."""
    return max(0.0, now - when.timestamp())


def time_element(when: datetime) -> Html:
    """Render a time. The browser converts it to its own time zone, and adds the date unless that is today."""
    return element("time", when.strftime("%H:%M:%S"), datetime=when.isoformat())


def duration_since(when: datetime, now: float) -> tuple[str, Html]:
    """Render how long a condition has lasted, such as `for 3 min, since 12:40:11`."""
    return f"for {duration(since(when, now))}, since ", time_element(when)


def compact_number(value: float) -> str:
    """Format a number compactly, such as `12,346`, `12.3` or `0.012`."""
    if value == 0:
        return "0"
    if value >= 100:
        return f"{value:,.0f}"
    return f"{value:.3g}" if value >= 1 else f"{value:.2g}"


def count(number: int, what: str) -> str:
    """Format a count with its noun, such as `1 row` or `2 rows`."""
    return f"{number:,} {what}" if number == 1 else f"{number:,} {what}s"
