"""A script is split into statements at its semicolons, without validation.

Each statement's text is verbatim. Semicolons inside quotes or comments are ignored, and comment-only statements are
omitted.
"""

from __future__ import annotations

from collections.abc import Iterator

from ..errors import ProgrammingError
from ..lazy import dataclass
from .lexer import SHORT_TEXT_LENGTH, Kind, Lexeme, read_lexemes, scan, skip_plain
from .text_cache import cached_by_text


@dataclass(frozen=True, slots=True)
class StatementText:
    """This is one statement without its semicolon, with the offset and 1-based line of its first lexeme."""

    text: str
    start: int
    line: int


@dataclass(frozen=True, slots=True)
class Script:
    """A `Script` holds a text's terminated statements, and the `rest` after the last semicolon.

    `rest` is empty if only whitespace and comments follow. `unfinished` means that it ends inside a quote or comment.
    """

    statements: tuple[StatementText, ...]
    rest: str
    rest_start: int
    rest_line: int
    unfinished: bool

    def all_statements(self) -> tuple[StatementText, ...]:
        """Return all statements, including a last one that lacks its semicolon."""
        if not self.rest:
            return self.statements
        return (*self.statements, StatementText(self.rest, self.rest_start, self.rest_line))


@cached_by_text
def split_script(text: str) -> Script:
    """Split `text` at its top-level semicolons."""
    statements: list[StatementText] = []
    first: int | None = None
    end = 0
    unfinished = False
    line, counted_to = 1, 0

    def line_of(offset: int) -> int:
        nonlocal line, counted_to
        line += text.count("\n", counted_to, offset)
        counted_to = offset
        return line

    for lexeme in scan(text) if len(text) < SHORT_TEXT_LENGTH else _skimmed(text):
        if lexeme.kind is Kind.SYMBOL and lexeme.text == ";":
            if first is not None:
                statements.append(StatementText(text[first : lexeme.start].rstrip(), first, line_of(first)))
            first = None
        elif lexeme.kind is not Kind.COMMENT:
            if first is None:
                first = lexeme.start
            end = lexeme.end
            unfinished = lexeme.kind is Kind.UNFINISHED
    if first is None:
        return Script(tuple(statements), "", len(text), line_of(len(text)), unfinished=False)
    return Script(tuple(statements), text[first:end], first, line_of(first), unfinished)


def _skimmed(text: str) -> Iterator[Lexeme]:
    """Yield the semicolons and comments of a text, and its other lexemes joined with the plain ones after them."""
    position = 0
    while (lexeme := next(read_lexemes(text, position), None)) is not None:
        is_alone = lexeme.kind is Kind.COMMENT or lexeme.text == ";"
        position = lexeme.end if is_alone else skip_plain(text, lexeme.end)
        yield Lexeme(lexeme.kind, text[lexeme.start : position], lexeme.start)


def several_statements(text: str) -> tuple[StatementText, ...]:
    """Return a text's statements if there are several, otherwise an empty tuple."""
    statements = split_script(text).all_statements() if ";" in text else ()
    return statements if len(statements) > 1 else ()


def single_statement(text: str) -> str:
    """Return the only statement in `text`, padded on the left to preserve positions.

    The result is empty if there is no statement. Raises ProgrammingError (42601) if there are several.
    """
    statements = split_script(text).all_statements()
    if len(statements) > 1:
        raise ProgrammingError(
            "expected one statement, got several",
            sqlstate="42601",
            hint="Run the statements one at a time.",
            position=statements[1].start + 1,
        )
    return " " * statements[0].start + statements[0].text if statements else ""
