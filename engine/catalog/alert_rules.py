"""Rules: conditions on system tables, and for how long each must be true until its alert fires.

Promises: an `AlertRules` is immutable; the catalog keeps it, so rules are as durable as tables, and on every node.
Leaves to others: those that every database has (`monitoring/alerts/builtin.py`), whether a condition can be run
(`monitoring/alerts/conditions.py`).
"""

from __future__ import annotations

from collections.abc import Iterable, Mapping
from dataclasses import replace
from enum import StrEnum

from ..lazy import dataclass


class Level(StrEnum):
    """How bad it is when an alert fires."""

    INFO = "info"
    WARNING = "warning"
    ERROR = "error"
    CRITICAL = "critical"


@dataclass(frozen=True, slots=True)
class AlertRule:
    """A rule. name: without regard to case.

    condition: an SQL expression; what is not true, such as NULL, is fine. for_ms: how long it must be true. message:
    what that means, for people, with `{value}` for what the condition compares; empty for the condition itself. owner:
    the role with whose rights the condition is looked at; `public` for a client that needed none; empty for the program
    that embeds the database, and for built-in rules.
    """

    name: str
    condition: str
    for_ms: int = 0
    level: Level = Level.WARNING
    message: str = ""
    owner: str = ""

    @property
    def key(self) -> str:
        """The name under which it is found."""
        return self.name.lower()


@dataclass(frozen=True, slots=True)
class AlertRules:
    """What differs from the built-in rules.

    defined: rules that somebody made, and built-in ones as they were altered. dropped: keys of built-in ones that are
    not wanted. silenced: by key, until when nothing is told, in seconds since 1970. webhook: the URL that is told;
    empty for none. A cluster has a setting for it instead.
    """

    defined: tuple[AlertRule, ...] = ()
    dropped: frozenset[str] = frozenset()
    silenced: tuple[tuple[str, int], ...] = ()
    webhook: str = ""

    def in_force(self, built_in: Iterable[AlertRule]) -> dict[str, AlertRule]:
        """The rules that are looked at, by key: the built-in ones first, then in the order in which they were made."""
        found = {rule.key: rule for rule in built_in if rule.key not in self.dropped}
        return found | {rule.key: rule for rule in self.defined}

    def silenced_until(self, key: str) -> int | None:
        """Until when nothing is told of an alert, in seconds since 1970; that may be over. None if it never was so."""
        return dict(self.silenced).get(key)

    def with_rule(self, rule: AlertRule) -> AlertRules:
        """These with a rule added, or put in the place of the one of its name."""
        known = {each.key: each for each in self.defined} | {rule.key: rule}
        return replace(self, defined=tuple(known.values()), dropped=self.dropped - {rule.key})

    def without_rule(self, key: str, *, is_built_in: bool) -> AlertRules:
        """These without a rule."""
        return replace(
            self.with_first(key), dropped=self.dropped | {key} if is_built_in else self.dropped
        ).with_silence(key, None)

    def with_first(self, key: str) -> AlertRules:
        """These with a built-in rule as it was at first."""
        kept = tuple(rule for rule in self.defined if rule.key != key)
        return replace(self, defined=kept, dropped=self.dropped - {key})

    def with_owners(self, owners: Mapping[str, str]) -> AlertRules:
        """These with other names of their owners, where `owners` has one by that of before."""
        changed = (replace(rule, owner=owners.get(rule.owner.lower(), rule.owner)) for rule in self.defined)
        return replace(self, defined=tuple(changed))

    def with_silence(self, key: str, until: int | None) -> AlertRules:
        """These with an alert silenced until then; None: no longer."""
        kept = {known: ends for known, ends in self.silenced if known != key}
        return replace(self, silenced=tuple((kept if until is None else kept | {key: until}).items()))
