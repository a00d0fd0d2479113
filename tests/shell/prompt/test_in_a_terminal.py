"""The real interactive shell is tested through keystrokes and screen contents."""

from __future__ import annotations

import signal
from collections.abc import Iterator
from pathlib import Path

import pytest

from duckraft.engine.database import Database
from duckraft.proxy.limits import Limits
from duckraft.proxy.lines.connection import LinesConnection
from tests.proxy.server_thread import serving
from tests.shell.terminal import CTRL_C, CTRL_D, ENTER, TAB, Terminal

LEFT = "\x1b[D"
PLAIN = ("--format=csv", "--no-header")
"""Results are easy to wait for."""


@pytest.fixture(scope="module")
def started(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Terminal]:
    """Start one shell for most of the tests, since startup is slow."""
    with Terminal(*PLAIN, state=tmp_path_factory.mktemp("state")) as terminal:
        terminal.wait_for_end("duckraft>")
        terminal.send(f"create table if not exists ducks (id int, weight double);{ENTER}")
        terminal.wait_for_end("CREATE TABLE\nduckraft>")
        terminal.send(f"select d.we from ducks d{LEFT * 13}")

        def opens() -> bool:
            terminal.send("i\x7f")  # Until the names are read, which no key waits for.
            return "DOUBLE" in terminal.text

        terminal.wait_until(opens, "a menu")
        terminal.send(CTRL_C)
        terminal.wait_for_end("\nduckraft>")
        yield terminal


@pytest.fixture
def terminal(started: Terminal) -> Terminal:
    """Provide the shared shell with a clear screen and an empty line."""
    started.resize(100, 30)
    started.send(f"{CTRL_C}\x0c")
    started.wait_until(lambda: started.text == "duckraft>", "an empty screen")
    return started


def test_a_statement_is_typed_and_run(terminal: Terminal) -> None:
    terminal.send(f"select 40 + ({ENTER}2);")
    terminal.wait_for("duckraft> select 40 + (\n       (> 2);")
    terminal.send(ENTER)
    terminal.wait_for_end("\n42\nduckraft>")


def test_an_empty_prompt_leaves_the_whole_result_on_the_screen(terminal: Terminal) -> None:
    terminal.send(f"from range(27);{ENTER}")
    terminal.wait_for_end("\n26\nduckraft>")
    assert terminal.text.startswith("duckraft> from range(27);\n0\n")


def test_the_menu_opens_while_typing_and_tab_takes_from_it(terminal: Terminal) -> None:
    terminal.send(f"select d.weig from ducks d{LEFT * 13}h")
    terminal.wait_for("DOUBLE")
    terminal.send(TAB)
    terminal.wait_for("select d.weight from ducks d")


def test_a_quick_tab_is_not_lost(terminal: Terminal) -> None:
    terminal.send(f"select * from ducks d join ducks e on {TAB}")
    terminal.wait_for("d.id = e.id")


@pytest.mark.slow
def test_ctrl_c_cancels_what_runs_and_keeps_the_session(terminal: Terminal) -> None:
    terminal.send(f"begin;{ENTER}")
    terminal.wait_for_end("duckraft*>")
    terminal.send("select 'it begins'; ")
    terminal.send(f"select sum(a.range * b.range) from range(10000000) a, range(1000000) b;{ENTER}")
    terminal.wait_for("\nit begins")
    terminal.send(CTRL_C)
    terminal.wait_for("Canceled.")
    terminal.send(f"rollback;{ENTER}")
    terminal.wait_for_end("ROLLBACK\nduckraft>")


@pytest.mark.slow
def test_many_ctrl_cs_do_not_end_the_shell(terminal: Terminal) -> None:
    terminal.send("select 'it begins'; ")
    terminal.send(f"select sum(a.range * b.range) from range(10000000) a, range(1000000) b;{ENTER}")
    terminal.wait_for("\nit begins")
    for _ in range(200):
        terminal.send(CTRL_C)
    # No more than that: with each of them the terminal may drop what was just written, be it `Canceled.` or a newline.
    terminal.wait_for_end("duckraft>")
    terminal.send(f"select 6 * 7;{ENTER}")
    terminal.wait_for_end("\n42\nduckraft>")


def test_a_statement_of_several_lines_is_found_in_the_history(terminal: Terminal) -> None:
    terminal.send(f"select 'looked for',{ENTER}7,{ENTER}8;{ENTER}")
    terminal.wait_for_end("\nlooked for,7,8\nduckraft>")
    terminal.send("\x12looked")
    terminal.wait_for("I-search backward: looked")
    terminal.send(f"{ENTER}{ENTER}")
    terminal.wait_until(lambda: terminal.text.count("looked for,7,8") == 2, "the same again")


def test_a_window_may_change_its_size(terminal: Terminal) -> None:
    terminal.send("select 'a text that is longer than the new window is wide'")
    terminal.wait_for("wide'")
    terminal.resize(40, 20)
    terminal.wait_for("select 'a text that is longer\n")
    terminal.send(f";{ENTER}")
    terminal.wait_for_end("wide\nduckraft>")


@pytest.mark.slow
def test_ten_thousand_pasted_lines_run_as_one_text(terminal: Terminal) -> None:
    terminal.paste("select count(*) from (values\n" + "(1),\n" * 9_998 + "(1));")
    terminal.wait_for("(1));")
    terminal.send(ENTER)
    terminal.wait_for_end("\n9999\nduckraft>")


@pytest.mark.slow
def test_the_shell_fails_over_and_reports_lost_session_state(tmp_path: Path) -> None:
    with Database.open(shards=1) as database, serving(database, LinesConnection) as second:
        with serving(database, LinesConnection, limits=Limits(drain_timeout_s=0.1)) as first:
            url = f"duckraft://ada@127.0.0.1:{first.port},127.0.0.1:{second.port}"
            terminal = Terminal(url, *PLAIN, state=tmp_path, columns=200)
            terminal.wait_for_end(f"ada@127.0.0.1:{first.port}>")
            terminal.send(f"set consistency = 'weak'; create temp table t (a int); begin;{ENTER}")
            terminal.wait_for_end(f"ada@127.0.0.1:{first.port} (weak)*>")
        with terminal:
            terminal.send(f"delete from t;{ENTER}")
            terminal.wait_for("The statement was not run because it was part of that transaction.")
            terminal.wait_for_end(f"ada@127.0.0.1:{second.port}> delete from t;")
            assert "the open transaction; the settings consistency; the temporary tables t." in terminal.text
            terminal.send(f"{CTRL_C}select 7;{ENTER}")
            terminal.wait_for_end(f"\n7\nada@127.0.0.1:{second.port}>")
            terminal.send(CTRL_D)
            assert terminal.end() == 0, terminal.text


@pytest.mark.slow
def test_a_window_of_one_column_can_be_used(tmp_path: Path) -> None:
    with Terminal("--quiet", *PLAIN, state=tmp_path, columns=1, lines=10) as terminal:
        terminal.send(f"select 6 * 7;{ENTER}")
        terminal.wait_for("4\n2")
        terminal.send(f"\\q{ENTER}")
        assert terminal.end() == 0


@pytest.mark.slow
def test_a_lost_terminal_ends_the_shell(tmp_path: Path) -> None:
    terminal = Terminal(state=tmp_path)
    terminal.wait_for_end("duckraft>")
    terminal.terminate()
    assert terminal.end() == 128 + signal.SIGHUP
