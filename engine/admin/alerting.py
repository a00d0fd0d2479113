"""The part of `db.monitoring` that is about alerts: rules, silences, and who hears of them.

Promises: a rule that was made is durable, in a cluster on all nodes; one whose condition cannot be run is refused.
Leaves to others: looking at rules and telling (`alerts`).
"""

from __future__ import annotations

import time
from collections.abc import Callable
from dataclasses import replace
from datetime import datetime
from math import ceil

from ..catalog.alert_rules import AlertRule, AlertRules, Level
from ..consensus.coordination.cluster_settings import webhook_url
from ..errors import ProgrammingError
from ..gateway.gateway import Gateway
from ..gateway.results.result import Result
from ..lazy import dataclass
from ..monitoring.alerts.builtin import BUILT_IN
from ..monitoring.alerts.conditions import check
from ..monitoring.alerts.notifications import Callback
from ..monitoring.alerts.states import AlertEvent
from ..types import Parameters
from .activity import Activity
from .system_tables.registry import LISTS

RULES_MAX = 500
"""How many rules there may be: all are looked at, again and again."""


@dataclass(frozen=True, slots=True)
class AlertInfo:
    """A row of `duckraft.alerts`.

    state: `ok`, `pending`, `firing` or `failing`; None before the first look. for_s: how long the condition must be
    true. value: what it compares.
    """

    name: str
    level: str
    state: str | None
    since: datetime | None
    value: str | None
    message: str | None
    for_s: float
    silenced_until: datetime | None
    condition: str


class Alerting(Activity):
    """Safe for threads. execute: runs a statement for whoever makes rules. owner: the role that they belong to."""

    def __init__(
        self, gateway: Gateway, execute: Callable[[str, Parameters], Result], owner: str = ""
    ) -> None:
        super().__init__(gateway)
        self._execute = execute
        self._owner = owner

    def on_alert(self, callback: Callback) -> Callable[[], None]:
        """Have a function called with each `AlertEvent` from now on, until what this returns is called.

        It is called in a thread of its own, one event after the other. In a cluster the primary calls those of its own
        process.
        """
        self._gateway.alerts.start()
        return self._gateway.alerts.notifications.on_alert(callback)

    def alerts(self) -> list[AlertInfo]:
        """The rules, and how each is."""
        return [AlertInfo(*row) for row in LISTS["alerts"].contents(self._gateway)]

    def alert_history(self) -> list[AlertEvent]:
        """What was told lately, oldest first."""
        return self._gateway.alerts.board.history()

    def create_alert(
        self,
        name: str,
        condition: str,
        *,
        for_s: float = 0,
        level: Level | str = Level.WARNING,
        message: str = "",
        or_replace: bool = False,
    ) -> None:
        """Make a rule. condition: an SQL expression that is true when something is wrong.

        Raises ProgrammingError: 42710 if there is one of this name, others for a condition that cannot be run.
        """
        rule = AlertRule(name, condition, round(for_s * 1000), Level(level), message, self._owner)
        self._check(rule)

        def with_rule(rules: AlertRules) -> AlertRules:
            known = self._gateway.alerts.rules()
            if rule.key in known and not or_replace:
                raise ProgrammingError(
                    f'alert "{name}" already exists',
                    sqlstate="42710",
                    hint="Use CREATE OR REPLACE ALERT or ALTER ALERT.",
                )
            if len(known) >= RULES_MAX and rule.key not in known:
                raise ProgrammingError(f"cannot have more than {RULES_MAX} alerts", sqlstate="54000")
            return rules.with_rule(rule)

        self._change(with_rule)

    def alter_alert(
        self,
        name: str,
        *,
        condition: str | None = None,
        for_s: float | None = None,
        level: Level | str | None = None,
        message: str | None = None,
    ) -> None:
        """Change what is given of a rule, also of a built-in one. Raises ProgrammingError, as `create_alert`."""
        rule = self._rule(name)
        altered = replace(
            rule,
            condition=rule.condition if condition is None else condition,
            for_ms=rule.for_ms if for_s is None else round(for_s * 1000),
            level=rule.level if level is None else Level(level),
            message=rule.message if message is None else message,
            owner=rule.owner if condition is None else self._owner,
        )
        if condition is not None:
            self._check(altered)
        self._change(lambda rules: rules.with_rule(altered))

    def drop_alert(self, name: str, *, if_exists: bool = False) -> None:
        """Take a rule away, also a built-in one. Raises ProgrammingError (42704) if there is none."""
        key = name.lower()
        if key not in self._gateway.alerts.rules():
            if if_exists:
                return
            raise _unknown(name)
        self._change(lambda rules: rules.without_rule(key, is_built_in=key in BUILT_IN))

    def reset_alert(self, name: str) -> None:
        """Give a built-in rule its first form again. Raises ProgrammingError (42704) if there is no such one."""
        if name.lower() not in BUILT_IN:
            raise ProgrammingError(
                f'built-in alert "{name}" does not exist',
                sqlstate="42704",
                hint=f"Built-in alerts: {', '.join(BUILT_IN)}.",
            )
        self._change(lambda rules: rules.with_first(name.lower()))

    def silence_alert(self, name: str, for_s: float) -> None:
        """Tell nobody of an alert for so long; 0 ends that. Raises ProgrammingError (42704) if there is none."""
        key = self._rule(name).key
        until = ceil(time.time() + for_s) if for_s > 0 else None
        self._change(lambda rules: rules.with_silence(key, until))

    def test_alert(self, name: str) -> dict[str, str]:
        """Tell of an alert as if it had fired. Returns who was told, and what came of it.

        Raises ProgrammingError (42704) if there is none.
        """
        return dict(self._gateway.alerts.test(self._rule(name)))

    def alert_webhook(self) -> str | None:
        """The URL of the web server that is told of alerts, with all that is secret in it; None for none."""
        return self._gateway.alerts.webhook_url() or None

    def set_alert_webhook(self, url: str | None) -> None:
        """Have a web server told of alerts from now on; None: no longer. In a cluster, that is its setting.

        Raises ProgrammingError (22023) for what is no URL.
        """
        if self._gateway.cluster is not None:
            self._gateway.cluster.configure("alert_webhook", url)
            return
        checked = webhook_url(url or "")
        self._change(lambda rules: replace(rules, webhook=checked))

    def _rule(self, name: str) -> AlertRule:
        found = self._gateway.alerts.rules().get(name.lower())
        if found is None:
            raise _unknown(name)
        return found

    def _check(self, rule: AlertRule) -> None:
        check(rule.condition, lambda sql: self._execute(sql, None))

    def _change(self, change: Callable[[AlertRules], AlertRules]) -> None:
        """Put other rules in force, made of those that are."""
        with self._gateway.write_lock:
            catalog = self._gateway.catalog
            changed = change(catalog.alerts)
            if changed != catalog.alerts:
                self._gateway.catalogs.publish(catalog.with_alerts(changed))
        self._gateway.alerts.start()


def _unknown(name: str) -> ProgrammingError:
    return ProgrammingError(
        f'alert "{name}" does not exist', sqlstate="42704", hint="SHOW ALERTS lists the alerts."
    )
