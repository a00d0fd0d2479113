"""Alert rules are values, and changing one preserves the rest."""

from __future__ import annotations

from duckraft.engine.catalog.alert_rules import AlertRule, AlertRules

FIRST = AlertRule("disk", "false", 10)
BUILT_IN = [FIRST, AlertRule("skew", "false")]


def test_a_built_in_rule_can_be_altered_dropped_and_reset() -> None:
    altered = AlertRules().with_rule(AlertRule("Disk", "true"))
    assert altered.active_rules(BUILT_IN)["disk"].condition == "true"
    dropped = altered.without_rule("disk", is_built_in=True)
    assert list(dropped.active_rules(BUILT_IN)) == ["skew"]
    assert dropped.with_default_rule("disk").active_rules(BUILT_IN)["disk"] is FIRST
    assert dropped.with_rule(AlertRule("DISK", "1 = 1")).active_rules(BUILT_IN)["disk"].condition == "1 = 1"


def test_a_replaced_rule_keeps_its_position() -> None:
    rules = AlertRules().with_rule(AlertRule("a", "true")).with_rule(AlertRule("b", "true"))
    assert list(rules.with_rule(AlertRule("A", "false")).active_rules(BUILT_IN)) == ["disk", "skew", "a", "b"]


def test_a_silence_ends_with_its_rule() -> None:
    rules = AlertRules().with_rule(AlertRule("a", "true")).with_silence("a", 7).with_silence("skew", 8)
    assert (rules.silenced_until("a"), rules.silenced_until("skew")) == (7, 8)
    gone = rules.without_rule("a", is_built_in=False)
    assert (gone.silenced_until("a"), gone.dropped) == (None, frozenset())
    assert rules.with_silence("a", None).silenced == (("skew", 8),)
