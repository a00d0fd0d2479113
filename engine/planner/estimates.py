"""The planner corrects DuckDB's cardinality estimates with feedback from execution.

It stores the error as a factor, which stays valid as tables grow, both for the exact SQL and for its shape. Memory is
bounded. A roughly correct estimate, and its plan, stay unchanged. Estimates affect only performance, never results.

`executor/queries/cardinality_feedback.py` counts the actual rows.
"""

from __future__ import annotations

import threading
from enum import Enum, auto

from ..cache import BoundedCache
from ..lazy import dataclass
from ..parser.fingerprint import fingerprint

MISESTIMATE_RATIO = 4
MIN_ROWS = 2048
"""Two counts differ significantly if one is at least `MISESTIMATE_RATIO` times the other and this large. Fewer rows are
cheap."""
CAPACITY = 4096


class CardinalitySource(Enum):
    """This says where the actual row count can be observed."""

    RESULT = auto()
    """The count is the result's row count."""
    PROFILE = auto()
    """The count is in the profile, because the query returns only some of its groups."""


@dataclass(frozen=True, slots=True)
class Estimate:
    """An `Estimate` is a row count on which the choice of a plan was based.

    `question` is the text that identifies the rows, and `what` describes them for users. `guess` is DuckDB's estimate,
    and `rows` the value corrected by feedback.
    """

    question: str
    what: str
    counted: CardinalitySource
    guess: float
    rows: float

    def feedback_lines(self) -> list[str]:
        """Return an EXPLAIN line if earlier runs have significantly corrected DuckDB's row estimate, else []."""
        own = f"about {self.rows:,.0f} {self.what}, instead of the estimated {self.guess:,.0f}"
        return [own] if _differ_significantly(self.rows, self.guess) else []


@dataclass(frozen=True, slots=True)
class _Correction:
    """This is stored feedback. `factor` is None if DuckDB's estimate suffices, and `misses` counts misestimates."""

    factor: float | None
    misses: int = 0


class Estimates:
    """`Estimates` stores a database's feedback, evicting the least recently measured first. It is thread-safe."""

    def __init__(self, capacity: int = CAPACITY) -> None:
        self._corrections: BoundedCache[int, _Correction] = BoundedCache(capacity)
        """Keys are hashes, because texts and shapes may be long and a collision only spoils an estimate."""
        self._lock = threading.Lock()

    def __len__(self) -> int:
        return len(self._corrections)

    def of(self, key: str, description: str, counted: CardinalitySource, uncorrected_rows: float) -> Estimate:
        """Return DuckDB's row estimate for a query, corrected by feedback from runs of it or of similar queries."""
        correction = None
        if self._corrections:
            correction = self._corrections.get(hash(key)) or self._corrections.get(_shape(key))
        rows = (
            uncorrected_rows
            if correction is None or correction.factor is None
            else max(uncorrected_rows, 1) * correction.factor
        )
        return Estimate(key, description, counted, uncorrected_rows, rows)

    def learn(self, estimate: Estimate, rows: int) -> bool:
        """Store a correction if the actual row count is far from the estimate, and return whether to replan the query.

        If the count depends on parameters, every run may be misestimated, so replanning backs off exponentially.
        """
        if not _differ_significantly(estimate.rows, rows):
            return False
        factor = rows / max(estimate.guess, 1) if _differ_significantly(estimate.guess, rows) else None
        text = hash(estimate.question)
        with self._lock:
            misses = self._corrections.get(text, _Correction(None)).misses + 1
            self._corrections[_shape(estimate.question)] = _Correction(factor)
            self._corrections[text] = _Correction(factor, misses)
        return misses.bit_count() == 1


def _shape(key: str) -> int:
    """Return a hash of a query without its literals, under which queries of one shape share feedback."""
    found = fingerprint(key)
    return hash(("shape", key if found is None else found[0]))


def _differ_significantly(one: float, other: float) -> bool:
    """Return whether the larger of two row counts is at least `MISESTIMATE_RATIO` times the smaller, and at least
    `MIN_ROWS`."""
    return max(one, other) >= max(MIN_ROWS, MISESTIMATE_RATIO * min(one, other))
