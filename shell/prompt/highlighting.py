"""Syntax highlighting marks keywords, functions, strings, numbers, comments and unclosed quotes in the input.

It uses the engine's lexer, so the colors agree with how the text will be parsed. The theme names are those of
`../formats/theme.py`.
"""

from __future__ import annotations

from collections.abc import Callable, Iterator

from prompt_toolkit.document import Document
from prompt_toolkit.formatted_text import StyleAndTextTuples
from prompt_toolkit.lexers import Lexer

from duckraft.engine.parser.api import Kind, Lexeme, scan
from duckraft.engine.types import fold

from .known_names import Names
from .vocabulary import HIGHLIGHTED_KEYWORDS

MAX_HIGHLIGHTED_CHARS = 50_000
"""Longer input, which was pasted, is not highlighted, because every keystroke lexes the whole text."""

_LIGHT = {
    "sql.keyword": "bold ansiblue",
    "sql.function": "ansicyan",
    "sql.string": "ansigreen",
    "sql.number": "ansimagenta",
    "sql.comment": "italic ansibrightblack",
    "sql.unfinished": "ansired",
    "sql.command": "bold",
}
STYLES: dict[str, dict[str, str]] = {
    "dark": {**_LIGHT, "sql.keyword": "bold ansibrightblue", "sql.unfinished": "ansiyellow"},
    "light": _LIGHT,
    "mono": {},
}
"""This maps each theme name to its prompt-toolkit styles."""

_CLASSES = {
    Kind.STRING: "class:sql.string",
    Kind.NUMBER: "class:sql.number",
    Kind.PARAMETER: "class:sql.number",
    Kind.COMMENT: "class:sql.comment",
    Kind.UNFINISHED: "class:sql.unfinished",
}


class SqlLexer(Lexer):
    """An `SqlLexer` highlights the engine's lexemes. `names` supplies the currently known functions."""

    def __init__(self, names: Callable[[], Names]) -> None:
        self._names = names

    def lex_document(self, document: Document) -> Callable[[int], StyleAndTextTuples]:
        """Return a function that maps a line number to the line's styled fragments."""
        text = document.text
        if len(text) > MAX_HIGHLIGHTED_CHARS:
            plain = document.lines
            return lambda number: [("", plain[number])] if number < len(plain) else []
        is_command = text.lstrip().startswith("\\")
        lines: list[StyleAndTextTuples] = [[]]
        for style, piece in [("class:sql.command", text)] if is_command else self._pieces(text):
            first, *more = piece.split("\n")
            lines[-1].append((style, first))
            lines.extend([(style, line)] for line in more)
        return lambda number: lines[number] if number < len(lines) else []

    def _pieces(self, text: str) -> Iterator[tuple[str, str]]:
        """Yield (style, text) fragments that cover all of `text`."""
        end = 0
        for lexeme in scan(text):
            yield "", text[end : lexeme.start]
            end = lexeme.end
            yield self._style(lexeme, text[end : end + 1]), lexeme.text
        yield "", text[end:]

    def _style(self, lexeme: Lexeme, following: str) -> str:
        """Return a lexeme's highlighting class, such as keyword, function or string, or "" for none."""
        if lexeme.kind is not Kind.WORD:
            return _CLASSES.get(lexeme.kind, "")
        if following == "(" and fold(lexeme.text) in self._names().function_names:
            return "class:sql.function"
        return "class:sql.keyword" if lexeme.upper in HIGHLIGHTED_KEYWORDS else ""
