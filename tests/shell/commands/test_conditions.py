"""Conditional commands select which parts of a script run."""

from __future__ import annotations

import pytest

from duckraft.shell import exit_codes
from duckraft.shell.exceptions import StopScript
from duckraft.shell.interpreter import Interpreter

pytestmark = pytest.mark.shared_database

Capture = pytest.CaptureFixture[str]

LADDER = """
\\if {0}
  \\echo a
  \\if true \\echo inner \\endif
\\elif {1}
  \\echo b
\\else
  \\echo c
\\endif
\\echo end
"""


@pytest.mark.parametrize(
    ("first", "second", "printed"),
    [
        ("on", "yes", "a inner end"),
        ("0", "TRUE", "b end"),
        ("no", "off", "c end"),
        ("1", "wrong", "a inner end"),
    ],
)
def test_one_branch_runs(shell: Interpreter, capsys: Capture, first: str, second: str, printed: str) -> None:
    shell.run_text(LADDER.format(first, second))
    assert capsys.readouterr().out.split() == printed.split()


def test_a_skipped_branch_may_contain_anything(shell: Interpreter, capsys: Capture) -> None:
    shell.run_text("\\if 0\nselec;\n\\nonsense it's\n\\i 'missing\n\\q\n\\! exit 1\n\\endif\n\\echo end")
    assert capsys.readouterr() == ("end\n", "")


def test_a_default_on_one_line(shell: Interpreter) -> None:
    for value in ("1", "2"):
        shell.run_text(f"\\if :{{?x}} \\else \\set x {value} \\endif")
    assert shell.settings.variables["x"] == "1"


def test_a_condition_can_appear_inside_a_statement(shell: Interpreter, capsys: Capture) -> None:
    shell.settings.format, shell.settings.header = "csv", False
    shell.run_text("select 1\n\\if 0\n + 'wrong'\n\\else\n + 10\n\\endif\n + 100;")
    assert capsys.readouterr().out == "111\n"


@pytest.mark.parametrize(
    ("script", "message"),
    [
        ("\\if maybe\n\\endif", 'invalid condition "maybe": expected true or false'),
        ("\\endif", "\\endif without \\if"),
        ("\\else", "\\else without \\if"),
        ("\\if 1\n\\else\n\\else\n\\endif", "\\else after \\else"),
        ("\\if 1\n\\else\n\\elif 1\n\\endif", "\\elif after \\else"),
        ("\\if 1\nselect 1;", "\\if without \\endif"),
    ],
)
def test_malformed_conditional_blocks_are_reported(
    shell: Interpreter, capsys: Capture, script: str, message: str
) -> None:
    with pytest.raises(StopScript):
        shell.run_text(script, "a.sql")
    assert message in capsys.readouterr().err
    assert shell.exit_code == exit_codes.USAGE


def test_a_condition_that_cannot_matter_runs_no_program(
    shell: Interpreter, capsys: Capture, tmp_path
) -> None:
    touch = f"`touch {tmp_path}/ran; echo 1`"
    shell.run_text(
        f"\\if 0\n\\if {touch}\n\\endif\n\\elif `echo 1`\n\\echo yes\n\\elif {touch}\n\\endif", "a.sql"
    )
    assert (capsys.readouterr().out, (tmp_path / "ran").exists()) == ("yes\n", False)
