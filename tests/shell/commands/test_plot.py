"""The command that draws a result."""

from __future__ import annotations

import pytest

from duckraft.shell.exceptions import StopScript
from duckraft.shell.interpreter import Interpreter

Capture = pytest.CaptureFixture[str]


def test_the_query_before_it_is_drawn(shell: Interpreter, capsys: Capture) -> None:
    shell.run_text("select 'a' as name, 3 as count \\plot")
    assert capsys.readouterr().out.split()[::2] == ["a", "3"]


@pytest.mark.parametrize(
    ("script", "told"),
    [
        ("select 'a' \\plot", "no numeric values"),
        ("select 1 where false \\plot", "no rows"),
        ("select range from range(100001) \\plot", "limited to 100,000 rows"),
        ("create table t (a int);\n\\plot", "not repeat a write"),
        ("\\plot", "query buffer is empty"),
    ],
)
def test_what_cannot_be_drawn_is_told(shell: Interpreter, capsys: Capture, script: str, told: str) -> None:
    with pytest.raises(StopScript):
        shell.run_text(script)
    assert told in capsys.readouterr().err
