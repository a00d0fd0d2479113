"""A little of each hunt with scripts; and that one finds a fault, and shrinks its script."""

from __future__ import annotations

import pytest

from duckraft.engine.running.changing import events

from .stepping.comparing import THEMES, hunt


@pytest.mark.parametrize("theme", THEMES)
def test_a_script_does_what_it_does_on_the_reference(theme: str) -> None:
    tally, found = hunt(1, themes=(theme,), steps=50)
    assert found == []
    assert tally.answers > tally.statements > 2 * tally.failed


def test_a_trigger_that_does_not_fire_is_found(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(events, "has_triggers", lambda *_: False)
    hunts = (hunt(seed, themes=("triggers",)) for seed in range(3))
    tally, (found,) = next(one for one in hunts if one[1])
    script = found.partition("script:")[2]
    assert "TRIGGER" in script
    assert script.count(";") < tally.statements / 2
