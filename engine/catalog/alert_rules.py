"""An alert rule is a condition on system tables, and the time for which it must be true before the alert fires.

`AlertRules` is immutable and stored in the catalog, so rules are durable and replicated like tables.
`monitoring/alerts/builtin.py` defines the built-in rules, and `monitoring/alerts/conditions.py` validates conditions.
"""

from __future__ import annotations

from collections.abc import Iterable, Mapping
from dataclasses import replace
from enum import StrEnum

from ..lazy import dataclass


class Level(StrEnum):
    """The level is an alert's severity."""

    INFO = "info"
    WARNING = "warning"
    ERROR = "error"
    CRITICAL = "critical"


@dataclass(frozen=True, slots=True)
class AlertRule:
    """This is one alert rule. Its `name` is case-insensitive.

    - `condition` is an SQL expression that must be true for `for_ms`. NULL counts as false.
    - `message` may contain `{value}` for the compared value. If it is empty, the condition is shown.
    - `owner` is the role whose privileges the condition runs with. It is `public` for an anonymous client, and empty
      for the embedding program and built-in rules.
    """

    name: str
    condition: str
    for_ms: int = 0
    level: Level = Level.WARNING
    message: str = ""
    owner: str = ""

    @property
    def key(self) -> str:
        """Return the lowercase name by which the rule is looked up."""
        return self.name.lower()


@dataclass(frozen=True, slots=True)
class AlertRules:
    """This records how a database's alerts differ from the built-in rules.

    `defined` has the custom rules and the altered built-in ones, and `dropped` the keys of dropped built-in rules.
    `silenced` has the Unix time at which each silence ends. `webhook` is the notification URL or empty; a cluster uses
    a setting instead.
    """

    defined: tuple[AlertRule, ...] = ()
    dropped: frozenset[str] = frozenset()
    silenced: tuple[tuple[str, int], ...] = ()
    webhook: str = ""

    def active_rules(self, built_in: Iterable[AlertRule]) -> dict[str, AlertRule]:
        """Return the active rules by key: the built-in ones first, then the others in order of creation."""
        found = {rule.key: rule for rule in built_in if rule.key not in self.dropped}
        return found | {rule.key: rule for rule in self.defined}

    def silenced_until(self, key: str) -> int | None:
        """Return the Unix time at which an alert's silence ends or ended, or None if it has none."""
        return dict(self.silenced).get(key)

    def with_rule(self, rule: AlertRule) -> AlertRules:
        """Add a rule, or replace the rule of the same name."""
        known = {each.key: each for each in self.defined} | {rule.key: rule}
        return replace(self, defined=tuple(known.values()), dropped=self.dropped - {rule.key})

    def without_rule(self, key: str, *, is_built_in: bool) -> AlertRules:
        """Remove a rule and its silence."""
        return replace(
            self.with_default_rule(key), dropped=self.dropped | {key} if is_built_in else self.dropped
        ).with_silence(key, None)

    def with_default_rule(self, key: str) -> AlertRules:
        """Reset a built-in rule to its default."""
        kept = tuple(rule for rule in self.defined if rule.key != key)
        return replace(self, defined=kept, dropped=self.dropped - {key})

    def with_owners(self, owners: Mapping[str, str]) -> AlertRules:
        """Rename the rules' owners according to `owners`, which maps old names to new ones."""
        changed = (replace(rule, owner=owners.get(rule.owner.lower(), rule.owner)) for rule in self.defined)
        return replace(self, defined=tuple(changed))

    def with_silence(self, key: str, until: int | None) -> AlertRules:
        """Silence an alert until a Unix time, or end its silence with None."""
        kept = {known: ends for known, ends in self.silenced if known != key}
        return replace(self, silenced=tuple((kept if until is None else kept | {key: until}).items()))
