"""Functions that depend only on an SQL text are memoized.

Splitting, classifying and checking an analytical query takes a millisecond, a tenth of DuckDB's time for a short one.
The caches are thread-safe and bounded, and store neither very long texts nor exceptions.
"""

from __future__ import annotations

from collections.abc import Callable
from functools import lru_cache, wraps

MAX_CACHED_LENGTH = 65_536
"""Longer statements rarely repeat and are never cached."""

_TEXTS = 128
_LONG_TEXTS = 8
_SHORT, _LONG = 128, 8192
"""Short texts have a separate cache, because each new literal would otherwise evict a longer text."""


def cached_by_text[T](read: Callable[[str], T]) -> Callable[[str], T]:
    """Memoize a pure function of a text. Callers must not mutate its results."""
    short, medium, long = (lru_cache(count)(read) for count in (_TEXTS, _TEXTS, _LONG_TEXTS))

    @wraps(read)
    def reading(text: str) -> T:
        if (length := len(text)) < _SHORT:
            return short(text)
        return (medium if length <= _LONG else long if length <= MAX_CACHED_LENGTH else read)(text)

    return reading
