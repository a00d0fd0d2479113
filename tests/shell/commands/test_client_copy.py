"""\\copy uses local files, whether the database is embedded or remote."""

from __future__ import annotations

import subprocess
from collections.abc import Iterator
from pathlib import Path

import duckdb
import pytest

from duckraft.engine.database import Database
from duckraft.engine.errors import Error
from duckraft.proxy.client import connect_remote
from duckraft.proxy.lines.connection import LinesConnection
from duckraft.shell.commands import run_command
from duckraft.shell.commands.client_copy import Copy, parse_copy
from duckraft.shell.exceptions import CommandError, StopScript
from duckraft.shell.interpreter import Interpreter
from duckraft.shell.output import Output
from duckraft.shell.settings import Settings
from tests.proxy.server_thread import serving
from tests.shell.support import command_line, environment


@pytest.fixture(params=["here", "on a server"])
def shell(database: Database, request: pytest.FixtureRequest) -> Iterator[Interpreter]:
    """Provide an interpreter on a database with a table `ducks`."""
    with database.session() as session:
        session.execute(
            "CREATE TABLE ducks (id INTEGER PRIMARY KEY, born DATE, name VARCHAR) SHARD BY HASH (id)"
        )
    settings = Settings(quiet=True)
    if request.param == "here":
        yield Interpreter(database, settings, Output(settings), None, run_command)
        return
    with (
        serving(database, LinesConnection) as running,
        connect_remote(f"duckraft://ada@127.0.0.1:{running.port}") as remote,
    ):
        yield Interpreter(remote, settings, Output(settings), remote.url, run_command)


@pytest.mark.parametrize(
    ("line", "expected"),
    [
        ("t from 'a b.csv'", Copy("t", True, "a b.csv", "")),
        ("t (a, b) from x.csv with (header)", Copy("t (a, b)", True, "x.csv", "(header)")),
        ("(select 1 from t) to program 'gzip > ''x'''", Copy("(select 1 from t)", False, "|gzip > 'x'", "")),
        ('"from" to STDOUT (FORMAT csv)', Copy('"from"', False, "|cat", "(FORMAT csv)")),
    ],
)
def test_a_copy_command_is_parsed(line: str, expected: Copy) -> None:
    assert parse_copy(line) == expected


@pytest.mark.parametrize("line", ["t", "t from", "from x.csv", "(select 1 to x"])
def test_an_incomplete_copy_command_is_reported(line: str) -> None:
    with pytest.raises(CommandError, match="usage"):
        parse_copy(line)


def test_rows_are_imported_and_exported(shell: Interpreter, tmp_path: Path) -> None:
    (tmp_path / "in.csv").write_text("7;2026-03-01;Ada\n8;;\n")
    run_command(shell, f"\\copy ducks from '{tmp_path / 'in.csv'}' (DELIMITER ';', HEADER false)")
    run_command(shell, "\\copy ducks (id) from program 'echo id; echo 9' (HEADER)")
    run_command(shell, f"\\copy (SELECT * FROM ducks ORDER BY id) to {tmp_path / 'out.parquet'}")
    run_command(
        shell,
        f"\\copy ducks (name, id) to program 'sort > {tmp_path / 'out.txt'}' (HEADER false, FORMAT csv)",
    )
    with duckdb.connect() as plain:
        rows = plain.execute(
            f"SELECT id, CAST(born AS VARCHAR), name FROM '{tmp_path / 'out.parquet'}'"
        ).fetchall()
    assert rows == [(7, "2026-03-01", "Ada"), (8, None, None), (9, None, None)]
    assert sorted((tmp_path / "out.txt").read_text().split()) == [",8", ",9", "Ada,7"]


@pytest.mark.slow
def test_a_bad_row_leaves_nothing_behind(shell: Interpreter, tmp_path: Path) -> None:
    (tmp_path / "in.csv").write_text("id,born,name\n1,,a\n1,,b\n")
    with pytest.raises(Error):
        run_command(shell, f"\\copy ducks from {tmp_path / 'in.csv'}")
    assert shell.query("SELECT count(*) FROM ducks") == [(0,)]


def test_a_program_that_prints_nothing_has_no_rows(shell: Interpreter) -> None:
    run_command(shell, "\\copy ducks from program 'true'")
    assert shell.query("SELECT count(*) FROM ducks") == [(0,)]


def test_duckdbs_import_copies_a_file_into_a_table(shell: Interpreter, tmp_path: Path) -> None:
    (tmp_path / "it's.csv").write_text("a\n1\n2\n")
    shell.run_text(f'create table imported (a int);\n.import "{tmp_path}/it\'s.csv" imported')
    assert shell.query("select sum(a)::int from imported") == [(3,)]


@pytest.mark.slow
def test_import_creates_a_missing_table(shell: Interpreter, tmp_path: Path) -> None:
    (tmp_path / "ducks.csv").write_text("id,born\n1,2026-01-31\n")
    shell.run_text(f".import {tmp_path}/ducks.csv hatched\n.import {tmp_path}/ducks.csv hatched")
    assert shell.query("SELECT DISTINCT typeof(id), typeof(born), count(*) OVER () FROM hatched") == [
        ("BIGINT", "DATE", 2)
    ]
    with pytest.raises(StopScript):
        shell.run_text(f".import {tmp_path}/nosuch.csv geese")


