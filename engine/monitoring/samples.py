"""The last minute's statements and parameters are sampled, to estimate the load on shards and keys.

All statements in a five-second slot are equally likely to be sampled. A skipped statement costs an addition and two
comparisons, and memory is bounded. There are no locks, so a race may leave a statement uncounted.

`admin/measurements/accesses.py` finds the tables and keys in the samples.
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
from .shapes import MAX_TEXT_LENGTH

WINDOW_S = 60.0
_SLOT_S = 5.0
_SAMPLES_PER_SLOT = 40
_MAX_PARAMETERS, _MAX_VALUE_LENGTH = 64, 256
_SMALL = (int, float, Decimal, date, time, timedelta, UUID, type(None))
_LEFT_OUT = object()
"""This placeholder replaces a value that is too large to store. It equals no key."""

_random = random.Random()  # The embedding program may have seeded the global generator.


@dataclass(frozen=True, slots=True)
class Sample:
    """This sampled statement represents `rate` statements per second, and finished `age_s` ago."""

    statement: str
    parameters: Parameters
    rate: float
    age_s: float


@dataclass(slots=True)
class _Slot:
    """A `_Slot` is the reservoir for five seconds.

    `next` is the count at which to sample again. `kept` has each sample's text, parameters and finish time.
    """

    begins_at: float
    ends_at: float
    count: int = 0
    next: int = 0
    kept: list[tuple[str, Parameters, float]] = field(default_factory=list)


class Samples:
    """`Samples` samples one database's statements. It is thread-safe, and times are Unix seconds."""

    def __init__(self) -> None:
        self._slot = _Slot(0.0, 0.0)
        self._slots: deque[_Slot] = deque(maxlen=round(WINDOW_S / _SLOT_S) + 1)

    def add(self, statement: str, parameters: Parameters, at: float) -> None:
        """Count a finished statement, and possibly sample it."""
        slot = self._slot
        if at >= slot.ends_at:
            slot = self._begin(at)
        slot.count += 1
        if slot.count >= slot.next:
            if at < slot.begins_at - _SLOT_S:  # The clock was set back.
                self._slots.clear()
                slot = self._begin(at)
                slot.count = 1
            _add_to_reservoir(slot, (statement[:MAX_TEXT_LENGTH], _copy_small_parameters(parameters), at))

    def taken(self, now: float) -> list[Sample]:
        """Return the last minute's samples. Their rates sum to the total statement rate since the first one."""
        slots = [slot for slot in self._slots.copy() if now - WINDOW_S <= slot.begins_at <= now]
        span_s = max(_SLOT_S, now - slots[0].begins_at) if slots else WINDOW_S
        return [
            Sample(statement, parameters, slot.count / len(reservoir) / span_s, now - at)
            for slot in slots
            for reservoir in [slot.kept.copy()]
            for statement, parameters, at in reservoir
        ]

    def _begin(self, at: float) -> _Slot:
        """Start a new five-second sampling slot at time `at`, make it the current one, and return it."""
        slot = self._slot = _Slot(at, at + _SLOT_S)
        self._slots.append(slot)
        return slot


def _add_to_reservoir(slot: _Slot, sample: tuple[str, Parameters, float]) -> None:
    """Store a statement in a reservoir sample, and draw how many to skip: the n-th is sampled with probability 40/n."""
    if len(slot.kept) < _SAMPLES_PER_SLOT:
        slot.kept.append(sample)
    else:
        slot.kept[_random.randrange(_SAMPLES_PER_SLOT)] = sample
    if slot.count >= _SAMPLES_PER_SLOT:
        beyond = slot.count - _SAMPLES_PER_SLOT / 2 + 0.5
        slot.next = slot.count + math.ceil(beyond * math.expm1(_random.expovariate(_SAMPLES_PER_SLOT)))


def _copy_small_parameters(parameters: Parameters) -> Parameters:
    """Copy the parameters, which the caller may reuse, and omit large values."""
    if isinstance(parameters, Mapping):
        return {
            name: _value_or_placeholder(value) for name, value in islice(parameters.items(), _MAX_PARAMETERS)
        }
    if isinstance(parameters, (list, tuple)):
        return tuple(map(_value_or_placeholder, parameters[:_MAX_PARAMETERS]))
    return None


def _value_or_placeholder(value: object) -> object:
    """Return a parameter value if it is small enough to keep in a sample, and otherwise a placeholder."""
    is_short = isinstance(value, (str, bytes)) and len(value) <= _MAX_VALUE_LENGTH
    return value if is_short or isinstance(value, _SMALL) else _LEFT_OUT
