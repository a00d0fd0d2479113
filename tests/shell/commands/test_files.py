"""File commands read scripts and redirect output."""

from __future__ import annotations

from contextlib import suppress
from pathlib import Path

import pytest

from duckraft.shell.exceptions import Quit, StopScript
from duckraft.shell.interpreter import Interpreter

pytestmark = pytest.mark.shared_database


def test_results_go_to_a_file_and_back(
    shell: Interpreter, capsys: pytest.CaptureFixture[str], tmp_path: Path
) -> None:
    file = tmp_path / "result.csv"
    shell.run_text(f".mode csv\n\\o {file}\nselect 'é' as a;\n\\echo done\n\\o\nselect 2 as b;")
    assert file.read_text(encoding="utf-8") == "a\né\ndone\n"
    assert capsys.readouterr().out == "b\n2\n"


def test_a_statement_is_run_by_g_into_a_file(shell: Interpreter, tmp_path: Path) -> None:
    shell.run_text(f"SELECT 1 AS a \\g {tmp_path / 'one.csv'}\n\\g {tmp_path / 'again.csv'}")
    assert (tmp_path / "one.csv").read_text() == (tmp_path / "again.csv").read_text() == "a\n1\n"


def test_gx_uses_expanded_display_once(shell: Interpreter, capsys: pytest.CaptureFixture[str]) -> None:
    shell.run_text("SELECT 1 AS a \\gx\n\\g")
    assert capsys.readouterr().out == "a = 1\n a\n---\n 1\n"


@pytest.mark.parametrize(("end", "shown"), [("\\q", "1\nafter\n"), ("\\q 3", "1\n")])
def test_q_ends_the_current_script_and_with_a_code_exits_the_shell(
    shell: Interpreter, capsys: pytest.CaptureFixture[str], tmp_path: Path, end: str, shown: str
) -> None:
    (tmp_path / "inner.sql").write_text(f"\\echo 1\n{end}\n\\echo 2\n")
    with suppress(Quit):
        shell.run_text(f"\\i {tmp_path / 'inner.sql'}\n\\echo after")
    assert capsys.readouterr().out == shown


def test_a_file_of_g_does_not_stay_for_the_next_statement(
    shell: Interpreter, tmp_path: Path, capsys: pytest.CaptureFixture[str]
) -> None:
    shell.settings.stop_on_error = False
    shell.run_text(f"SELECT nosuch \\g {tmp_path / 'one.csv'}\nSELECT 2 AS b;")
    assert capsys.readouterr().out == " b\n---\n 2\n"


@pytest.mark.parametrize(
    "command", ["\\g FILE", "\\gx | cat > FILE", ".once FILE", "\\o FILE", "\\copy t TO FILE"]
)
def test_a_safe_shell_writes_no_files(
    shell: Interpreter, tmp_path: Path, capsys: pytest.CaptureFixture[str], command: str
) -> None:
    shell.settings.safe = True
    with pytest.raises(StopScript):
        shell.run_text("SELECT 1;\n" + command.replace("FILE", str(tmp_path / "rows")))
    assert "--safe" in capsys.readouterr().err
    assert list(tmp_path.iterdir()) == []


def test_files_are_looked_for_in_another_directory(
    shell: Interpreter, capsys: pytest.CaptureFixture[str], tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.chdir(tmp_path)
    (tmp_path / "data").mkdir()
    (tmp_path / "data" / "one.csv").write_text("a\n1\n")
    shell.run_text(".mode csv\n\\cd data\nFROM 'one.csv';")
    assert capsys.readouterr().out == "a\n1\n"
    monkeypatch.setenv("HOME", str(tmp_path))
    shell.run_text(".cd")
    assert Path.cwd() == tmp_path
