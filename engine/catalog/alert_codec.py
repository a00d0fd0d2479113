"""The rules as JSON values, for the catalog file.

Promises: `rules_from_json(rules_to_json(r)) == r`; what is no JSON of rules raises ValueError, KeyError or TypeError,
which the catalog's codec tells as damage.
"""

from __future__ import annotations

from typing import Any, TypeVar

from .alert_rules import AlertRule, AlertRules, Level

_T = TypeVar("_T")


def rules_to_json(rules: AlertRules) -> dict[str, Any]:
    """A JSON object from which `rules_from_json` makes an equal value."""
    return {
        "defined": [_rule_to_json(rule) for rule in rules.defined],
        "dropped": sorted(rules.dropped),
        "silenced": [{"name": key, "until": until} for key, until in rules.silenced],
        "webhook": rules.webhook,
    }


def rules_from_json(value: Any) -> AlertRules:
    """The value that `rules_to_json` wrote. Raises ValueError, KeyError or TypeError."""
    return AlertRules(
        defined=tuple(_rule_from_json(rule) for rule in _is(value["defined"], list)),
        dropped=frozenset(_is(key, str) for key in _is(value["dropped"], list)),
        silenced=tuple(
            (_is(each["name"], str), _is(each["until"], int)) for each in _is(value["silenced"], list)
        ),
        webhook=_is(value.get("webhook", ""), str),
    )


def _rule_to_json(rule: AlertRule) -> dict[str, Any]:
    return {
        "name": rule.name,
        "condition": rule.condition,
        "for_ms": rule.for_ms,
        "level": rule.level.value,
        "message": rule.message,
        "owner": rule.owner,
    }


def _rule_from_json(value: Any) -> AlertRule:
    return AlertRule(
        name=_is(value["name"], str),
        condition=_is(value["condition"], str),
        for_ms=_is(value["for_ms"], int),
        level=Level(value["level"]),
        message=_is(value["message"], str),
        owner=_is(value["owner"], str),
    )


def _is(found: Any, kind: type[_T]) -> _T:
    if not isinstance(found, kind) or isinstance(found, bool):
        raise TypeError(f"unexpected value {found!r} in alert rules")
    return found
