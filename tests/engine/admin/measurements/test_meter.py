"""Nodes exchange readings of their load."""

from __future__ import annotations

from datetime import date
from decimal import Decimal
from uuid import uuid4

from duckraft.engine.admin.measurements.accesses import TableAccess
from duckraft.engine.admin.measurements.meter import Reading, decode, encode


def test_a_reading_round_trips() -> None:
    key = [date(2026, 1, 2), Decimal("1.50"), uuid4(), b"\0", None]
    uses = [
        TableAccess("main", "t", True, 0.5, 3.0, key),
        TableAccess("main", "t", False, 1.0, 2.0, parts=[0, 2]),
    ]
    reading = Reading(uses, 1 << 40, None, {"free n1": -2.5})
    assert decode(encode(reading)) == reading


def test_an_invalid_reading_is_ignored() -> None:
    told = encode(Reading([TableAccess("main", "t", True, 0.5, 3.0)], 1, 2, {}))
    assert [decode(told[:length]) for length in range(len(told))] == [None] * len(told)
