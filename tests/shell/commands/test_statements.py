"""Some commands change how the preceding statement runs."""

from __future__ import annotations

import signal
import time
from types import SimpleNamespace

import pytest

from duckraft.shell import exit_codes
from duckraft.shell.exceptions import StopScript
from duckraft.shell.interpreter import Interpreter
from duckraft.shell.runtime import orderly_termination

pytestmark = pytest.mark.shared_database

Capture = pytest.CaptureFixture[str]


@pytest.fixture(autouse=True)
def rows_alone(shell: Interpreter) -> None:
    shell.settings.format, shell.settings.header, shell.settings.quiet = "csv", False, True


def test_watch_repeats_a_statement(shell: Interpreter, capsys: Capture) -> None:
    shell.run_text("create table t (a int);\ninsert into t values (1) \\watch 0 3\nselect count(*) from t;")
    out, err = capsys.readouterr()
    assert out == "3\n"
    assert err.count("every 0 s") == 3


@pytest.mark.internals
def test_ctrl_c_ends_watch_but_not_the_shell(
    shell: Interpreter, capsys: Capture, monkeypatch: pytest.MonkeyPatch
) -> None:
    shell.output.interactive = True
    struck = SimpleNamespace(strftime=time.strftime, sleep=lambda _: signal.raise_signal(signal.SIGINT))
    monkeypatch.setattr("duckraft.shell.commands.statements.time", struck)
    with orderly_termination():
        shell.run_text("select 1 \\watch 60\n\\echo after")
    assert capsys.readouterr().out.splitlines()[-1] == "after"


def test_the_values_of_a_query_are_run(shell: Interpreter, capsys: Capture) -> None:
    shell.run_text(
        "select format('create table t{} (a int); insert into t{} values ({})', i, i, i), null\n"
        "from range(3) t(i) order by i \\gexec\nselect * from t0, t1, t2;"
    )
    assert capsys.readouterr().out == "0,1,2\n"


def test_the_columns_of_a_query_are_shown(shell: Interpreter, capsys: Capture) -> None:
    shell.run_text("select 1 as a, error('never') as b \\gdesc")
    assert [line.split(",")[0] for line in capsys.readouterr().out.splitlines()] == ["a", "b"]


def test_a_statement_is_printed_and_still_runs(shell: Interpreter, capsys: Capture) -> None:
    shell.run_text("\\set n 7\nselect :n \\p\n+ 1;")
    assert capsys.readouterr().out == "select 7\n8\n"


def test_a_statement_that_is_dropped_does_not_run(shell: Interpreter, capsys: Capture) -> None:
    shell.run_text("select 1 from nowhere \\r\nselect 2;")
    assert capsys.readouterr().out == "2\n"


@pytest.mark.parametrize("words", ["soon", "-1", "1 often", "nan"])
def test_invalid_numbers_are_reported(shell: Interpreter, capsys: Capture, words: str) -> None:
    with pytest.raises(StopScript):
        shell.run_text(f"select 1 \\watch {words}")
    assert "expects an interval in seconds and a count" in capsys.readouterr().err
    assert shell.exit_code == exit_codes.USAGE
