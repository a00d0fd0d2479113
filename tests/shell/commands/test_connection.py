"""Connection commands show and change the shell's database."""

from __future__ import annotations

from collections.abc import Iterator
from pathlib import Path

import pytest

from duckraft.shell.commands.registry import run_command
from duckraft.shell.exceptions import CommandError
from duckraft.shell.interpreter import Interpreter
from duckraft.shell.output import Output
from duckraft.shell.program import open_database
from duckraft.shell.settings import Settings

Capture = pytest.CaptureFixture[str]


@pytest.fixture
def shell() -> Iterator[Interpreter]:
    """Provide a shell that closes its last database on exit, as the program does."""
    settings = Settings(format="csv", header=False, quiet=True)
    database, place = open_database(None, 2, settings)
    interpreter = Interpreter(database, settings, Output(settings), place, run_command)
    yield interpreter
    interpreter.close()
    interpreter.database.close()


def test_conninfo_shows_what_the_session_may_do(shell: Interpreter, capsys: Capture) -> None:
    shell.settings.read_only = True
    shell.run_text("begin;\n\\conninfo")
    assert capsys.readouterr().out == (
        "Connected to an in-memory database, in this process. The transaction is open. The session is read-only.\n"
    )


@pytest.mark.slow
def test_the_shell_switches_to_another_database(shell: Interpreter, capsys: Capture, tmp_path: Path) -> None:
    shell.run_text(f"create table t (a int);\n\\c {tmp_path}/db\ncreate table u (a int);\n\\dt")
    out, err = capsys.readouterr()
    assert out.startswith("main,u,")
    assert err == f"Connected to the database in {tmp_path}/db, in this process.\n"
    shell.run_text(f"set statement_timeout = '5s';\n\\c\nshow statement_timeout;\n\\c {tmp_path}/db\n\\dt")
    assert capsys.readouterr().out.startswith("0\nmain,u,")
    shell.run_text(".open :memory:\n\\dt")
    assert capsys.readouterr().out == ""


def test_a_new_session_has_the_same_database_in_memory(shell: Interpreter, capsys: Capture) -> None:
    shell.run_text("create table t (a int);\n\\c\n\\dt")
    assert capsys.readouterr().out.startswith("main,t,")


@pytest.mark.slow
def test_a_failed_connect_keeps_the_current_database(
    shell: Interpreter, capsys: Capture, tmp_path: Path
) -> None:
    (tmp_path / "file").write_text("no database")
    shell.settings.stop_on_error = False
    shell.run_text(f"create table t (a int);\n\\c {tmp_path}/file\n\\dt")
    out, err = capsys.readouterr()
    assert out.startswith("main,t,")
    assert "ERROR" in err


def test_a_transaction_is_not_left_behind(shell: Interpreter) -> None:
    shell.run_text("begin;")
    with pytest.raises(CommandError, match="COMMIT or ROLLBACK"):
        run_command(shell, "\\c")


def test_the_open_database_is_known_from_any_directory(
    shell: Interpreter, capsys: Capture, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.chdir(tmp_path)
    (tmp_path / "elsewhere").mkdir()
    shell.run_text("\\c db\ncreate table t (a int);\n\\cd elsewhere\n\\c ../db\n\\dt")
    assert capsys.readouterr().out.startswith("main,t,")


def test_a_password_is_asked_for_twice_before_it_is_changed(
    shell: Interpreter, monkeypatch: pytest.MonkeyPatch
) -> None:
    typed = iter(["one", "two", "it's", "it's"])
    monkeypatch.setattr("getpass.getpass", lambda _: next(typed))
    monkeypatch.setattr("sys.stdin.isatty", lambda: True, raising=False)
    shell.run_text("CREATE USER ada")
    with pytest.raises(CommandError, match="passwords did not match"):
        run_command(shell, "\\password ada")
    assert shell.query("SELECT has_password FROM duckraft.users WHERE user_name = 'ada'") == [(False,)]
    shell.place = "duckraft://ada@127.0.0.1"
    run_command(shell, "\\password")
    assert shell.query("SELECT has_password FROM duckraft.users WHERE user_name = 'ada'") == [(True,)]
