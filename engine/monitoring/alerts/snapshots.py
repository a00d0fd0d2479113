"""The alerts of a database as one node of a cluster tells them to the others.

Promises: `decode(encode(snapshot)) == snapshot`. What is no snapshot, or one of another version that cannot be read,
raises ValueError, KeyError or TypeError.
Leaves to others: when it is sent, and to whom (`proxy/node/alerts.py`).
"""

from __future__ import annotations

import json
from collections.abc import Mapping
from dataclasses import asdict

import msgspec

from ...catalog.alert_rules import Level
from ...lazy import dataclass
from .states import AlertEvent, AlertState, Happening


@dataclass(frozen=True, slots=True)
class Entry:
    """An alert on the board. name, level: of its rule."""

    name: str
    level: Level
    state: AlertState

    def over(self, now: float, why: str) -> AlertEvent:
        """What is told when it has fired, and is no more."""
        began_at = self.state.true_since or self.state.since
        message = f"{why}: {self.state.message}"
        return AlertEvent(now, self.name, self.level, Happening.RESOLVED, None, message, began_at)


@dataclass(frozen=True, slots=True)
class Snapshot:
    """What one node sends to others: the alerts by key, and what was told last."""

    entries: Mapping[str, Entry]
    events: tuple[AlertEvent, ...]

    def knows_of(self, key: str, told: Entry) -> bool:
        """Whether its sender knows of an alert that was told: it fires there, too, or was resolved since."""
        known = self.entries.get(key)
        return (known is not None and known.state.is_told) or any(
            event.event is Happening.RESOLVED and event.name == told.name and event.at >= told.state.since
            for event in self.events
        )


def encode(snapshot: Snapshot) -> bytes:
    """A snapshot as a message."""
    return json.dumps(asdict(snapshot)).encode()


def decode(message: bytes) -> Snapshot:
    """The snapshot in a message. Raises ValueError, KeyError or TypeError."""
    return msgspec.convert(json.loads(message), Snapshot)
