"""Errors are formatted as text."""

from __future__ import annotations

import io

import pytest

from duckraft.engine.errors import Error, as_error
from duckraft.shell.messages import coloured, describe, describe_os_error


class Terminal(io.StringIO):
    """This stream claims to be a terminal."""

    def isatty(self) -> bool:
        return True


def test_an_error_shows_code_place_caret_and_hint() -> None:
    error = Error("no such table", sqlstate="42P01", hint="Create it.", detail="There are none.", position=22)
    assert describe(error, "select 1,\n  * from\tdüxk", "a.sql:7:3").splitlines() == [
        "a.sql:7:3: 42P01: no such table",
        "LINE 2:   * from\\tdüxk",
        "                    ^",
        "DETAIL: There are none.",
        "HINT: Create it.",
    ]


def test_windows_line_endings_are_stripped_from_the_line() -> None:
    told = describe(Error("bad", position=12), "select 1,\r\n? \r\n")
    assert told.splitlines()[1:] == ["LINE 2: ? ", "        ^"]


def test_a_long_line_is_cut_around_the_error() -> None:
    for before, after in (("a, " * 1000, "b, " * 1000), ("", "b, " * 30), ("a, " * 30, "")):
        statement = f"select {before}? {after}"
        text, caret = describe(Error("bad", position=statement.index("?") + 1), statement).splitlines()[1:]
        assert 78 <= len(text) <= 80
        assert text[caret.index("^")] == "?"
    fits = "select " + "a, " * 20 + "?"
    assert describe(Error("bad", position=len(fits)), fits).splitlines()[1] == f"LINE 1: {fits}"


def test_a_position_outside_the_statement_shows_no_line() -> None:
    assert describe(Error("bad", position=100), "select 1") == "ERROR XX000: bad"


def test_colour_is_for_terminals_that_want_it(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setenv("TERM", "xterm")
    monkeypatch.delenv("NO_COLOR", raising=False)
    assert coloured("ERROR 1: x", Terminal()) == "\x1b[1;31mERROR\x1b[0m 1: x"
    assert coloured("a.sql:1:2: 42P01: x", Terminal()) == "a.sql:1:2: \x1b[1;31m42P01\x1b[0m: x"
    assert coloured("ERROR 1: x", io.StringIO()) == "ERROR 1: x"
    monkeypatch.setenv("NO_COLOR", "1")
    assert coloured("ERROR 1: x", Terminal()) == "ERROR 1: x"


def test_no_colour_for_a_dumb_terminal(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setenv("TERM", "dumb")
    monkeypatch.delenv("NO_COLOR", raising=False)
    assert coloured("ERROR 1: x", Terminal()) == "ERROR 1: x"


def test_a_file_error_names_the_file() -> None:
    assert describe_os_error(FileNotFoundError(2, "", "a.sql")) == "a.sql: No such file or directory"


def test_a_bug_shows_its_traceback_only_on_request(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.delenv("DUCKRAFT_DEBUG", raising=False)
    assert as_error(KeyError("x")).detail is None
    assert as_error(KeyError("x")).sqlstate == "XX000"
    monkeypatch.setenv("DUCKRAFT_DEBUG", "1")
    assert "KeyError" in str(as_error(KeyError("x")).detail)


def test_control_characters_are_escaped() -> None:
    error = Error("a\x1b[31mred\n\tb\x07\u202e", sqlstate="22023", hint="\x9b0m")
    assert describe(error) == "ERROR 22023: a\\x1b[31mred\n\tb\\x07\\u202e\nHINT: \\x9b0m"
