"""Statements that differ only in values are normalized to one shape: a fingerprint, text and kind.

Memory is bounded. A repeated text costs one lookup, and one with new literals a few microseconds. The length of a value
list, as in `IN (…)` or `VALUES …`, does not affect the shape.
"""

from __future__ import annotations

import re

from ..cache import BoundedCache
from ..lazy import dataclass, regex
from ..parser.classify import classify
from ..parser.fingerprint import fingerprint
from ..parser.lexer import Kind, scan
from ..parser.value_lists import find_value_list

MAX_TEXT_LENGTH = 2048
"""Only this many leading characters determine a statement's shape."""
MAX_CACHED_TEXTS = 5000
"""The cache holds this many texts."""

_VALUES = frozenset({Kind.STRING, Kind.NUMBER, Kind.PARAMETER, Kind.UNFINISHED})
_LIST = regex(r"(?<=in)\s*\(\?(?:\s*,\s*\?)+\s*\)", re.IGNORECASE)
_ROWS = regex(r"(\bvalues\s*\([^()]*\))(?:\s*,\s*\([^()]*\))+", re.IGNORECASE)
_AROUND_SYMBOLS = regex(r"\s*([^\w\s])\s*")


@dataclass(frozen=True, slots=True)
class Shape:
    """A `Shape` is a normalized statement with `?` for each value. `kind` comes from `classify`."""

    fingerprint: str
    statement: str
    kind: str


class Shapes:
    """`Shapes` caches the shapes of statement texts. It is not thread-safe."""

    def __init__(self) -> None:
        self._cache: BoundedCache[str, Shape] = BoundedCache(MAX_CACHED_TEXTS)

    def of(self, text: str) -> Shape:
        """Return a statement's normalized text with `?` for values, its fingerprint and its kind, using a cache."""
        known = self._cache.get(text)
        if known is not None:
            return known
        found = fingerprint(text := abbreviated(text))
        key = text if found is None else found[0]
        known = self._cache.get(key)
        if known is None:
            known = self._cache[key] = shape_of(text)
        return known


def abbreviated(text: str) -> str:
    """Return at most `MAX_TEXT_LENGTH` characters of a statement. Two rows have the shape of a long list."""
    if (listed := find_value_list(text)) is not None:
        text = text[: listed.sample_end] + text[listed.end :]
    return text[:MAX_TEXT_LENGTH]


def shape_of(text: str) -> Shape:
    """Normalize a statement to a text with `?` for each value, and return that with its fingerprint and kind."""
    from hashlib import blake2b  # Imported lazily: it loads OpenSSL.

    pieces: list[str] = []
    end = 0
    for lexeme in scan(text):
        if lexeme.kind is Kind.COMMENT:
            continue
        if pieces and lexeme.start > end:
            pieces.append(" ")
        pieces.append("?" if lexeme.kind in _VALUES else lexeme.text)
        end = lexeme.end
    statement = _ROWS.sub(r"\1, …", _LIST.sub(" (?, …)", "".join(pieces))).rstrip("; ")
    normalized = _AROUND_SYMBOLS.sub(r"\1", statement.lower())
    digest = blake2b(normalized.encode(errors="replace"), digest_size=8).hexdigest()
    return Shape(digest, statement, str(classify(text).kind))
