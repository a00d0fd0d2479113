"""A background thread evaluates a database's alert rules periodically.

No statement waits for it. A rule is evaluated five times per FOR duration, at least once a minute and at most once a
second. Slow rules are evaluated less often, so that none uses more than a tenth of a thread. A failing rule does not
block other rules. A timeout is retried before it counts, because on a busy machine, especially just after startup, it
says nothing about the rule.

The catalog stores the rules, `conditions.py` runs them, and `states.py` derives the alert states.
"""

from __future__ import annotations

import logging
import threading
import time
from collections.abc import Callable, Collection
from dataclasses import replace
from typing import TYPE_CHECKING

from ...catalog.alert_rules import AlertRule, AlertRules
from ...errors import Error
from ...threads import start_thread
from .board import AlertBoard
from .builtin import BUILT_IN, CLUSTER_RULES, COMMON_RULES, PER_NODE_RULES
from .notifications import Notifications
from .snapshots import Snapshot
from .states import VALUE, AlertEvent, AlertEventKind, Evaluation, State

if TYPE_CHECKING:
    from .conditions import AlertSession, Conditions

EVALUATIONS_PER_DURATION = 5
"""A rule is evaluated this many times per FOR duration."""
MIN_INTERVAL_S, MAX_INTERVAL_S = 1.0, 60.0
_MIN_INTERVAL_FACTOR = 10

log = logging.getLogger("duckraft.alerts")


