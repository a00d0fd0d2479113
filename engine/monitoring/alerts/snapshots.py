"""A snapshot is the serialized alert state that one cluster node sends to the others.

`decode(encode(snapshot)) == snapshot` holds. A malformed or incompatible message raises ValueError, KeyError or
TypeError. `proxy/node/alerts.py` sends the snapshots.
"""

from __future__ import annotations

import json
from collections.abc import Mapping
from dataclasses import asdict

import msgspec

from ...catalog.alert_rules import Level
from ...lazy import dataclass
from .states import AlertEvent, AlertEventKind, AlertState


@dataclass(frozen=True, slots=True)
class Entry:
    """An `Entry` is an alert on the board, with its rule's name and level."""

    name: str
    level: Level
    state: AlertState

    def over(self, now: float, why: str) -> AlertEvent:
        """Return the `resolved` event for a fired alert that ends for the reason `why`."""
        began_at = self.state.true_since or self.state.since
        message = f"{why}: {self.state.message}"
        return AlertEvent(now, self.name, self.level, AlertEventKind.RESOLVED, None, message, began_at)


@dataclass(frozen=True, slots=True)
class Snapshot:
    """A `Snapshot` holds the alerts by key and the most recent events."""

    entries: Mapping[str, Entry]
    events: tuple[AlertEvent, ...]

    def knows_of(self, key: str, fired: Entry) -> bool:
        """Return whether the sender knows of a fired alert: it also fires there, or was resolved since."""
        known = self.entries.get(key)
        return (known is not None and known.state.is_told) or any(
            event.event is AlertEventKind.RESOLVED
            and event.name == fired.name
            and event.at >= fired.state.since
            for event in self.events
        )


def encode(snapshot: Snapshot) -> bytes:
    """Serialize a snapshot as JSON."""
    return json.dumps(asdict(snapshot)).encode()


def decode(message: bytes) -> Snapshot:
    """Deserialize a snapshot. Raises ValueError, KeyError or TypeError."""
    return msgspec.convert(json.loads(message), Snapshot)