@pytest.mark.slow
@pytest.mark.parametrize(
    ("text", "row"),
    [("id,name,\n1,Ada,\n", (1, "Ada", None)), ("a,b,\nx,y,\n", ("x", "y", None)), ("1,2,\n", (1, 2, None))],
)
def test_import_of_lines_that_end_with_the_separator(
    shell: Interpreter, tmp_path: Path, text: str, row: tuple[object, ...]
) -> None:
    (tmp_path / "ends.csv").write_text(text)
    shell.run_text(f".import {tmp_path}/ends.csv ends\n" * 2)
    assert shell.query("FROM ends") == [row, row]


@pytest.mark.slow
def test_values_arrive_as_they_were(shell: Interpreter, tmp_path: Path) -> None:
    file = tmp_path / "odd.parquet"
    odd = (
        "SELECT E'a\"b\\\\\\n\\t€🦆' AS t, ['x, y', 'NULL', NULL, '\"'] AS l, {'a': 1.5, 'b': ''} AS s,"
        " '\\x00\\xFF'::BLOB AS b, 0.1::FLOAT AS f, INTERVAL '1 month 2 days' AS i, NULL::DATE AS d"
    )
    with duckdb.connect() as plain:
        plain.execute(f"COPY ({odd}) TO '{file}'")
    shell.run_text(f"CREATE TABLE odd AS {odd} LIMIT 0;")
    run_command(shell, f"\\copy odd from {file} (FORMAT parquet)")
    assert shell.query(f"SELECT count(*) FROM (FROM odd INTERSECT {odd})") == [(1,)]


@pytest.mark.slow
def test_a_variant_keeps_its_type(shell: Interpreter, tmp_path: Path) -> None:
    with duckdb.connect() as plain:
        plain.execute(f"COPY (SELECT 42::VARIANT AS v) TO '{tmp_path / 'in.parquet'}'")
    shell.run_text("CREATE TABLE variants (v VARIANT);")
    run_command(shell, f"\\copy variants from {tmp_path / 'in.parquet'} (FORMAT parquet)")
    assert shell.query("SELECT variant_typeof(v) LIKE 'INT%' FROM variants") == [(True,)]


@pytest.mark.slow
def test_copy_accepts_stdin_and_stdout_as_files_and_preserves_their_content(tmp_path: Path) -> None:
    script = (
        "CREATE TABLE t (n INT); COPY t FROM STDIN; SELECT 7 AS k; COPY(\nSELECT n + 1 AS m FROM t) TO STDOUT"
    )
    with (tmp_path / "out").open("w") as out:
        done = subprocess.run(
            command_line("--format", "csv", "-c", script),
            input=b"5\n",
            stdout=out,
            env=environment(),
            check=True,
        )
    assert done.returncode == 0
    assert (tmp_path / "out").read_text() == "k\n7\nm\n6\n"


def test_import_finds_the_header_and_matches_columns_by_name(shell: Interpreter, tmp_path: Path) -> None:
    (tmp_path / "sheet.csv").write_text("Ducks,\n,\nName,ID\nAda,1\n,\n  \nAlan,2\n,\n")
    shell.run_text(f".import {tmp_path}/sheet.csv ducks\n.import {tmp_path}/sheet.csv fresh")
    for table in ("ducks", "fresh"):
        assert shell.query(f"SELECT id, name FROM {table} ORDER BY id") == [(1, "Ada"), (2, "Alan")]
    (tmp_path / "sheet.csv").write_text("id;born;name;;\n3;;Kurt;;\n")
    shell.run_text(f".import {tmp_path}/sheet.csv ducks")
    assert shell.query("SELECT name FROM ducks WHERE id = 3") == [("Kurt",)]


def test_a_quoted_name_may_contain_parentheses(shell: Interpreter, tmp_path: Path) -> None:
    shell.execute('CREATE TABLE "a(b" AS SELECT 1 AS "c)"')
    run_command(shell, f'\\copy "a(b" to {tmp_path}/a.csv')
    run_command(shell, f'\\copy "a(b" ("c)") from {tmp_path}/a.csv')
    assert shell.query('FROM "a(b"') == [(1,), (1,)]


@pytest.mark.slow_except(1)
@pytest.mark.parametrize(
    ("ddl", "text", "row"),
    [
        (
            "(name text, t timestamp)",
            't, name\n2026-01-01 11:00:00 PM, "a,b, c"\n',
            ("a,b, c", "2026-01-01 23:00:00"),
        ),
        ("", "t; name\n1; Ada\n", ("Ada", "1")),
        ("", "t,name\n1, Ada\n", (" Ada", "1")),
    ],
)
def test_import_keeps_pm_and_drops_a_space_that_follows_every_separator(
    shell: Interpreter, tmp_path: Path, ddl: str, text: str, row: tuple[str, str]
) -> None:
    (tmp_path / "t.csv").write_text(text)
    shell.run_text(f"{ddl and f'CREATE TABLE spaced {ddl};'}\n.import {tmp_path}/t.csv spaced")
    assert shell.query("SELECT name, t::text FROM spaced") == [row]
