"""What statements have in common that differ in values only: one fingerprint, one text, one kind.

Promises: bounded memory, whatever is sent. A text that comes again costs one look-up, one with other literals a few
microseconds. Statements that differ in how long a list of values is are one shape: `IN (…)`, `VALUES …`.
"""

from __future__ import annotations

import re

from ..cache import BoundedCache
from ..lazy import dataclass, regex
from ..parser.classify import classify
from ..parser.fingerprint import fingerprint
from ..parser.lexer import Kind, scan

LONGEST_TEXT = 2048
"""Characters; what stands behind them does not part statements from each other."""
MOST_TEXTS = 5000
"""How many texts are remembered."""

_VALUES = frozenset({Kind.STRING, Kind.NUMBER, Kind.PARAMETER, Kind.UNFINISHED})
_LIST = regex(r"(?<=in)\s*\(\?(?:\s*,\s*\?)+\s*\)", re.IGNORECASE)
_ROWS = regex(r"(\bvalues\s*\([^()]*\))(?:\s*,\s*\([^()]*\))+", re.IGNORECASE)
_AROUND_SYMBOLS = regex(r"\s*([^\w\s])\s*")


@dataclass(frozen=True, slots=True)
class Shape:
    """A shape of statements. statement: its text, with `?` for each value. kind: as `classify` has it."""

    fingerprint: str
    statement: str
    kind: str


class Shapes:
    """Finds the shape of a text. One thread at a time."""

    def __init__(self) -> None:
        self._known: BoundedCache[str, Shape] = BoundedCache(MOST_TEXTS)

    def of(self, text: str) -> Shape:
        """The shape of a statement."""
        known = self._known.get(text)
        if known is not None:
            return known
        text = text[:LONGEST_TEXT]
        found = fingerprint(text)
        key = text if found is None else found[0]
        known = self._known.get(key)
        if known is None:
            known = self._known[key] = shape_of(text)
        return known


def shape_of(text: str) -> Shape:
    """The shape of a statement, found out by reading all of it."""
    from hashlib import blake2b  # Late: OpenSSL comes with it.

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
    told_apart = _AROUND_SYMBOLS.sub(r"\1", statement.lower())
    digest = blake2b(told_apart.encode(errors="replace"), digest_size=8).hexdigest()
    return Shape(digest, statement, str(classify(text).kind))
