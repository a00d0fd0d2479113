"""The plot command draws a result."""

from __future__ import annotations

import pytest

from duckraft.shell.exceptions import StopScript
from duckraft.shell.interpreter import Interpreter

Capture = pytest.CaptureFixture[str]


def test_the_preceding_query_is_plotted(shell: Interpreter, capsys: Capture) -> None:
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
def test_an_unplottable_result_is_reported(
    shell: Interpreter, capsys: Capture, script: str, told: str
) -> None:
    with pytest.raises(StopScript):
        shell.run_text(script)
    assert told in capsys.readouterr().err
