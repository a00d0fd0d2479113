"""Name patterns may contain wildcards."""

from __future__ import annotations

import pytest

from duckraft.shell.commands.patterns import pattern_condition
from duckraft.shell.exceptions import CommandError


@pytest.mark.parametrize(
    ("pattern", "condition"),
    [
        ("flights", "system.main.lower(t) GLOB 'flights'"),
        ("Main.f*", "system.main.lower(s) GLOB 'main' AND system.main.lower(t) GLOB 'f*'"),
        ('"odd.""n*me"', "system.main.lower(t) GLOB 'odd.\"n[*]me'"),
        ("it's", "system.main.lower(t) GLOB 'it''s'"),
    ],
)
def test_a_pattern_is_a_condition(pattern: str, condition: str) -> None:
    assert pattern_condition(pattern, "s", "t") == condition


def test_too_many_parts_are_refused() -> None:
    with pytest.raises(CommandError, match="too many dotted names"):
        pattern_condition("a.b.c", "s", "t")
