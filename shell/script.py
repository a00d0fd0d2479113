"""Text cut into what the shell does one after the other: SQL statements, and commands that begin with `\\` or `.`.

Promises: outside of quotes and comments a `\\` begins a command, which goes to the end of the line; so does a `.` with
a letter at the beginning of a line, unless a statement is unfinished there. A statement that a command stands in comes
in parts. A text may arrive piece by piece; each item comes as soon as its line is complete. Places count from the start
of the source.
Leaves to others: doing it (`interpreter.py`).
"""

from __future__ import annotations

import re
from collections.abc import Iterable, Iterator
from dataclasses import replace

from duckraft.engine.lazy import dataclass
from duckraft.engine.parser.lexer import Kind, Lexeme, read_lexemes

_PLAIN = re.compile(
    r"""(?>[ \t\n\r0-9(),=*+<>%:!?|&~^@\#\[\]{}.]+|-(?!-)|/(?!\*)|[A-Za-z_][A-Za-z0-9_]*+(?![^\0-\#%&(-\x7f]))++"""
)
"""What neither ends a statement nor begins a quote, a comment or a command. A word before a quote may belong to it."""

_COMMAND_LINE = re.compile(r"""(?>'[^'\n]*'|"[^"\n]*"|[^\r\n])*+""")
"""A command up to the end of its line. A carriage return may stand in its quotes."""
_DOT_COMMAND = re.compile(r"\.[a-z]")
_CONDITION = re.compile(r"\\(if|endif)\b")


@dataclass(frozen=True, slots=True)
class Statement:
    """An SQL statement without its semicolon; if it is not finished, a command stands behind this part of it.

    line, column: of its first character in the source, from 1.
    """

    text: str
    line: int
    column: int = 1
    finished: bool = True

    def place(self, position: int) -> tuple[int, int]:
        """Line and column in the source of the character `position` (from 1) of the text."""
        before = self.text[: position - 1]
        line_start = before.rfind("\n") + 1
        column = len(before) - line_start + 1
        return self.line + before.count("\n"), column if line_start else self.column + column - 1

    @property
    def end(self) -> tuple[int, int]:
        """The place behind its last character."""
        return self.place(len(self.text) + 1)

    def continued(self, rest: Statement) -> Statement:
        """This part and a later one together, with blanks for what stood between them, so that places stay right."""
        line, column = self.end
        lines = rest.line - line
        gap = "\n" * lines + " " * (rest.column - 1) if lines > 0 else " " * max(1, rest.column - column)
        return replace(self, text=self.text + gap + rest.text, finished=rest.finished)


@dataclass(frozen=True, slots=True)
class CommandLine:
    """Commands of the shell: a line from its first `\\` or `.` on. line, column: of that, as in Statement."""

    text: str
    line: int
    column: int = 1


Item = Statement | CommandLine


class Reader:
    """Cuts a text that arrives in pieces."""

    def __init__(self) -> None:
        self._text = ""
        """What is not done with: at most a statement that is unfinished, and a line."""
        self._read_to = 0
        self._statement: int | None = None
        """Where the statement that is unfinished begins."""
        self._statement_end = 0
        self._line = 1
        self._column = 1
        self._counted_to = 0

    @property
    def is_between_statements(self) -> bool:
        """Whether nothing is unfinished, but perhaps a last line that lacks its line break."""
        return self._statement is None and not self._text[self._read_to :].strip()

    def read(self, piece: str, at_end: bool = False) -> Iterator[Item]:
        """The items that are finished with this piece. at_end: nothing follows it, so that its last one is finished."""
        self._text += piece
        text = self._text if at_end else self._text[: self._text.rfind("\n") + 1]
        if self._read_to < len(text):
            yield from self._items(text, at_end)
        if at_end and self._statement is not None:
            yield self._cut(text, self._statement, self._statement_end)
        done = self._read_to if self._statement is None else self._statement
        self._count(done)
        self._text = self._text[done:]
        self._read_to -= done
        self._statement_end -= done
        self._counted_to = 0
        if self._statement is not None:
            self._statement = 0

    def _items(self, text: str, at_end: bool) -> Iterator[Item]:
        position = self._read_to
        while True:
            if self._statement is not None and (plain := _PLAIN.match(text, position)) is not None:
                # Most of a script is passed over so, several times as fast as by its lexemes.
                position = self._statement_end = plain.end()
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
                    yield self._cut(text, self._statement, lexeme.start)
            elif self._begins_command(text, lexeme):
                if self._statement is not None:
                    yield replace(self._cut(text, self._statement, lexeme.start), finished=False)
                line = _COMMAND_LINE.match(text, lexeme.start)
                position = lexeme.end if line is None else line.end()
                command = self._cut(text, lexeme.start, position)
                yield CommandLine(command.text, command.line, command.column)
            elif self._statement is None:
                self._statement = lexeme.start
            self._statement_end = lexeme.end
        self._read_to = len(text)

    def _begins_command(self, text: str, lexeme: Lexeme) -> bool:
        if lexeme.text == "\\":
            return True
        return (
            self._statement is None
            and lexeme.text == "."
            and _DOT_COMMAND.match(text, lexeme.start) is not None
            and not text[text.rfind("\n", 0, lexeme.start) + 1 : lexeme.start].rpartition("\r")[2].strip()
        )

    def _cut(self, text: str, start: int, end: int) -> Statement:
        """A part of the text, which ends the statement that was unfinished."""
        self._statement = None
        self._count(start)
        return Statement(text[start:end].rstrip(), self._line, self._column)

    def _count(self, offset: int) -> None:
        """Bring line and column to this offset, which is never before the last one."""
        lines = self._text.count("\n", self._counted_to, offset)
        if lines:
            self._line += lines
            self._column = offset - self._text.rfind("\n", self._counted_to, offset)
        else:
            self._column += offset - self._counted_to
        self._counted_to = offset


def parse(text: str) -> Iterator[Item]:
    """The statements and commands of a whole text, one after the other, so that the first runs at once."""
    return Reader().read(text, at_end=True)


def parse_stream(pieces: Iterable[str]) -> Iterator[Item]:
    """The items of a text that arrives piece by piece, each as soon as it is finished."""
    reader = Reader()
    for piece in pieces:
        yield from reader.read(piece)
    yield from reader.read("", at_end=True)


def is_complete(text: str) -> bool:
    """Whether Enter should run `text`: every statement in it has its semicolon or a command, every \\if its \\endif."""
    reader = Reader()
    items = list(reader.read(text + "\n"))
    commands = " ".join(item.text for item in items if isinstance(item, CommandLine))
    conditions = _CONDITION.findall(commands)
    return reader.is_between_statements and conditions.count("if") <= conditions.count("endif")
