"""Enter runs the input only if it is complete."""

from __future__ import annotations

import pytest

from duckraft.shell.prompt.completeness import is_finished, open_by_line, open_delimiter


@pytest.mark.parametrize(
    ("text", "open_"),
    [
        ("select 1", ""),
        ("select (1 + [2", "["),
        ("select (1 + [2]", "("),
        ("select ')", "'"),
        ("select E'a", "'"),
        ('select "a', '"'),
        ("select 1 /* (", "/"),
        ("select $$ (", "$"),
        ("select ) (", "("),
        ("select '(' -- (", ""),
    ],
)
def test_unclosed_constructs_are_detected(text: str, open_: str) -> None:
    assert open_delimiter(text) == open_


def test_each_line_reports_the_construct_that_it_continues() -> None:
    text = "select (\n  1, 'a\n\n b', [\n 2 /* \n */ ]\n) -- ('\n+ 3"
    assert open_by_line(text) == ("", "(", "'", "'", "[", "/", "(", "")


def test_a_semicolon_ends_a_statement_outside_of_brackets_and_quotes() -> None:
    assert is_finished("select 1;")
    assert is_finished("select (1); -- (")
    assert not is_finished("select 1")
    assert not is_finished("select (1;")
    assert not is_finished("select ';")
    assert not is_finished("select 1; select 2")


def test_a_command_or_empty_input_is_complete() -> None:
    assert is_finished("\\d (")
    assert is_finished("")
    assert is_finished("select 1 \\g")
    assert not is_finished("select 1 -- \\g")