class AlertWatch:
    """`AlertWatch` evaluates one database's rules after `start`. It is thread-safe.

    `rules` returns the current catalog's rules. `open_session` opens a session for a role; if it is None, nothing is
    evaluated. `has_cluster` returns whether the database runs in a cluster.
    """

    def __init__(
        self,
        rules: Callable[[], AlertRules],
        open_session: Callable[[str], AlertSession] | None,
        has_cluster: Callable[[], bool],
    ) -> None:
        self.board = AlertBoard()
        self.webhook_url: Callable[[], str] = lambda: rules().webhook
        """This returns the webhook URL. A cluster takes it from a cluster setting."""
        self.notifications = Notifications(lambda: self.webhook_url(), self._record_undelivered)
        self.is_evaluator: Callable[[], bool] = lambda: True
        """This returns whether this node evaluates the rules, as one node per cluster does.

        Every node evaluates `PER_NODE_RULES` regardless.
        """
        self.share: Callable[[], None] = lambda: None
        """A cluster node sets this callback, which runs after possible board changes and before notifications."""
        self.inactive_rules: Callable[[], Collection[str]] = lambda: ()
        """This returns the keys of built-in rules that are known to be false, and so are evaluated rarely."""
        self.min_interval_s = MIN_INTERVAL_S
        """This is the pause between rounds. Tests may shorten it."""
        self._rules = rules
        self._open_session = open_session
        self._has_cluster = has_cluster
        self._due: dict[str, tuple[AlertRule, float]] = {}
        """This maps keys to each rule and its next `time.monotonic` due time. A changed rule is due at once."""
        self._timed_out: set[str] = set()
        """These are the keys of rules whose last evaluation timed out and will be retried."""
        self._conditions: Conditions | None = None
        self._thread: threading.Thread | None = None
        self._closing = threading.Event()
        self._lock = threading.Lock()

    def rules(self) -> dict[str, AlertRule]:
        """Return the active rules by key."""
        built_in = (*CLUSTER_RULES, *COMMON_RULES) if self._has_cluster() else COMMON_RULES
        return self._rules().active_rules(built_in)

    def silenced_until(self, key: str) -> int | None:
        """Return the Unix time until which an alert is silenced, or None if it is not."""
        until = self._rules().silenced_until(key)
        return until if until is not None and until > time.time() else None

    def start(self) -> None:
        """Start evaluating the rules. This is idempotent."""
        with self._lock:
            if self._thread is None and not self._closing.is_set() and self._open_session is not None:
                from .conditions import Conditions  # Imported lazily: most programs never need it.

                self._conditions = Conditions(self._open_session)
                self._thread = start_thread(self._run, name="duckraft-alerts", daemon=True)

    def adopt(self, snapshot: Snapshot) -> None:
        """Copy the alert states of the node that evaluates the rules, and resolve alerts that only this node fired.

        Nothing happens if this node evaluates the rules itself.
        """
        if not self.is_evaluator():
            for resolved in self.board.adopt(snapshot, time.time()):
                self.notifications.notify(resolved)

    def test(self, rule: AlertRule) -> list[tuple[str, str]]:
        """Send a test notification for a rule, and return (receiver, outcome) pairs."""
        now = time.time()
        message = f"this is a test: {rule.message.replace(VALUE, '…') or rule.condition}"
        event = AlertEvent(now, rule.name, rule.level, AlertEventKind.TEST, None, message, now)
        self.board.record(event)
        self.share()
        return self.notifications.test(event)

    def close(self) -> None:
        """Stop evaluation and notifications. This is idempotent."""
        with self._lock:
            self._closing.set()
        if self._thread is not None and self._conditions is not None:
            while self._thread.is_alive():
                self._conditions.cancel()  # Repeat, in case another evaluation has begun.
                self._thread.join(0.05)
        self.notifications.close()

    def _run(self) -> None:
        """Evaluate the due rules in rounds until `close`, logging any error. This is the alert thread's loop."""
        conditions = self._conditions
        if conditions is None:
            return
        while not self._closing.wait(self.min_interval_s):
            try:
                self._tick(conditions)
            except Exception:  # A transient error must not end monitoring.
                log.exception("could not evaluate alert rules; will retry")
        conditions.close()

    def _tick(self, conditions: Conditions) -> None:
        """Evaluate the alert rules that are due, update their states, and send the resulting notifications."""
        rules = self.rules()
        if is_evaluator := self.is_evaluator():
            for resolved in self.board.keep(rules.keys(), time.time()):
                self._notify(resolved)
        self._due = {key: due for key, due in self._due.items() if key in rules}
        self._timed_out &= rules.keys()
        inactive = self._inactive_rules()
        for key, rule in rules.items():
            if not (is_evaluator or key in PER_NODE_RULES):
                continue
            known, due_s = self._due.get(key, (None, 0.0))
            began_s = time.monotonic()
            is_ruled_out = key in inactive and rule == BUILT_IN[key]
            if is_ruled_out and self._is_in_state(key, State.OK):
                due_s += MAX_INTERVAL_S
            if self._closing.is_set() or (known == rule and began_s < due_s):
                continue
            is_retry = key in self._timed_out
            if is_ruled_out and self.board.state(key) is None:
                evaluation = (
                    Evaluation()
                )  # Dozens of queries would compete with a new server's first clients.
            else:
                evaluation = conditions.evaluate(rule, patiently=is_retry)
            if self._closing.is_set() or not self._evaluates_here(key):
                return  # The evaluation may have been canceled, or another node has taken over.
            self._timed_out.discard(key)
            if evaluation.was_cut_short and not is_retry and not self._is_in_state(key, State.FAILING):
                self._timed_out.add(key)
                continue
            took_s = time.monotonic() - began_s
            self._due[key] = (rule, began_s + max(self._period_s(rule), took_s * _MIN_INTERVAL_FACTOR))
            is_silenced = self.silenced_until(key) is not None
            event = self.board.note(rule, evaluation, time.time(), is_silenced=is_silenced)
            if event is not None:
                self._notify(event)
        self._share()

    def _inactive_rules(self) -> Collection[str]:
        """Return the keys of the built-in rules that are known to be false, or none if that check fails."""
        try:
            return self.inactive_rules()
        except Error, OSError:
            return ()  # The affected rules will fail and report the error.

    def _evaluates_here(self, key: str) -> bool:
        """Return whether this node evaluates a rule: either the rule is per node, or this node evaluates all rules."""
        return key in PER_NODE_RULES or self.is_evaluator()

    def _share(self) -> None:
        """Send the alert states and recent events to the other nodes, if this node evaluates the rules."""
        if self.is_evaluator():
            self.share()

    def _is_in_state(self, key: str, wanted: State) -> bool:
        """Return whether an alert has been evaluated and is now in the given state."""
        state = self.board.state(key)
        return state is not None and state.state is wanted

    def _record_undelivered(self, event: AlertEvent, why: str) -> None:
        """Log a failed webhook delivery, and add an `undelivered` event to the alert history."""
        log.warning("alert %s: %s", event.name, why)
        recorded = replace(event, at=time.time(), event=AlertEventKind.UNDELIVERED, message=why)
        self.board.record(recorded)

    def _notify(self, event: AlertEvent) -> None:
        """Share the alert states with the other nodes, and then send an event to the log, callbacks and webhook."""
        self._share()
        self.notifications.notify(event)

    def _period_s(self, rule: AlertRule) -> float:
        """Return the seconds between a rule's evaluations: a fifth of its FOR duration, from `min_interval_s` to a
        minute."""
        return min(max(rule.for_ms / 1000 / EVALUATIONS_PER_DURATION, self.min_interval_s), MAX_INTERVAL_S)
