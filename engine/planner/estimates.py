"""Estimates of rows that learn from what was counted while plans ran.

A guess is DuckDB's. What is learned is the factor by which it was off, so that it still holds
when tables have grown: for the very text that was asked about, and for all that differ from it in literals only.
Promises: bounded. A guess that was about right stays as it is, and so does its plan. Estimates choose among plans that
are all right.
Leaves to others: counting (`executor/queries/cardinality_feedback.py`).
"""

from __future__ import annotations

import threading
from enum import Enum, auto

from ..cache import BoundedCache
from ..lazy import dataclass
from ..parser.fingerprint import fingerprint

FAR = 4
LEAST_ROWS = 2048
"""Two numbers are far apart if one is `FAR` times the other, and at least so large: fewer rows cost nothing."""
CAPACITY = 4096


class Counted(Enum):
    """Where the true number of rows shows."""

    RESULT = auto()
    """They are those of the result."""
    PROFILE = auto()
    """They are the groups of a query that gives only some of them."""


@dataclass(frozen=True, slots=True)
class Estimate:
    """A number of rows that a plan was chosen by.

    question: a text that tells which rows. what: the same for people. rows: the guess, corrected by what was learned.
    """

    question: str
    what: str
    counted: Counted
    guess: float
    rows: float

    def lessons(self) -> list[str]:
        """What was learned of it: lines for EXPLAIN."""
        own = f"about {self.rows:,.0f} {self.what}, instead of the estimated {self.guess:,.0f}"
        return [own] if _are_far(self.rows, self.guess) else []


@dataclass(frozen=True, slots=True)
class _Lesson:
    """factor: None where the guess will do. misses: how often plans were far off."""

    factor: float | None
    misses: int = 0


class Estimates:
    """What one database has learned. What was not measured for longest is forgotten first. Safe for threads."""

    def __init__(self, capacity: int = CAPACITY) -> None:
        self._lessons: BoundedCache[int, _Lesson] = BoundedCache(capacity)
        """By the hash of a text or shape: these may be long, and a mix-up spoils an estimate at worst."""
        self._lock = threading.Lock()

    def __len__(self) -> int:
        return len(self._lessons)

    def of(self, question: str, what: str, counted: Counted, guess: float) -> Estimate:
        """The estimate for a guess."""
        lesson = None
        if self._lessons:
            lesson = self._lessons.get(hash(question)) or self._lessons.get(_shape(question))
        rows = guess if lesson is None or lesson.factor is None else max(guess, 1) * lesson.factor
        return Estimate(question, what, counted, guess, rows)

    def learn(self, estimate: Estimate, rows: int) -> bool:
        """So many rows were there. Returns whether the plan that was made with the estimate should be made anew.

        Where parameters decide on the rows, every run may be far off: then ever fewer of them are a reason to plan.
        """
        if not _are_far(estimate.rows, rows):
            return False
        factor = rows / max(estimate.guess, 1) if _are_far(estimate.guess, rows) else None
        text = hash(estimate.question)
        with self._lock:
            misses = self._lessons.get(text, _Lesson(None)).misses + 1
            self._lessons[_shape(estimate.question)] = _Lesson(factor)
            self._lessons[text] = _Lesson(factor, misses)
        return misses.bit_count() == 1


def _shape(question: str) -> int:
    found = fingerprint(question)
    return hash(("shape", question if found is None else found[0]))


def _are_far(one: float, other: float) -> bool:
    return max(one, other) >= max(LEAST_ROWS, FAR * min(one, other))
