"""Duration settings are parsed and formatted as in PostgreSQL: `500`, `'5s'`, `'1.5 min'`."""

from __future__ import annotations

from ..errors import ProgrammingError
from ..lazy import regex

_DURATION = regex(r"\s*(\d+(?:\.\d*)?|\.\d+)\s*(us|ms|s|min|h|d)?\s*")
_UNIT_MS = {"us": 0.001, "ms": 1, "s": 1000, "min": 60_000, "h": 3_600_000, "d": 86_400_000}
_MAX_DURATION_MS = 2**31 - 1


def milliseconds(value: str, name: str) -> int:
    """Convert a duration to milliseconds. The unit is us, ms (the default), s, min, h or d.

    `name` identifies the setting in the error message. Raises ProgrammingError.
    """
    found = _DURATION.fullmatch(value)
    if found is not None:
        amount = round(float(found.group(1)) * _UNIT_MS[found.group(2) or "ms"])
        if amount <= _MAX_DURATION_MS:
            return amount
    raise ProgrammingError(
        f'invalid value for "{name}": "{value}"',
        sqlstate="22023",
        hint="Specify a number of milliseconds up to 2147483647, or use one of the units us, ms, s, min, h, d.",
    )


def format_duration(amount_ms: int) -> str:
    """Format a duration in the largest unit that divides it, such as `1min`. Zero is `0`."""
    if not amount_ms:
        return "0"
    unit = next((name for name in ("d", "h", "min", "s") if amount_ms % _UNIT_MS[name] == 0), "ms")
    return f"{amount_ms // int(_UNIT_MS[unit])}{unit}"
