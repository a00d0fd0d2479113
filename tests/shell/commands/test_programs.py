"""The shell runs external programs."""

from __future__ import annotations

import pytest

from duckraft.shell.exceptions import StopScript
from duckraft.shell.interpreter import Interpreter


def test_a_program_runs_and_its_output_can_be_used(
    shell: Interpreter, capfd: pytest.CaptureFixture[str]
) -> None:
    shell.run_text("\\! echo 'a; b'\n\\set x `echo c`\n\\echo :x")
    assert capfd.readouterr().out == "a; b\nc\n"


@pytest.mark.parametrize("line", ["\\! exit 3", "\\set x `exit 3`"])
def test_a_program_that_fails_is_an_error(
    shell: Interpreter, capsys: pytest.CaptureFixture[str], line: str
) -> None:
    with pytest.raises(StopScript):
        shell.run_text(line)
    assert "exited with code 3" in capsys.readouterr().err
