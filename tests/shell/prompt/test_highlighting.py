"""Input is syntax-highlighted."""

from __future__ import annotations

import pytest
from prompt_toolkit.document import Document

from duckraft.shell.formats.theme import THEMES
from duckraft.shell.prompt.highlighting import MAX_HIGHLIGHTED_CHARS, STYLES, SqlLexer
from duckraft.shell.prompt.known_names import Function, Names

LEXER = SqlLexer(lambda: Names(functions=(Function("sum", "(arg)", "", gives_table=False),)))


def styled(text: str) -> list[dict[str, str]]:
    """Return each line's coloured fragments, with the last word of their style."""
    line = LEXER.lex_document(Document(text))
    return [
        {piece: style.rpartition(".")[2] for style, piece, *_ in line(number) if style}
        for number in range(text.count("\n") + 1)
    ]


def test_each_token_kind_has_its_own_style() -> None:
    assert styled("select sum(x), sum, 'a' + 1 -- b") == [
        {"select": "keyword", "sum": "function", "'a'": "string", "1": "number", "-- b": "comment"}
    ]


def test_a_quote_reaches_over_lines_and_shows_if_it_is_open() -> None:
    assert styled("select 'a\nfrom' from 'b\nc") == [
        {"select": "keyword", "'a": "string"},
        {"from'": "string", "from": "keyword", "'b": "unfinished"},
        {"c": "unfinished"},
    ]


def test_a_command_is_not_highlighted_as_sql() -> None:
    assert styled("\\d select") == [{"\\d select": "command"}]


def test_a_long_text_stays_plain_and_whole() -> None:
    text = "select 1;\n" * MAX_HIGHLIGHTED_CHARS
    line = LEXER.lex_document(Document(text))
    assert line(7) == [("", "select 1;")]
    assert line(MAX_HIGHLIGHTED_CHARS + 7) == []


@pytest.mark.parametrize("theme", THEMES)
def test_every_theme_has_highlighting_colours(theme: str) -> None:
    assert theme in STYLES
