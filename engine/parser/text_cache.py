"""What follows from a text alone is found out once, however often the text comes.

To cut, classify and check an analytical query takes a millisecond, a tenth of what DuckDB needs for a short one.
Promises: only so many texts are kept, and no long ones. What raises is not remembered. Safe for threads.
"""

from __future__ import annotations

from collections.abc import Callable
from functools import lru_cache, wraps
from typing import TypeVar

_T = TypeVar("_T")

LONGEST_TEXT = 65_536
"""Longer statements are seldom sent twice, and no cache keeps them."""

_TEXTS = 128
_LONG_TEXTS = 8
_SHORT, _LONG = 128, 8192
"""Short texts are kept apart, since each new literal in one would push out another."""


def by_text(read: Callable[[str], _T]) -> Callable[[str], _T]:
    """The same function, which remembers. It looks at nothing but its text, and nobody changes what it gives."""
    short, medium, long = (lru_cache(count)(read) for count in (_TEXTS, _TEXTS, _LONG_TEXTS))

    @wraps(read)
    def reading(text: str) -> _T:
        if (length := len(text)) < _SHORT:
            return short(text)
        return (medium if length <= _LONG else long if length <= LONGEST_TEXT else read)(text)

    return reading
