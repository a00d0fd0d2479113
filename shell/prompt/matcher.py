"""Completion candidates are filtered and ranked by case-insensitive fuzzy matching.

A name matches if it contains the typed letters in order. Prefixes rank first, then prefixes of words within the name,
then other substrings, and then scattered letters.
"""

from __future__ import annotations

import heapq
import re
from collections.abc import Sequence
from dataclasses import field

from duckraft.engine.lazy import dataclass

MAX_CANDIDATES = 100
"""At most this many candidates are offered, which is plenty to read and quick to draw."""

COLUMN, ALIAS, CLAUSE, CALL = range(4)
"""These weights order equally good matches in an expression, the most likely kind first."""

_FUZZY_RANK = 3
_MIN_FUZZY_CHARS = 2
"""Fuzzy matching needs this many letters, since nearly every name contains any single letter."""


@dataclass(frozen=True, slots=True)
class Candidate:
    """A `Candidate` is a possible completion. `meaning` is its menu annotation; a lower `weight` ranks higher."""

    text: str
    meaning: str = ""
    weight: int = 0
    name: str = field(init=False, compare=False)
    """This is the lower-case text, which is used for matching."""

    def __post_init__(self) -> None:
        object.__setattr__(self, "name", self.text.lower())


def best_matches(typed: str, candidates: Sequence[Candidate]) -> list[Candidate]:
    """Return the top completion candidates that fuzzily match the typed text, best first, without duplicates."""
    typed = typed.lower()
    matches = [candidate for candidate in candidates if typed in candidate.name]
    if len(matches) < MAX_CANDIDATES and len(typed) >= _MIN_FUZZY_CHARS:
        matches += _fuzzy_matches(typed, candidates)
    found = heapq.nsmallest(
        MAX_CANDIDATES,
        (
            (_distance(typed, candidate.name), candidate.weight, len(candidate.name) if typed else 0, number)
            for number, candidate in enumerate(matches)
        ),
    )
    chosen: dict[str, Candidate] = {}
    for *_, number in found:
        chosen.setdefault(matches[number].name, matches[number])
    return list(chosen.values())


def _fuzzy_matches(typed: str, candidates: Sequence[Candidate]) -> list[Candidate]:
    """Return the candidates that begin with the first typed letter and have the rest in order, close together.

    Candidates that contain the typed text as a substring are excluded.
    """
    letters = [re.escape(letter) for letter in typed]
    # The pattern searches for each letter only once, so it cannot backtrack badly.
    has_letters = re.compile(letters[0] + "".join(f"[^{letter}]*{letter}" for letter in letters[1:])).match
    found = [
        candidate for candidate in candidates if has_letters(candidate.name) and typed not in candidate.name
    ]
    farthest = _FUZZY_RANK + 2 * len(typed) + 2
    return [candidate for candidate in found if _distance(typed, candidate.name) <= farthest]


def _distance(typed: str, name: str) -> int:
    """Return the rank of a matching name, where lower is better. Both arguments are in lower case."""
    at = name.find(typed)
    if at >= 0:
        return 0 if at == 0 else 1 if name[at - 1] in "_. " else 2
    end = 0
    for letter in typed:
        end = name.find(letter, end) + 1
    return _FUZZY_RANK + end - len(typed)
