r"""Shell input is split into SQL statements and commands that begin with `\` or `.`.

Outside quotes and comments, `\` begins a command, which extends to the end of the line. So does a `.` and a letter at
the start of a line, unless a statement is unfinished. A statement that a command interrupts is returned in parts.

Input may arrive in pieces, and each item is returned as soon as its line is complete. Locations are relative to the
start of the source. `interpreter.py` executes the items.
"""

from __future__ import annotations

import re
from collections.abc import Iterable, Iterator
from dataclasses import replace

from duckraft.engine.lazy import dataclass
from duckraft.engine.parser.api import Kind, Lexeme, read_lexemes, skip_plain

_COMMAND_LINE = re.compile(r"""(?>'[^'\n]*'|"[^"\n]*"|[^\r\n])*+""")
"""This matches a command up to the end of its line. Quoted text may contain a carriage return."""
_DOT_COMMAND = re.compile(r"\.[a-z]")
_CONDITION = re.compile(r"\\(if|endif)\b")


@dataclass(frozen=True, slots=True)
class Statement:
    """A `Statement` is SQL without its semicolon. If `finished` is False, a command follows this part of it.

    `line` and `column` are the one-based source location of its first character.
    """

    text: str
    line: int
    column: int = 1
    finished: bool = True

    def place(self, position: int) -> tuple[int, int]:
        """Return the source line and column of the one-based `position` in the text."""
        before = self.text[: position - 1]
        line_start = before.rfind("\n") + 1
        column = len(before) - line_start + 1
        return self.line + before.count("\n"), column if line_start else self.column + column - 1

    @property
    def end(self) -> tuple[int, int]:
        """Return the source location after the last character."""
        return self.place(len(self.text) + 1)

    def continued(self, rest: Statement) -> Statement:
        """Return this SQL fragment joined with a later one, padded with whitespace to preserve source locations."""
        line, column = self.end
        lines = rest.line - line
        gap = "\n" * lines + " " * (rest.column - 1) if lines > 0 else " " * max(1, rest.column - column)
        return replace(self, text=self.text + gap + rest.text, finished=rest.finished)


@dataclass(frozen=True, slots=True)
class CommandLine:
    r"""A `CommandLine` is a line of shell commands from its first `\` or `.`, with its one-based location."""

    text: str
    line: int
    column: int = 1


Item = Statement | CommandLine


class Reader:
    """A `Reader` splits incrementally arriving text into items."""

    def __init__(self) -> None:
        self._text = ""
        """This is the unconsumed input: at most an unfinished statement and a line."""
        self._read_to = 0
        self._statement: int | None = None
        """This is the start offset of the unfinished statement, if any."""
        self._statement_end = 0
        self._line = 1
        self._column = 1
        self._counted_to = 0

    @property
    def is_between_statements(self) -> bool:
        """Return whether no unfinished statement or unread text is pending."""
        return self._statement is None and not self._text[self._read_to :].strip()

    def read(self, piece: str, at_end: bool = False) -> Iterator[Item]:
        """Buffer more script text, and yield the SQL statements and shell commands that are now complete.

        `at_end` marks the end of input, which completes the last one.
        """
        self._text += piece
        text = self._text if at_end else self._text[: self._text.rfind("\n") + 1]
        if self._read_to < len(text):
            yield from self._items(text, at_end)
        if at_end and self._statement is not None:
            yield self._extract_statement(text, self._statement, self._statement_end)
        done = self._read_to if self._statement is None else self._statement
        self._advance_location(done)
        self._text = self._text[done:]
        self._read_to -= done
        self._statement_end -= done
        self._counted_to = 0
        if self._statement is not None:
            self._statement = 0

    def _items(self, text: str, at_end: bool) -> Iterator[Item]:
        """Scan the unread part of `text`, and yield each statement and command that is complete."""
        position = self._read_to
        while True:
            if self._statement is not None and (end := skip_plain(text, position)) > position:
                position = self._statement_end = end
            lexeme = next(read_lexemes(text, position), None)
            if lexeme is None:
                break
            position = lexeme.end
            if lexeme.kind is Kind.UNFINISHED and not at_end:
                self._read_to = lexeme.start
                return
            if lexeme.kind is Kind.COMMENT:
                continue
            if lexeme.text == ";":
                if self._statement is not None:
                    yield self._extract_statement(text, self._statement, lexeme.start)
            elif self._begins_command(text, lexeme):
                if self._statement is not None:
                    yield replace(
                        self._extract_statement(text, self._statement, lexeme.start), finished=False
                    )
                line = _COMMAND_LINE.match(text, lexeme.start)
                position = lexeme.end if line is None else line.end()
                command = self._extract_statement(text, lexeme.start, position)
                yield CommandLine(command.text, command.line, command.column)
            elif self._statement is None:
                self._statement = lexeme.start
            self._statement_end = lexeme.end
        self._read_to = len(text)

    def _begins_command(self, text: str, lexeme: Lexeme) -> bool:
        """Return whether a lexeme starts a shell command: a backslash, or a line's `.word` between statements."""
        if lexeme.text == "\\":
            return True
        return (
            self._statement is None
            and lexeme.text == "."
            and _DOT_COMMAND.match(text, lexeme.start) is not None
            and not text[text.rfind("\n", 0, lexeme.start) + 1 : lexeme.start].rpartition("\r")[2].strip()
        )

    def _extract_statement(self, text: str, start: int, end: int) -> Statement:
        """Return `text[start:end]` with its source location, and end the unfinished statement."""
        self._statement = None
        self._advance_location(start)
        return Statement(text[start:end].rstrip(), self._line, self._column)

    def _advance_location(self, offset: int) -> None:
        """Advance the line and column counters to `offset`, which never decreases."""
        lines = self._text.count("\n", self._counted_to, offset)
        if lines:
            self._line += lines
            self._column = offset - self._text.rfind("\n", self._counted_to, offset)
        else:
            self._column += offset - self._counted_to
        self._counted_to = offset


def parse(text: str) -> Iterator[Item]:
    """Yield the statements and commands of a whole text lazily, so that the first can run at once."""
    return Reader().read(text, at_end=True)


def parse_stream(pieces: Iterable[str]) -> Iterator[Item]:
    """Yield the SQL statements and shell commands of text that arrives in pieces, each once it is complete."""
    reader = Reader()
    for piece in pieces:
        yield from reader.read(piece)
    yield from reader.read("", at_end=True)


def is_complete(text: str) -> bool:
    r"""Return whether Enter should run `text`: all statements are terminated, and every \if has its \endif."""
    reader = Reader()
    items = list(reader.read(text + "\n"))
    commands = " ".join(item.text for item in items if isinstance(item, CommandLine))
    conditions = _CONDITION.findall(commands)
    return reader.is_between_statements and conditions.count("if") <= conditions.count("endif")
