"""Slots link a plan's constants to the positions of a statement's literals, so that the plan fits other values.

A constant is found by its value, which must be unique among the literals. Whoever may analyze a shape again first puts
*markers* in place of its literals, which makes all of them unique.
"""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import replace

from ..parser.fingerprint import literal_value
from .comparison import Constant

_MARK = "7305119"
"""These digits identify a marker literal, and are followed by its slot number."""


def markers_of(shape: str, literals: Sequence[str]) -> list[str] | None:
    """Return a placeholder string or number for each literal that encodes its position, to trace it in parsing.

    Return None if the SQL already contains the digits that identify such placeholders.
    """
    if _MARK in shape:
        return None
    return [
        f"'{_MARK}{slot}'" if literal[0] == "'" else f"{_MARK}{slot}" for slot, literal in enumerate(literals)
    ]


def with_slots(constants: Sequence[Constant], literals: Sequence[str]) -> tuple[Constant, ...] | None:
    """Return constants that know their positions among a statement's literals, or None if one is ambiguous.

    Parameters, Booleans and NULL are part of the shape, and stay as they are.
    """
    slots: dict[tuple[type, object], int | None] = {}
    for slot, value in enumerate(map(literal_value, literals)):
        slots[type(value), value] = None if (type(value), value) in slots else slot
    found: list[Constant] = []
    for constant in constants:
        if constant.parameter is None and not isinstance(constant.literal, bool | None):
            if (own := slots.get((type(constant.literal), constant.literal))) is None:
                return None
            constant = replace(constant, slot=own)
        found.append(constant)
    return tuple(found)
