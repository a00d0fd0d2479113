"""The matcher ranks the names that match the input."""

from __future__ import annotations

import pytest

from duckraft.shell.prompt.matcher import MAX_CANDIDATES, Candidate, best_matches

NAMES = ("station", "measured_at", "value", "quality", "Measure", "at_sea", "format")


@pytest.mark.parametrize(
    ("typed", "found"),
    [
        ("mea", ["Measure", "measured_at"]),
        ("at", ["at_sea", "measured_at", "format", "station"]),
        ("MSR", ["Measure", "measured_at"]),
        ("vl", ["value"]),
        ("xyz", []),
        ("", list(NAMES)),
    ],
)
def test_matches_rank_by_prefix_then_word_then_substring_then_subsequence(
    typed: str, found: list[str]
) -> None:
    assert [offer.text for offer in best_matches(typed, [Candidate(name) for name in NAMES])] == found


def test_ties_rank_by_likelihood_without_duplicates() -> None:
    offers = [
        Candidate("count(", "a function", 3),
        Candidate("country", "a column", 0),
        Candidate("COUNTRY", "a word", 2),
    ]
    assert [offer.meaning for offer in best_matches("coun", offers)] == ["a column", "a function"]


def test_no_more_are_offered_than_can_be_drawn_at_once() -> None:
    assert len(best_matches("t", [Candidate(f"t{number}") for number in range(10_000)])) == MAX_CANDIDATES


def test_repeated_letters_do_not_slow_matching() -> None:
    assert best_matches("a" * 40 + "b", [Candidate("a" * 400)]) == []
