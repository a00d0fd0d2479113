"""Display commands change how results are formatted."""

from __future__ import annotations

import re

import pytest

from duckraft.shell.commands.registry import run_command
from duckraft.shell.exceptions import CommandError
from duckraft.shell.interpreter import Interpreter

pytestmark = pytest.mark.shared_database


@pytest.mark.parametrize("line", [".mode csv", "\\pset format csv", ".mode CSV;"])
def test_the_format_can_be_set(shell: Interpreter, line: str) -> None:
    run_command(shell, line)
    assert shell.settings.effective_format == "csv"


def test_formats_have_aliases(shell: Interpreter) -> None:
    run_command(shell, "\\pset format aligned")
    assert shell.settings.effective_format == "table"


def test_a_switch_without_an_argument_toggles(shell: Interpreter) -> None:
    run_command(shell, "\\x")
    assert shell.settings.effective_format == "vertical"
    run_command(shell, "\\x")
    assert shell.settings.effective_format == "table"
    run_command(shell, ".timer on")
    run_command(shell, "\\timing ON")
    assert shell.settings.timing


def test_automatic_expanded_display_is_a_separate_mode(shell: Interpreter) -> None:
    run_command(shell, "\\x auto")
    assert shell.settings.expanded is None
    assert shell.settings.effective_format == "table"
    run_command(shell, "\\x")
    assert shell.settings.expanded


def test_headers_and_null_can_be_set(shell: Interpreter, capsys: pytest.CaptureFixture[str]) -> None:
    run_command(shell, ".headers off")
    run_command(shell, ".nullvalue '<null>'")
    run_command(shell, ".mode csv")
    shell.run_text("select null as a")
    assert capsys.readouterr().out == "<null>\n"
    run_command(shell, "\\pset null")
    assert shell.settings.null is None


@pytest.mark.parametrize(
    ("line", "message"),
    [
        ("\\timing maybe", "invalid value maybe: expected on or off"),
        (".mode xml", "unknown format xml: available formats are table, box, vertical"),
        (".separator ;", "quoted character"),  # A semicolon at the end of a command is not part of it.
        ("\\pset separator 7", "single quoted character that cannot occur in a number"),
        ("\\pset colour red", "unknown option colour: available options are format, null"),
    ],
)
def test_invalid_values_are_reported(shell: Interpreter, line: str, message: str) -> None:
    with pytest.raises(CommandError, match=re.escape(message)):
        run_command(shell, line)


def test_the_options_and_their_values_are_listed(
    shell: Interpreter, capsys: pytest.CaptureFixture[str]
) -> None:
    run_command(shell, "\\pset max_rows 7")
    run_command(shell, ".headers off")
    run_command(shell, ".show")
    lines = capsys.readouterr().out.splitlines()
    assert [
        next(line for line in lines if line.startswith(name)) for name in ("max_rows", "header", "null")
    ] == ["max_rows   7", "header     off", "null       (the format's default)"]


def test_insert_statements_are_for_the_table_that_was_named(
    shell: Interpreter, capsys: pytest.CaptureFixture[str]
) -> None:
    run_command(shell, ".mode insert farm.ducks")
    shell.run_text("SELECT 1 AS id")
    assert capsys.readouterr().out == 'INSERT INTO "farm"."ducks" ("id") VALUES\n(1);\n'
    with pytest.raises(CommandError, match="format takes one value"):
        run_command(shell, ".mode csv ducks")


def test_csv_has_the_separator_that_was_chosen(
    shell: Interpreter, capsys: pytest.CaptureFixture[str]
) -> None:
    run_command(shell, ".mode csv")
    run_command(shell, ".separator ';'")
    shell.run_text("SELECT 1 AS a, '2;3' AS b, '4,5' AS c")
    run_command(shell, ".separator \\t")
    shell.run_text("SELECT 1 AS a, 2 AS b")
    assert capsys.readouterr().out == 'a;b;c\n1;"2;3";4,5\na\tb\n1\t2\n'
