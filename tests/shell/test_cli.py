"""The command line determines execution order, output streams and exit codes."""

from __future__ import annotations

import json
import os
import shlex
import signal
import subprocess
import sys
from importlib.util import find_spec
from pathlib import Path
from pkgutil import iter_modules

import pytest

from duckraft.engine import admin
from duckraft.engine.version import __version__
from duckraft.shell import cli, exit_codes

from .support import command_line, environment, run_process

Capture = pytest.CaptureFixture[str]


def test_commands_run_in_order_and_may_hold_several_statements(capsys: Capture) -> None:
    assert (
        cli.run(["-q", "--format", "csv", "--no-header", "-c", "select 1; select 2", "-c", "select 3"]) == 0
    )
    assert capsys.readouterr() == ("1\n2\n3\n", "")


def test_commands_and_files_keep_the_order_of_the_command_line(capsys: Capture, tmp_path: Path) -> None:
    (tmp_path / "a.sql").write_text("select 'a'")
    (tmp_path / "b.sql").write_text("select 'b'")
    steps = ["-c", "select 1", "-f", f"{tmp_path}/a.sql", "-c", "select 2", "--file", f"{tmp_path}/b.sql"]
    assert cli.run(["--format", "tsv", "--no-header", *steps]) == 0
    assert capsys.readouterr().out == "1\na\n2\nb\n"


def test_version(capsys: Capture) -> None:
    assert cli.run(["--version"]) == 0
    assert capsys.readouterr().out == f"duckraft {__version__}\n"


def test_help_names_the_tour_and_the_exit_codes(capsys: Capture) -> None:
    assert cli.run(["--help"]) == 0
    out = capsys.readouterr().out
    assert cli.run(["help"]) == 0
    assert capsys.readouterr().out == out
    assert "duckraft tour" in " ".join(out.split())
    assert "3 SQL error" in out
    assert cli.run(["tour", "--help"]) == 0
    assert "--no-pause" in capsys.readouterr().out


