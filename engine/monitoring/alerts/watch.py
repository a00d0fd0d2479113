"""Who looks at the rules of a database, again and again, in a thread of its own.

Promises: no statement waits for it. A rule is looked at five times while it must be true, at least once a minute, and
at most once a second; one whose condition takes long is looked at less often, so that no rule takes more than a
tenth of the time of a thread. One that fails holds up no other. A look that takes too long is tried again before it
counts: on a busy machine, most of all just after the start, that says nothing of the rule.
Leaves to others: what the rules are (the catalog), looking (`conditions.py`), what follows (`states.py`).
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
from .builtin import BUILT_IN, OF_ALL, OF_CLUSTERS, OF_EACH_NODE
from .notifications import Notifications
from .snapshots import Snapshot
from .states import VALUE, AlertEvent, Happening, State

if TYPE_CHECKING:
    from .conditions import AskingSession, Conditions

LOOKS = 5
"""How often a rule is looked at while it must be true."""
OFTEN_S, SELDOM_S = 1.0, 60.0
_SHARE = 10

log = logging.getLogger("duckraft.alerts")


class AlertWatch:
    """That of one database. Safe for threads.

    rules: gives those of the catalog in force. open_session: for a role; None where there are no sessions, and
    nothing is looked at. has_cluster: whether the database has several nodes. Nothing is looked at before `start`.
    """

    def __init__(
        self,
        rules: Callable[[], AlertRules],
        open_session: Callable[[str], AskingSession] | None,
        has_cluster: Callable[[], bool],
    ) -> None:
        self.board = AlertBoard()
        self.webhook_url: Callable[[], str] = lambda: rules().webhook
        """The URL that is told; a cluster has a setting for it."""
        self.notifications = Notifications(lambda: self.webhook_url(), self._note_undelivered)
        self.is_on_duty: Callable[[], bool] = lambda: True
        """Whether it is to look at the rules; set by a node of a cluster, where one does it for all, but for those of
        `OF_EACH_NODE`."""
        self.share: Callable[[], None] = lambda: None
        """Told whenever the board may have changed, before anybody hears of it; set there, too."""
        self.moot: Callable[[], Collection[str]] = lambda: ()
        """The keys of the built-in rules that are known to be false now, so that a seldom look is enough."""
        self.often_s = OFTEN_S
        """How long it rests between two rounds; a test may want less."""
        self._rules = rules
        self._open_session = open_session
        self._has_cluster = has_cluster
        self._due: dict[str, tuple[AlertRule, float]] = {}
        """By key, when the rule is looked at next (`time.monotonic`); a rule that was changed, at once."""
        self._late: set[str] = set()
        """The keys of rules whose last look was cut short, and that are to be looked at once more."""
        self._conditions: Conditions | None = None
        self._thread: threading.Thread | None = None
        self._closing = threading.Event()
        self._lock = threading.Lock()

    def rules(self) -> dict[str, AlertRule]:
        """The rules in force, by key."""
        built_in = (*OF_CLUSTERS, *OF_ALL) if self._has_cluster() else OF_ALL
        return self._rules().in_force(built_in)

    def silenced_until(self, key: str) -> int | None:
        """Until when an alert is silenced, in seconds since 1970; None if it is not."""
        until = self._rules().silenced_until(key)
        return until if until is not None and until > time.time() else None

    def start(self) -> None:
        """Look at the rules from now on. Starting twice is fine."""
        with self._lock:
            if self._thread is None and not self._closing.is_set() and self._open_session is not None:
                from .conditions import Conditions  # Late: most programs never need it.

                self._conditions = Conditions(self._open_session)
                self._thread = start_thread(self._run, name="duckraft-alerts", daemon=True)

    def adopt(self, snapshot: Snapshot) -> None:
        """Another node of the cluster looks at the rules, and has found this."""
        if not self.is_on_duty():
            for over in self.board.adopt(snapshot, time.time()):
                self.notifications.tell(over)

    def test(self, rule: AlertRule) -> list[tuple[str, str]]:
        """Tell of an alert as if it had fired. Returns who was told, and what came of it."""
        now = time.time()
        message = f"this is a test: {rule.message.replace(VALUE, '…') or rule.condition}"
        event = AlertEvent(now, rule.name, rule.level, Happening.TEST, None, message, now)
        self.board.record(event)
        self.share()
        return self.notifications.test(event)

    def close(self) -> None:
        """Look at nothing any more, and tell nobody. Closing twice is fine."""
        with self._lock:
            self._closing.set()
        if self._thread is not None and self._conditions is not None:
            while self._thread.is_alive():
                self._conditions.cancel()  # Again, should it have begun a look since.
                self._thread.join(0.05)
        self.notifications.close()

    def _run(self) -> None:
        conditions = self._conditions
        if conditions is None:
            return
        while not self._closing.wait(self.often_s):
            try:
                self._look_round(conditions)
            except Exception:  # Who watches must not end by a mistake that may not come again.
                log.exception("could not evaluate alert rules; will retry")
        conditions.close()

    def _look_round(self, conditions: Conditions) -> None:
        """Look at the rules whose turn it is."""
        rules = self.rules()
        if is_on_duty := self.is_on_duty():
            for over in self.board.keep(rules.keys(), time.time()):
                self._tell(over)
        self._due = {key: due for key, due in self._due.items() if key in rules}
        self._late &= rules.keys()
        moot = self._moot()
        for key, rule in rules.items():
            if not (is_on_duty or key in OF_EACH_NODE):
                continue
            known, due_s = self._due.get(key, (None, 0.0))
            began_s = time.monotonic()
            if key in moot and rule == BUILT_IN[key] and self._is_in(key, State.OK):
                due_s += SELDOM_S
            if self._closing.is_set() or (known == rule and began_s < due_s):
                continue
            is_second = key in self._late
            look = conditions.look(rule, patiently=is_second)
            if self._closing.is_set() or not self._is_for_me(key):
                return  # The look may have been cancelled, or another node tells of it by now.
            self._late.discard(key)
            if look.was_cut_short and not is_second and not self._is_in(key, State.FAILING):
                self._late.add(key)
                continue
            took_s = time.monotonic() - began_s
            self._due[key] = (rule, began_s + max(self._period_s(rule), took_s * _SHARE))
            is_silenced = self.silenced_until(key) is not None
            event = self.board.note(rule, look, time.time(), is_silenced=is_silenced)
            if event is not None:
                self._tell(event)
        self._share()

    def _moot(self) -> Collection[str]:
        try:
            return self.moot()
        except (Error, OSError):
            return ()  # The rules that it concerns will fail, and say why.

    def _is_for_me(self, key: str) -> bool:
        return key in OF_EACH_NODE or self.is_on_duty()

    def _share(self) -> None:
        if self.is_on_duty():
            self.share()

    def _is_in(self, key: str, wanted: State) -> bool:
        state = self.board.state(key)
        return state is not None and state.state is wanted

    def _note_undelivered(self, event: AlertEvent, why: str) -> None:
        log.warning("alert %s: %s", event.name, why)
        noted = replace(event, at=time.time(), event=Happening.UNDELIVERED, message=why)
        self.board.record(noted)

    def _tell(self, event: AlertEvent) -> None:
        self._share()
        self.notifications.tell(event)

    def _period_s(self, rule: AlertRule) -> float:
        return min(max(rule.for_ms / 1000 / LOOKS, self.often_s), SELDOM_S)
