"""Scripts for DuckDB's Python client print the same output with duckraft, apart from known differences."""

from __future__ import annotations

from pathlib import Path

import pytest

from .runner import DIFFERENT, DIFFERENT_OVER_SERVER, EMBEDDED_ONLY, SCRIPTS, difference


@pytest.mark.slow_except(7)
@pytest.mark.parametrize("script", SCRIPTS, ids=lambda script: script.stem)
def test_a_script_prints_the_same(script: Path) -> None:
    found = difference(script)
    assert found if script.stem in DIFFERENT else found == ""


@pytest.mark.slow
@pytest.mark.parametrize(
    "script",
    [script for script in SCRIPTS if script.stem not in {*EMBEDDED_ONLY, *DIFFERENT_OVER_SERVER}],
    ids=lambda script: script.stem,
)
def test_a_script_prints_the_same_over_a_server(script: Path) -> None:
    assert difference(script, over_server=True) == ""


def test_the_manual_states_the_number_of_passing_scripts() -> None:
    names = {script.stem for script in SCRIPTS}
    assert {*DIFFERENT_OVER_SERVER, *EMBEDDED_ONLY} <= names
    page = (Path(__file__).parents[3] / "docs" / "python.md").read_text()
    assert f"{len(names) - len(DIFFERENT)} of {len(names)}" in page
