"""Commands set, list and unset variables."""

from __future__ import annotations

import io

import pytest

from duckraft.shell.exceptions import StopScript
from duckraft.shell.interpreter import Interpreter

pytestmark = pytest.mark.shared_database

Capture = pytest.CaptureFixture[str]


def test_variables_are_set_listed_and_unset(shell: Interpreter, capsys: Capture) -> None:
    shell.run_text("\\set a 'New ' Zealand\n\\set b :a\n\\set\n\\unset a\n\\set")
    assert capsys.readouterr().out == "a = 'New Zealand'\nb = 'New Zealand'\nb = 'New Zealand'\n"


def test_a_variable_may_hold_statements(shell: Interpreter, capsys: Capture) -> None:
    shell.settings.format, shell.settings.header = "csv", False
    shell.run_text("\\set both 'select 1; select 2'\n:both;")
    assert capsys.readouterr().out == "1\n2\n"


def test_the_row_of_a_query_sets_variables(shell: Interpreter, capsys: Capture) -> None:
    shell.run_text(
        "\\set f_c before\n"
        "select 42 as a, 'x y' as b, null as c, true as d, [1.5, null] as e \\gset f_\n"
        "\\echo :f_a :'f_b' :{?f_c} :f_d :f_e"
    )
    assert capsys.readouterr().out == "42 'x y' FALSE true [1.5, NULL]\n"


def test_the_preceding_statement_may_end_with_a_semicolon(shell: Interpreter, capsys: Capture) -> None:
    shell.run_text("select 42 as a;\n\\gset\n\\echo :a")
    assert capsys.readouterr().out.endswith("42\n")


@pytest.mark.parametrize(
    ("script", "message"),
    [
        (
            "select 1 as a where false \\gset",
            "a.sql:1:27: ERROR: \\gset requires exactly one row, but the query returned none",
        ),
        (
            "from range(10) \\gset",
            "a.sql:1:16: ERROR: \\gset requires exactly one row, but the query returned more",
        ),
        ("\n\\gset", "a.sql:2:1: ERROR: query buffer is empty"),
        ("select\n  wrong \\gset", "a.sql:2:3: 42703: "),
        ('select 1 as "a b" \\gset', 'invalid variable name "a b"'),
        ("\\set QUIET perhaps", "QUIET must be on or off, not perhaps"),
        ("\\unset QUIET", "QUIET is a shell setting"),
    ],
)
def test_usage_errors_are_reported(shell: Interpreter, capsys: Capture, script: str, message: str) -> None:
    with pytest.raises(StopScript):
        shell.run_text(script, "a.sql")
    assert message in capsys.readouterr().err


def test_a_value_can_be_asked_for(
    shell: Interpreter, capsys: Capture, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr("sys.stdin", io.StringIO("2013\n"))
    shell.run_text("\\prompt 'Which\x1b[2J year? ' year\n\\warn :year")
    assert capsys.readouterr() == ("", "Which\\x1b[2J year? 2013\n")
