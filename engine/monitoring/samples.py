"""A sample of the statements of the last minute, with their parameters: what the load on shards and keys is told from.

Promises: every statement of the same five seconds is as likely to be in it. One that is not taken costs an addition
and two comparisons; memory is bounded whatever is run. Nobody waits here: where threads meet, one may go uncounted.
Leaves to others: which tables and keys a statement names (`admin/measurements/uses.py`).
"""

from __future__ import annotations

import math
import random
from collections import deque
from collections.abc import Mapping
from dataclasses import field
from datetime import date, time, timedelta
from decimal import Decimal
from itertools import islice
from uuid import UUID

from ..lazy import dataclass
from ..types import Parameters
from .shapes import LONGEST_TEXT

WINDOW_S = 60.0
_SLOT_S = 5.0
_OF_A_SLOT = 40
_PARAMETERS_MOST, _VALUE_LONGEST = 64, 256
_SMALL = (int, float, Decimal, date, time, timedelta, UUID, type(None))
_LEFT_OUT = object()
"""In the place of a value that is too large to be kept. It equals no key."""

_chance = random.Random()  # Not the module's own, which the embedding program may have seeded.


@dataclass(frozen=True, slots=True)
class Sample:
    """A statement. rate: for how many statements a second it stands. age_s: how long ago it has ended."""

    statement: str
    parameters: Parameters
    rate: float
    age_s: float


@dataclass(slots=True)
class _Slot:
    """Five seconds. next: the count at which one is taken again. kept: text, parameters, and when it has ended."""

    begins_at: float
    ends_at: float
    count: int = 0
    next: int = 0
    kept: list[tuple[str, Parameters, float]] = field(default_factory=list)


class Samples:
    """Of one database. Safe for threads. Moments are in seconds since 1970."""

    def __init__(self) -> None:
        self._slot = _Slot(0.0, 0.0)
        self._slots: deque[_Slot] = deque(maxlen=round(WINDOW_S / _SLOT_S) + 1)

    def add(self, statement: str, parameters: Parameters, at: float) -> None:
        """A statement has ended."""
        slot = self._slot
        if at >= slot.ends_at:
            slot = self._begin(at)
        slot.count += 1
        if slot.count >= slot.next:
            if at < slot.begins_at - _SLOT_S:  # The clock was set back.
                self._slots.clear()
                slot = self._begin(at)
                slot.count = 1
            _take(slot, (statement[:LONGEST_TEXT], _small(parameters), at))

    def taken(self, now: float) -> list[Sample]:
        """Those of the last minute. Their rates add up to that of all statements, since the first of them."""
        slots = [slot for slot in self._slots.copy() if now - WINDOW_S <= slot.begins_at <= now]
        span_s = max(_SLOT_S, now - slots[0].begins_at) if slots else WINDOW_S
        return [
            Sample(statement, parameters, slot.count / len(kept) / span_s, now - at)
            for slot in slots
            for kept in [slot.kept.copy()]
            for statement, parameters, at in kept
        ]

    def _begin(self, at: float) -> _Slot:
        slot = self._slot = _Slot(at, at + _SLOT_S)
        self._slots.append(slot)
        return slot


def _take(slot: _Slot, one: tuple[str, Parameters, float]) -> None:
    """Keep a statement, and draw how many are passed over: the n-th of a full slot is due once in n / 40 times."""
    if len(slot.kept) < _OF_A_SLOT:
        slot.kept.append(one)
    else:
        slot.kept[_chance.randrange(_OF_A_SLOT)] = one
    if slot.count >= _OF_A_SLOT:
        beyond = slot.count - _OF_A_SLOT / 2 + 0.5
        slot.next = slot.count + math.ceil(beyond * math.expm1(_chance.expovariate(_OF_A_SLOT)))


def _small(parameters: Parameters) -> Parameters:
    """A copy, since the caller may use its list again, without what is large."""
    if isinstance(parameters, Mapping):
        return {name: _value(value) for name, value in islice(parameters.items(), _PARAMETERS_MOST)}
    if isinstance(parameters, (list, tuple)):
        return tuple(map(_value, parameters[:_PARAMETERS_MOST]))
    return None


def _value(value: object) -> object:
    is_short = isinstance(value, (str, bytes)) and len(value) <= _VALUE_LONGEST
    return value if is_short or isinstance(value, _SMALL) else _LEFT_OUT
