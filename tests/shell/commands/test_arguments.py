"""Command arguments are split into words."""

from __future__ import annotations

import pytest

from duckraft.shell.commands.arguments import UnfinishedQuoteError, split_arguments
from duckraft.shell.commands.command import ArgumentStyle

VARIABLES = {"x": "1 2", "file": "a.sql"}


def split(
    text: str, reading: ArgumentStyle = ArgumentStyle.WORDS, several: bool = True
) -> tuple[list[str], str]:
    return split_arguments(text, reading, several, VARIABLES, lambda program: f"<{program}>")


@pytest.mark.parametrize(
    ("text", "words"),
    [
        ("", []),
        (" a  b\t c ", ["a", "b", "c"]),
        ("'a b' \"c d\"", ["a b", "c d"]),
        ('\'it\'\'s\' "say ""x"""', ["it's", 'say "x"']),
        ("a'b c'd", ["ab cd"]),
        ("''", [""]),
        ("'a\nb'", ["a\nb"]),
    ],
)
def test_whitespace_splits_words_except_in_quotes(text: str, words: list[str]) -> None:
    assert split(text) == (words, "")


@pytest.mark.parametrize(
    ("text", "words"),
    [
        (":x", ["1 2"]),
        ("dir/:file :'x' :\"x\"", ["dir/a.sql", "'1 2'", '"1 2"']),
        (":{?x} :{?y} :y", ["TRUE", "FALSE", ":y"]),
        ("':x' \":x\"", [":x", ":x"]),
        ("`date +%F`:x", ["<date +%F>1 2"]),
    ],
)
def test_variables_and_programs_are_replaced_outside_of_quotes(text: str, words: list[str]) -> None:
    assert split(text) == (words, "")


def test_names_keep_their_double_quotes() -> None:
    assert split('"a b"."c" \'d\'', ArgumentStyle.NAMES) == (['"a b"."c"', "d"], "")


def test_a_line_is_one_word() -> None:
    assert split(" ls ':x  \\ b", ArgumentStyle.LINE) == (["ls ':x  \\ b"], "")
    assert split("  ", ArgumentStyle.LINE) == ([], "")


def test_a_backslash_begins_the_next_command_outside_of_quotes() -> None:
    assert split("a '\\b' \\x c") == (["a", "\\b"], "\\x c")
    assert split("a\\b", several=False) == (["a\\b"], "")


@pytest.mark.parametrize("text", ["'a", 'a "b', "it's", "`date"])
def test_an_open_quote_is_an_error(text: str) -> None:
    with pytest.raises(UnfinishedQuoteError):
        split(text)
