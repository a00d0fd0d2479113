"""Which names fit what was typed, and which of them best.

Promises: a name fits if it has the letters in their order. Beginnings come first, then beginnings of words within the
name, then other places, then scattered letters; upper and lower case are the same.
"""

from __future__ import annotations

import heapq
import re
from collections.abc import Sequence
from dataclasses import field

from duckraft.engine.lazy import dataclass

MOST = 100
"""So many are offered: more than anybody reads, few enough to draw at once."""

COLUMN, ALIAS, CLAUSE, CALL = range(4)
"""The weights of offers in an expression: what is likelier among names that fit equally well."""

_SCATTERED = 3
_FEWEST_SCATTERED = 2
"""A single letter is somewhere in nearly every name."""


@dataclass(frozen=True, slots=True)
class Offer:
    """Something to complete to. meaning: what the menu says about it. weight: less is likelier."""

    text: str
    meaning: str = ""
    weight: int = 0
    name: str = field(init=False, compare=False)
    """The text in lower case, by which it is found."""

    def __post_init__(self) -> None:
        object.__setattr__(self, "name", self.text.lower())


def best(typed: str, offers: Sequence[Offer]) -> list[Offer]:
    """The offers that fit, the likeliest first; of several with one text, the first."""
    typed = typed.lower()
    fitting = [offer for offer in offers if typed in offer.name]
    if len(fitting) < MOST and len(typed) >= _FEWEST_SCATTERED:
        fitting += _with_letters(typed, offers)
    found = heapq.nsmallest(
        MOST,
        (
            (_distance(typed, offer.name), offer.weight, len(offer.name) if typed else 0, number)
            for number, offer in enumerate(fitting)
        ),
    )
    chosen: dict[str, Offer] = {}
    for *_, number in found:
        chosen.setdefault(fitting[number].name, fitting[number])
    return list(chosen.values())


def _with_letters(typed: str, offers: Sequence[Offer]) -> list[Offer]:
    """The offers that have these letters in their order, but not side by side, and few between them."""
    letters = [re.escape(letter) for letter in typed]
    # Each letter is looked for once: no text makes it go back and forth.
    has_letters = re.compile(letters[0] + "".join(f"[^{letter}]*{letter}" for letter in letters[1:])).match
    found = [offer for offer in offers if has_letters(offer.name) and typed not in offer.name]
    farthest = _SCATTERED + 2 * len(typed) + 2
    return [offer for offer in found if _distance(typed, offer.name) <= farthest]


def _distance(typed: str, name: str) -> int:
    """How far a name that fits is from what was typed. Both in lower case."""
    at = name.find(typed)
    if at >= 0:
        return 0 if at == 0 else 1 if name[at - 1] in "_. " else 2
    end = 0
    for letter in typed:
        end = name.find(letter, end) + 1
    return _SCATTERED + end - len(typed)
