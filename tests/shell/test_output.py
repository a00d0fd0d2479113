"""One result or all later ones can be redirected to a file or a program."""

from __future__ import annotations

import subprocess
from pathlib import Path

import duckdb
import pytest

from duckraft.engine.errors import ProgrammingError
from duckraft.shell.commands import run_command
from duckraft.shell.exceptions import StopScript
from duckraft.shell.formats import BINARY_FORMATS, BY_SUFFIX, FORMATS
from duckraft.shell.interpreter import Interpreter
from tests.shell.support import command_line, environment

pytestmark = pytest.mark.shared_database


def test_every_extension_maps_to_an_existing_format() -> None:
    assert set(BY_SUFFIX.values()) <= {*FORMATS, *BINARY_FORMATS}


@pytest.mark.parametrize("suffix", [".csv", ".tsv", ".json", ".jsonl", ".parquet", ".arrow"])
def test_the_file_extension_selects_the_format(shell: Interpreter, tmp_path: Path, suffix: str) -> None:
    file = tmp_path / f"rows{suffix}"
    run_command(shell, f".once '{file}'")
    shell.run_text("SELECT range AS n, 'ü' AS t FROM range(5000)")
    with duckdb.connect() as plain:
        if suffix == ".arrow":
            import pyarrow as pa

            with pa.OSFile(str(file)) as source:
                plain.register("back", pa.ipc.open_file(source).read_all())
        else:
            plain.execute(
                "CREATE VIEW back AS FROM " + (f"read_csv('{file}')" if suffix == ".tsv" else f"'{file}'")
            )
        assert plain.execute("SELECT count(*), sum(n), min(t), max(t) FROM back").fetchall() == [
            (5000, 12497500, "ü", "ü")
        ]


def test_an_explicit_format_overrides_the_extension(shell: Interpreter, tmp_path: Path) -> None:
    file = tmp_path / "rows.csv"
    shell.settings.format = "jsonl"
    run_command(shell, f"\\o {file}")
    shell.run_text("SELECT 1 AS a; SELECT 2 AS a")
    run_command(shell, "\\o")
    assert file.read_text() == '{"a": 1}\n{"a": 2}\n'


def test_insert_output_names_the_table_after_the_file(shell: Interpreter, tmp_path: Path) -> None:
    run_command(shell, f".once {tmp_path / 'ducks.sql'}")
    shell.run_text("SELECT 1 AS a")
    assert (tmp_path / "ducks.sql").read_text() == 'INSERT INTO "ducks" ("a") VALUES\n(1);\n'


def test_only_the_next_result_is_redirected(
    shell: Interpreter, tmp_path: Path, capfd: pytest.CaptureFixture[str]
) -> None:
    shell.settings.format = "csv"
    run_command(shell, f".once {tmp_path / 'one'}")
    shell.run_text("SELECT 1 AS a; SELECT 2 AS b")
    assert (tmp_path / "one").read_text() == "a\n1\n"
    assert capfd.readouterr().out == "b\n2\n"


def test_a_program_gets_the_rows_as_its_input(shell: Interpreter, tmp_path: Path) -> None:
    run_command(shell, f"\\o | sort -r > '{tmp_path / 'sorted'}'")
    shell.run_text("\\pset format csv\nSELECT unnest([1, 3, 2]) AS a")
    run_command(shell, "\\o")
    assert (tmp_path / "sorted").read_text() == "a\n3\n2\n1\n"


def test_a_parquet_file_takes_one_result(
    shell: Interpreter, tmp_path: Path, capsys: pytest.CaptureFixture[str]
) -> None:
    run_command(shell, f"\\o {tmp_path / 'rows.parquet'}")
    with pytest.raises(StopScript):
        shell.run_text("SELECT INTERVAL 14 MONTH AS i, 1 AS a, 2 AS a; SELECT 2 AS a")
    assert "already contains a result" in capsys.readouterr().err
    run_command(shell, "\\o")
    with duckdb.connect() as plain:
        assert plain.execute(
            f"SELECT CAST(i AS VARCHAR), a, a_1 FROM '{tmp_path / 'rows.parquet'}'"
        ).fetchall() == [("1 year 2 months", 1, 2)]


@pytest.mark.slow
def test_a_mid_stream_error_is_reported_unchanged(shell: Interpreter, tmp_path: Path) -> None:
    run_command(shell, f".once {tmp_path / 'rows.parquet'}")
    with pytest.raises(ProgrammingError) as caught:
        shell.execute("SELECT CASE WHEN range > 90000 THEN error('no more') END AS a FROM range(100000)")
    assert "no more" in caught.value.message


def test_an_unwritable_file_is_reported(shell: Interpreter, tmp_path: Path) -> None:
    with pytest.raises(OSError, match="No such file"):
        run_command(shell, f"\\o {tmp_path}/missing/rows.csv")


@pytest.mark.slow
@pytest.mark.parametrize("form", ["parquet", "arrow"])
def test_a_file_can_be_made_by_standard_output(form: str, tmp_path: Path) -> None:
    file = tmp_path / f"rows.{form}"
    with file.open("w") as stdout:
        subprocess.run(
            command_line("--format", form, "-c", "SELECT 7 AS a"),
            stdout=stdout,
            env=environment(),
            check=True,
        )
    if form == "parquet":
        assert duckdb.connect().execute(f"SELECT a FROM '{file}'").fetchall() == [(7,)]
    else:
        import pyarrow as pa

        with pa.OSFile(str(file)) as source:
            assert pa.ipc.open_file(source).read_all().to_pydict() == {"a": [7]}


@pytest.mark.slow
def test_copying_to_standard_output_leaves_what_was_written_before(tmp_path: Path) -> None:
    commands = ("-c", "\\echo before", "-c", "\\copy (SELECT 7 AS a) TO STDOUT", "-c", "\\echo after")
    with (tmp_path / "all").open("w") as stdout:
        subprocess.run(command_line(*commands), stdout=stdout, env=environment(), check=True)
    assert (tmp_path / "all").read_text() == "before\na\n7\nafter\n"


def test_notices_cannot_inject_terminal_escapes(
    shell: Interpreter, capsys: pytest.CaptureFixture[str]
) -> None:
    shell.output.notice("a\x1b[2J\x9b2J\nb")
    assert capsys.readouterr().err == "a\\x1b[2J\\x9b2J\nb\n"
