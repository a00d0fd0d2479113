"""The alerts of a database as they are, and what has happened to them lately.

In a cluster the node that looks at the rules sends what is on its board to the others. So each can show it, and whoever
looks next goes on where the last one was. What each node looks at for itself (`OF_EACH_NODE`) stays there.

Promises: whatever is told stands in the history, which is bounded. Safe for threads.
Leaves to others: how an alert comes into a state (`states.py`), telling people (`notifications.py`).
"""

from __future__ import annotations

import threading
from collections import deque
from collections.abc import Collection

from ...catalog.alert_rules import AlertRule
from .builtin import OF_EACH_NODE
from .snapshots import Entry, Snapshot
from .states import AlertEvent, AlertState, Happening, Look, next_state

HISTORY = 1000
"""How many events are kept."""
_SHARED = 50
"""How many of them other nodes are sent."""


class AlertBoard:
    """Nothing is on it until a rule was looked at."""

    def __init__(self) -> None:
        self._known: dict[str, Entry] = {}
        self._told_here: set[str] = set()
        """The keys of alerts of which this node told that they fired, and that are not over."""
        self._history: deque[AlertEvent] = deque(maxlen=HISTORY)
        self._lock = threading.Lock()

    def note(self, rule: AlertRule, look: Look, now: float, *, is_silenced: bool) -> AlertEvent | None:
        """A rule was looked at. Returns what is to be told."""
        with self._lock:
            after, event = next_state(rule, self.state(rule.key), look, now, is_silenced=is_silenced)
            self._known[rule.key] = Entry(rule.name, rule.level, after)
            if event is not None:
                self._history.append(event)
                if event.event is Happening.FIRED and rule.key not in OF_EACH_NODE:
                    self._told_here.add(rule.key)
                elif event.event is Happening.RESOLVED:
                    self._told_here.discard(rule.key)
            return event

    def record(self, event: AlertEvent) -> None:
        """Something else was told."""
        with self._lock:
            self._history.append(event)

    def keep(self, keys: Collection[str], now: float) -> list[AlertEvent]:
        """Forget the alerts whose rules are gone. Returns what is to be told: those that were firing are over."""
        with self._lock:
            gone = [self._known.pop(key) for key in [known for known in self._known if known not in keys]]
            self._told_here &= self._known.keys()
            events = [one.over(now, "its rule was dropped") for one in gone if one.state.is_told]
            self._history.extend(events)
            return events

    def state(self, key: str) -> AlertState | None:
        """How an alert is; None before it was looked at."""
        known = self._known.get(key)
        return None if known is None else known.state

    def snapshot(self) -> Snapshot:
        """What others need to show it, and to go on."""
        with self._lock:
            entries = {key: one for key, one in self._known.items() if key not in OF_EACH_NODE}
            events = [event for event in self._history if event.name.lower() not in OF_EACH_NODE]
            return Snapshot(entries, tuple(events[-_SHARED:]))

    def adopt(self, snapshot: Snapshot, now: float) -> list[AlertEvent]:
        """Show what another node has sent. Returns what is to be told: what only this one has told of is over.

        What it was sent before says nothing of that: what two nodes send may come in another order.
        """
        with self._lock:
            told = {key: self._known[key] for key in self._told_here}
            events = [
                one.over(now, "another node now evaluates it")
                for key, one in told.items()
                if not snapshot.knows_of(key, one)
            ]
            self._told_here.clear()
            known = set(self._history)
            self._history.extend(event for event in (*snapshot.events, *events) if event not in known)
            own = {key: one for key, one in self._known.items() if key in OF_EACH_NODE}
            self._known = {**snapshot.entries, **own}
            return events

    def history(self) -> list[AlertEvent]:
        """What was told, oldest first."""
        with self._lock:
            return sorted(self._history, key=lambda event: event.at)