@pytest.mark.parametrize(
    "arguments",
    [
        ["--no-such-option"],
        ["--format", "xml", "-c", "select 1"],
        ["-f", "missing.sql"],
        ["--shards", "0", "-c", "select 1"],
        ["a", "b"],
        ["--shards", "2", "tour"],
        ["-c", "\\nonsense"],
        ["-c", "\\i missing.sql"],
        ["--output", "missing/folder/x.csv", "-c", "select 1"],
        ["tour", "--no-such-option"],
    ],
)
def test_wrong_usage_and_missing_files_exit_with_1(
    arguments: list[str], capsys: Capture, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.chdir(tmp_path)
    assert cli.run(arguments) == exit_codes.USAGE
    out, err = capsys.readouterr()
    assert out == ""
    assert "Error" in err or "ERROR" in err
    assert list(tmp_path.iterdir()) == []


def test_sql_after_the_path_gets_a_usage_hint(capsys: Capture) -> None:
    assert cli.run(["shop", "select 1"]) == exit_codes.USAGE
    assert "unexpected argument 'select 1': use -c for SQL" in capsys.readouterr().err


def test_a_missing_file_is_found_before_anything_runs(capsys: Capture) -> None:
    assert cli.run(["-c", "select 1", "-f", "missing.sql"]) == exit_codes.USAGE
    assert capsys.readouterr().out == ""


def test_an_sql_error_exits_with_3_and_stops(capsys: Capture) -> None:
    assert cli.run(["-c", "select * from missing", "-c", "select 1"]) == exit_codes.SQL_ERROR
    out, err = capsys.readouterr()
    assert out == ""
    assert err.startswith("<command>:1:15: 42P01: ")


def test_an_ignored_sql_error_still_exits_with_3(capsys: Capture) -> None:
    steps = ["-c", "selec", "-c", "select 1"]
    assert cli.run(["--on-error", "continue", "--format", "csv", *steps]) == exit_codes.SQL_ERROR
    assert capsys.readouterr().out == "1\n1\n"


def test_a_database_that_cannot_be_opened_exits_with_2(capsys: Capture, tmp_path: Path) -> None:
    (tmp_path / "file").write_text("no database")
    assert cli.run([str(tmp_path / "file"), "-c", "select 1"]) == exit_codes.NO_DATABASE
    out, err = capsys.readouterr()
    assert out == ""
    assert err.startswith("ERROR")


@pytest.mark.slow
def test_a_database_in_a_directory_is_kept(capsys: Capture, tmp_path: Path) -> None:
    path = str(tmp_path / "flights")
    create = "create table t (a int primary key); insert into t select * from range(10)"
    assert cli.run([path, "--shards", "3", "-c", create]) == 0
    assert cli.run([path, "--format", "jsonl", "-c", "select count(*)::int as n from t"]) == 0
    assert capsys.readouterr().out == '{"n": 10}\n'


def test_a_directory_called_tour_is_reached_by_its_path(
    capsys: Capture, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.chdir(tmp_path)
    assert cli.run(["./tour", "-c", "select 1"]) == exit_codes.SUCCESS
    assert (tmp_path / "tour").is_dir()


def test_rows_can_go_to_a_file(capsys: Capture, tmp_path: Path) -> None:
    file = tmp_path / "out.json"
    assert cli.run(["-o", str(file), "--format", "json", "-c", "select 1 as a"]) == 0
    assert json.loads(file.read_text()) == [{"a": 1}]
    assert capsys.readouterr().out == ""


@pytest.mark.slow
def test_standard_input_is_a_script() -> None:
    done = run_process(["--format", "csv"], stdin="select 1 as a;\nselect\n  * from missing;\nselect 2;")
    assert done.returncode == exit_codes.SQL_ERROR
    assert done.stdout == "a\n1\n"
    assert done.stderr.startswith("<stdin>:3:10: 42P01: ")


@pytest.mark.slow
def test_a_dash_is_standard_input() -> None:
    done = run_process(["--format", "csv", "-c", "select 1 as a", "-f", "-"], stdin="select 'ü' as b")
    assert (done.returncode, done.stdout) == (0, "a\n1\nb\nü\n")


@pytest.mark.slow
def test_non_text_input_is_rejected() -> None:
    done = run_process([], stdin=b"select '\xff';\n")
    assert (done.returncode, done.stdout) == (exit_codes.USAGE, "")
    assert done.stderr == "ERROR: standard input is not UTF-8: it looks like Windows-1252\n"


@pytest.mark.slow
def test_a_statement_on_standard_input_runs_before_the_next_is_written() -> None:
    with subprocess.Popen(
        command_line("--format", "csv", "--no-header"),
        stdin=subprocess.PIPE,
        stdout=subprocess.PIPE,
        env=environment(),
        text=True,
        bufsize=1,
    ) as process:
        assert process.stdin is not None
        assert process.stdout is not None
        process.stdin.write("select 41;\n")
        assert process.stdout.readline() == "41\n"
        process.stdin.write("select 42;\n")
        assert process.stdout.readline() == "42\n"
        process.stdin.close()
        assert process.wait(30) == 0


@pytest.mark.slow
@pytest.mark.parametrize("arguments", [["-c", "select 1"], ["-f", "-"], []])
def test_interactive_modules_are_not_imported_for_scripts(arguments: list[str]) -> None:
    program = (
        "import sys\n"
        "from duckraft.shell import cli\n"
        f"assert cli.run({arguments!r}) == 0\n"
        "loaded = {'prompt_toolkit', 'rich', 'pygments', 'pandas', 'wcwidth'} & set(sys.modules)\n"
        "assert not loaded, loaded\n"
    )
    subprocess.run(
        [sys.executable, "-c", program],
        input=b"select 1;",
        check=True,
        env=environment(),
        capture_output=True,
    )


@pytest.mark.slow
def test_a_small_query_loads_only_what_it_needs() -> None:
    """Each of these modules takes 2 ms or more to import. `python -X importtime` shows what imported it."""
    unneeded = ["duckdb", "pyarrow", "numpy", "sqlglot", "importlib.metadata", "logging", "hashlib", "socket"]
    unneeded += ["subprocess", "concurrent.futures", "asyncio", "duckraft.proxy", "duckraft.shell.commands"]
    always_needed = ("measurements", "system_tables")
    parts = (
        *(f"admin.{one.name}" for one in iter_modules(admin.__path__) if one.name not in always_needed),
        "backup",
        "consensus.coordination.store",
        "dbapi",
        "postgres",
        "planner.plan",
        "consensus.raft",
        "cluster.replication",
    )
    unneeded += [f"duckraft.engine.{name}" for name in parts]
    assert all(map(find_spec, unneeded))
    program = (
        "import sys\n"
        "from duckraft.shell import cli\n"
        "cli.run(['--format', 'csv', '-c', 'select 1 as n'])\n"
        f"print([name for name in {unneeded} if name in sys.modules])"
    )
    done = subprocess.run([sys.executable, "-c", program], env=environment(), capture_output=True, check=True)
    assert done.stdout == b"n\n1\n[]\n"


@pytest.mark.slow
@pytest.mark.parametrize(
    ("sql", "code", "out", "err"),
    [
        ("SELECT INTERVAL 1 MONTH AS i", 0, "i\n1 month\n", ""),
        ("PIVOT (SELECT 1 AS a, DATE 'infinity' AS d) ON a USING max(d)", 0, "1\ninfinity\n", ""),
        ("SELECT 1, nosuch", 3, "", "<command>:1:11: 42703"),
    ],
)
def test_the_first_query_of_a_process_behaves_like_later_ones(
    sql: str, code: int, out: str, err: str
) -> None:
    """The first query's columns are resolved differently, and Arrow's dependencies are not yet imported."""
    done = run_process(["--format", "csv", "-c", sql])
    assert (done.returncode, done.stdout, done.stderr[: len(err)]) == (code, out, err)


def test_exit_handlers_run_before_the_process_ends() -> None:
    program = (
        "import atexit, sys\n"
        "from duckraft.shell import __main__, cli\n"
        "cli.main = lambda: (atexit.register(print, 'done', end=''), sys.exit(3))\n"
        "__main__.main()"
    )
    done = subprocess.run(
        [sys.executable, "-c", program], env=environment(), capture_output=True, check=False
    )
    assert (done.returncode, done.stdout, done.stderr) == (3, b"done", b"")


@pytest.mark.slow
def test_a_broken_pipe_exits_quietly() -> None:
    with subprocess.Popen(
        command_line("--format", "csv", "-c", "from range(10_000_000)", "-c", "select 'never'"),
        stdout=subprocess.PIPE,
        stderr=subprocess.PIPE,
        env=environment(),
    ) as process:
        assert process.stdout is not None
        assert process.stderr is not None
        assert process.stdout.readline() == b"range\n"
        process.stdout.close()
        assert process.stderr.read() == b""
        assert process.wait(30) == exit_codes.BROKEN_PIPE


@pytest.mark.slow
@pytest.mark.parametrize(
    ("number", "exit_code"), [(signal.SIGINT, exit_codes.INTERRUPTED), (signal.SIGTERM, 128 + signal.SIGTERM)]
)
def test_a_signal_cancels_a_script(number: signal.Signals, exit_code: int, tmp_path: Path) -> None:
    endless = "select count(*) from range(10_000_000_000) a(x), range(1000) b(y) where hash(x, y) = 42"
    with subprocess.Popen(
        command_line(str(tmp_path / "db"), "--echo", "-c", "select 1", "-c", endless, "-c", "select 'never'"),
        stdout=subprocess.PIPE,
        stderr=subprocess.PIPE,
        env=environment(),
        text=True,
    ) as process:
        assert process.stdout is not None
        assert process.stderr is not None
        # The echo of the endless statement comes just before it runs.
        while "range" not in process.stderr.readline():
            assert process.poll() is None
        os.kill(process.pid, number)
        out, err = process.communicate(timeout=30)
    assert process.returncode == exit_code
    assert "never" not in out + err
    assert "Traceback" not in err
    assert run_process([str(tmp_path / "db"), "-c", "select 1"]).returncode == 0


def test_an_unexpected_exception_prints_no_traceback(
    capsys: Capture, monkeypatch: pytest.MonkeyPatch
) -> None:
    def fail(arguments: list[str]) -> int:
        raise KeyError("lost")

    monkeypatch.setattr(cli, "run", fail)
    with pytest.raises(SystemExit) as raised:
        cli.main()
    assert raised.value.code == exit_codes.BUG
    err = capsys.readouterr().err
    assert err.startswith("ERROR XX000: KeyError: 'lost'")
    assert "Traceback" not in err


def test_variables_are_set_by_options(capsys: Capture) -> None:
    steps = ["-v", "x=a=b", "--variable", "t=pg_class", "-c", "select :'x' as x where :{?t}"]
    assert cli.run(["--format", "csv", *steps]) == 0
    assert capsys.readouterr().out == "x\na=b\n"


@pytest.mark.parametrize("definition", ["x", "a b=1", "QUIET=perhaps"])
def test_an_invalid_variable_is_reported(definition: str, capsys: Capture) -> None:
    assert cli.run(["-v", definition, "-c", "select 1"]) == exit_codes.USAGE
    assert definition in capsys.readouterr().err


@pytest.mark.parametrize(("script", "code"), [("\\q 7", 7), ("\\q", 0), ("\\if 1 \\q 0 \\endif", 0)])
def test_a_script_gives_its_exit_code(script: str, code: int, capsys: Capture) -> None:
    assert cli.run(["-c", script, "-c", "select 'never'"]) == code
    assert capsys.readouterr().out == ""


def test_a_timeout_has_an_exit_code_of_its_own(capsys: Capture) -> None:
    endless = "select count(*) from range(10_000_000_000) a(x), range(1000) b(y) where hash(x, y) = 42"
    assert cli.run(["-q", "-c", f"set statement_timeout = '50ms'; {endless}"]) == exit_codes.TIMEOUT
    assert "<command>:1:" in capsys.readouterr().err


@pytest.mark.slow
def test_a_read_only_shell_changes_nothing(capsys: Capture, tmp_path: Path) -> None:
    path = str(tmp_path / "db")
    assert cli.run([path, "--read-only", "-c", "select 1"]) == exit_codes.NO_DATABASE
    assert list(tmp_path.iterdir()) == []
    assert cli.run([path, "-c", "create table t (a int)"]) == 0
    for change in ("insert into t values (1)", "create table u (a int)", "drop table t"):
        assert cli.run([path, "--read-only", "-c", change]) == exit_codes.SQL_ERROR
        assert "25006" in capsys.readouterr().err
    assert cli.run([path, "--read-only", "-c", "from t"]) == 0


@pytest.mark.slow
@pytest.mark.parametrize(
    "script",
    [
        *("\\s", "\\! ls", "\\i a.sql", "\\o a.csv", "\\c other", "\\copy t to a.csv", "\\set x `ls`"),
        *("from read_csv('a.csv')", "copy (select 1) to 'a.csv'", "install httpfs"),
    ],
)
def test_a_safe_shell_uses_no_files_and_programs(
    script: str, capsys: Capture, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.chdir(tmp_path)
    (tmp_path / "a.csv").write_text("a\n1\n")
    assert cli.run(["--safe", "-c", "create table t (a int); insert into t values (1)"]) == 0
    assert cli.run(["--safe", "-c", script]) in (exit_codes.USAGE, exit_codes.SQL_ERROR)
    err = capsys.readouterr().err
    assert "--safe" in err or "42501" in err
    assert (tmp_path / "a.csv").read_text() == "a\n1\n"


def test_a_safe_shell_needs_a_database_without_users(capsys: Capture, tmp_path: Path) -> None:
    path = str(tmp_path / "db")
    assert cli.run([path, "-c", "create user ada password 'correct horse'"]) == 0
    assert cli.run([path, "--safe", "-c", "select 1"]) == exit_codes.NO_DATABASE
    assert "without users" in capsys.readouterr().err


def test_colour_can_be_forced_on_or_off(capsys: Capture, monkeypatch: pytest.MonkeyPatch) -> None:
    for variable in ("NO_COLOR", "FORCE_COLOR"):
        monkeypatch.setenv(variable, "")
    for choice, is_coloured in (("auto", False), ("always", True), ("never", False)):
        assert cli.run(["--color", choice, "-c", "select wrong"]) == exit_codes.SQL_ERROR
        assert ("\x1b[" in capsys.readouterr().err) == is_coloured


@pytest.mark.slow
@pytest.mark.parametrize(
    ("stdin", "code"),
    [
        (b"select 1;\x00\x01 select", exit_codes.SQL_ERROR),
        (b"\x7fELF\x02\x01\xff\xfe", exit_codes.USAGE),
        ("select 1;".encode("utf-16"), exit_codes.USAGE),
    ],
)
def test_invalid_standard_input_is_rejected_cleanly(stdin: bytes, code: int) -> None:
    done = run_process([], stdin=stdin)
    assert done.returncode == code
    assert "Traceback" not in done.stderr
    assert "\x00" not in done.stderr


@pytest.mark.slow
def test_closed_streams_are_treated_as_empty() -> None:
    program = shlex.join(command_line("-c", "select 1"))
    done = subprocess.run(["sh", "-c", f"{program} <&- >&- 2>&-"], env=environment(), check=False)
    assert done.returncode == 0


@pytest.mark.slow
def test_a_format_may_have_the_name_of_other_shells() -> None:
    assert run_process(["--format", "line", "-c", "SELECT 1 AS a"]).stdout == "a = 1\n"
