"""The alert board holds the current state and recent history of a database's alerts.

In a cluster, the node that evaluates the rules sends its board to the other nodes, so each can display it and take over
evaluation. Per-node alerts (`PER_NODE_RULES`) stay local.

The board is thread-safe, and records every notification in a bounded history. `states.py` defines the transitions, and
`notifications.py` delivers the events.
"""

from __future__ import annotations

import threading
from collections import deque
from collections.abc import Collection

from ...catalog.alert_rules import AlertRule
from .builtin import PER_NODE_RULES
from .snapshots import Entry, Snapshot
from .states import AlertEvent, AlertEventKind, AlertState, Evaluation, next_state

HISTORY = 1000
"""The history holds this many events."""
_SHARED = 50
"""This many recent events are sent to other nodes."""


class AlertBoard:
    """An `AlertBoard` holds the state of each rule that has been evaluated."""

    def __init__(self) -> None:
        self._entries: dict[str, Entry] = {}
        self._fired_here: set[str] = set()
        """These are the keys of unresolved alerts that this node reported as fired."""
        self._history: deque[AlertEvent] = deque(maxlen=HISTORY)
        self._lock = threading.Lock()

    def note(
        self, rule: AlertRule, evaluation: Evaluation, now: float, *, is_silenced: bool
    ) -> AlertEvent | None:
        """Update an alert's state and history from an evaluation, and return the event to send, if any."""
        with self._lock:
            after, event = next_state(rule, self.state(rule.key), evaluation, now, is_silenced=is_silenced)
            self._entries[rule.key] = Entry(rule.name, rule.level, after)
            if event is not None:
                self._history.append(event)
                if event.event is AlertEventKind.FIRED and rule.key not in PER_NODE_RULES:
                    self._fired_here.add(rule.key)
                elif event.event is AlertEventKind.RESOLVED:
                    self._fired_here.discard(rule.key)
            return event

    def record(self, event: AlertEvent) -> None:
        """Add an event that is not a state transition to the history."""
        with self._lock:
            self._history.append(event)

    def keep(self, keys: Collection[str], now: float) -> list[AlertEvent]:
        """Drop the alerts that are not in `keys`, and return `resolved` events for those that had fired."""
        with self._lock:
            gone = [self._entries.pop(key) for key in [known for known in self._entries if known not in keys]]
            self._fired_here &= self._entries.keys()
            events = [entry.over(now, "its rule was dropped") for entry in gone if entry.state.is_told]
            self._history.extend(events)
            return events

    def state(self, key: str) -> AlertState | None:
        """Return an alert's state, or None before its first evaluation."""
        known = self._entries.get(key)
        return None if known is None else known.state

    def snapshot(self) -> Snapshot:
        """Return the state that other nodes need to display the alerts and take over evaluation."""
        with self._lock:
            entries = {key: entry for key, entry in self._entries.items() if key not in PER_NODE_RULES}
            events = [event for event in self._history if event.name.lower() not in PER_NODE_RULES]
            return Snapshot(entries, tuple(events[-_SHARED:]))

    def adopt(self, snapshot: Snapshot, now: float) -> list[AlertEvent]:
        """Adopt another node's snapshot, and return `resolved` events for alerts that only this node reported.

        Earlier snapshots cannot be used to find these alerts, because messages from two nodes may be reordered.
        """
        with self._lock:
            fired = {key: self._entries[key] for key in self._fired_here}
            events = [
                entry.over(now, "another node now evaluates it")
                for key, entry in fired.items()
                if not snapshot.knows_of(key, entry)
            ]
            self._fired_here.clear()
            known = set(self._history)
            self._history.extend(event for event in (*snapshot.events, *events) if event not in known)
            own = {key: entry for key, entry in self._entries.items() if key in PER_NODE_RULES}
            self._entries = {**snapshot.entries, **own}
            return events

    def history(self) -> list[AlertEvent]:
        """Return the recorded events, oldest first."""
        with self._lock:
            return sorted(self._history, key=lambda event: event.at)
