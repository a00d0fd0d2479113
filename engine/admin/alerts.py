"""This part of `db.monitoring` manages alert rules, silences and notification targets.

Rules are durable, and replicated to all nodes of a cluster. A rule whose condition cannot run is rejected. The `alerts`
package evaluates the rules and sends the notifications.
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

MAX_RULES = 500
"""The number of rules is limited because all of them are evaluated periodically."""


@dataclass(frozen=True, slots=True)
class AlertInfo:
    """This is a row of `duckraft.alerts`.

    `state` is `ok`, `pending`, `firing` or `failing`, or None before the first evaluation. `for_s` is how long the
    condition must be true, and `value` is the value that it compares.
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
    """This thread-safe API manages alerts. `execute` runs statements as the caller, and `owner` owns new rules."""

    def __init__(
        self, gateway: Gateway, execute: Callable[[str, Parameters], Result], owner: str = ""
    ) -> None:
        super().__init__(gateway)
        self._execute = execute
        self._owner = owner

    def on_alert(self, callback: Callback) -> Callable[[], None]:
        """Register a callback for every future `AlertEvent`, and return a function that unregisters it.

        The callback runs in a separate thread, one event at a time. In a cluster, only callbacks in the primary's
        process are called.
        """
        self._gateway.alerts.start()
        return self._gateway.alerts.notifications.on_alert(callback)

    def alerts(self) -> list[AlertInfo]:
        """Return the alert rules and their states."""
        return [AlertInfo(*row) for row in LISTS["alerts"].contents(self._gateway)]

    def alert_history(self) -> list[AlertEvent]:
        """Return the recent alert events, oldest first."""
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
        """Create an alert rule. `condition` is an SQL expression that is true when something is wrong.

        Raises ProgrammingError if the name is taken (42710) or the condition cannot run.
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
            if len(known) >= MAX_RULES and rule.key not in known:
                raise ProgrammingError(f"cannot have more than {MAX_RULES} alerts", sqlstate="54000")
            return rules.with_rule(rule)

        self._update_rules(with_rule)

    def alter_alert(
        self,
        name: str,
        *,
        condition: str | None = None,
        for_s: float | None = None,
        level: Level | str | None = None,
        message: str | None = None,
    ) -> None:
        """Change the given fields of a custom or built-in rule. Raises ProgrammingError like `create_alert`."""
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
        self._update_rules(lambda rules: rules.with_rule(altered))

    def drop_alert(self, name: str, *, if_exists: bool = False) -> None:
        """Drop a custom or built-in rule. Raises ProgrammingError (42704) if it does not exist."""
        key = name.lower()
        if key not in self._gateway.alerts.rules():
            if if_exists:
                return
            raise _unknown_alert_error(name)
        self._update_rules(lambda rules: rules.without_rule(key, is_built_in=key in BUILT_IN))

    def reset_alert(self, name: str) -> None:
        """Restore a built-in rule to its default. Raises ProgrammingError (42704) if it does not exist."""
        if name.lower() not in BUILT_IN:
            raise ProgrammingError(
                f'built-in alert "{name}" does not exist',
                sqlstate="42704",
                hint=f"Built-in alerts: {', '.join(BUILT_IN)}.",
            )
        self._update_rules(lambda rules: rules.with_default_rule(name.lower()))

    def silence_alert(self, name: str, for_s: float) -> None:
        """Silence an alert for `for_s` seconds; 0 ends the silence.

        Raises ProgrammingError (42704) if it is unknown.
        """
        key = self._rule(name).key
        until = ceil(time.time() + for_s) if for_s > 0 else None
        self._update_rules(lambda rules: rules.with_silence(key, until))

    def test_alert(self, name: str) -> dict[str, str]:
        """Send a test notification as if an alert had fired, and return the outcome for each recipient.

        Raises ProgrammingError (42704) if the alert does not exist.
        """
        return dict(self._gateway.alerts.test(self._rule(name)))

    def alert_webhook(self) -> str | None:
        """Return the unmasked URL of the alert webhook, or None if there is none."""
        return self._gateway.alerts.webhook_url() or None

    def set_alert_webhook(self, url: str | None) -> None:
        """Set the alert webhook, or remove it with None. In a cluster, this changes the cluster setting.

        Raises ProgrammingError (22023) for an invalid URL.
        """
        if self._gateway.cluster is not None:
            self._gateway.cluster.configure("alert_webhook", url)
            return
        checked = webhook_url(url or "")
        self._update_rules(lambda rules: replace(rules, webhook=checked))

    def _rule(self, name: str) -> AlertRule:
        """Return the custom or built-in alert rule of this name. Raises ProgrammingError (42704)."""
        found = self._gateway.alerts.rules().get(name.lower())
        if found is None:
            raise _unknown_alert_error(name)
        return found

    def _check(self, rule: AlertRule) -> None:
        """Try a rule's condition as the caller, and raise an error if it cannot run."""
        check(rule.condition, lambda sql: self._execute(sql, None))

    def _update_rules(self, change: Callable[[AlertRules], AlertRules]) -> None:
        """Apply a function to the alert rules, publish the result in the catalog, and start alert evaluation."""
        with self._gateway.write_lock:
            catalog = self._gateway.catalog
            changed = change(catalog.alerts)
            if changed != catalog.alerts:
                self._gateway.catalogs.publish(catalog.with_alerts(changed))
        self._gateway.alerts.start()


def _unknown_alert_error(name: str) -> ProgrammingError:
    """Return the error (42704) for an alert that does not exist."""
    return ProgrammingError(
        f'alert "{name}" does not exist', sqlstate="42704", hint="SHOW ALERTS lists the alerts."
    )
