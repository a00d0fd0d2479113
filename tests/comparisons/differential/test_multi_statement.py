"""Each script fuzzer runs briefly, detects an injected bug, and shrinks a failing script."""

from __future__ import annotations

from contextlib import closing

import pytest

from duckraft.engine.dml import events

from .multi_statement.comparison import THEMES, Pair, hunt, shrink
from .multi_statement.references import Step


@pytest.mark.slow
@pytest.mark.parametrize("theme", THEMES)
def test_a_script_matches_the_reference_database(theme: str) -> None:
    tally, found = hunt(1, themes=(theme,), steps=50)
    assert found == []
    assert tally.answers > tally.statements > 2 * tally.failed


@pytest.mark.slow
def test_a_trigger_that_does_not_fire_is_found(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(events, "has_triggers", lambda *_: False)
    script = (
        "CREATE TABLE t0 (id INTEGER)",
        "CREATE TABLE t1 (id INTEGER)",
        "CREATE TRIGGER g AFTER DELETE ON t0 INSERT INTO t1 VALUES (1)",
        "DELETE FROM t0",
    )
    with closing(Pair("triggers", on_disk=False, looks_always=True)) as pair:
        *before, found = (pair.take(Step(sql)) for sql in script)
    assert before == [None] * 3
    assert found.startswith("0 rows instead of 1\n  in SELECT * FROM t1")


def test_a_script_is_shrunk_to_the_steps_that_matter() -> None:
    script = [Step(str(number)) for number in range(40)]
    needed = [script[3], script[17], script[39]]
    assert shrink(script, "first", lambda some: "again" if {*needed} <= {*some} else None) == (
        needed,
        "again",
    )
