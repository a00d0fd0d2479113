"""The parsers of duckraft's own statements are built on a token cursor.

Unexpected input raises ProgrammingError (42601) with the token and its position, as in PostgreSQL. Statements with
embedded expressions use `reader.py` instead.
"""

from __future__ import annotations

from ..errors import ProgrammingError
from .lexer import Kind, Lexeme, significant
from .names import name_at


class Words:
    """`Words` is a cursor over a statement's lexemes, without trailing semicolons.

    `usage` is the syntax summary shown in error hints.
    """

    def __init__(self, text: str, usage: str) -> None:
        self.lexemes = significant(text)
        while self.lexemes and self.lexemes[-1].text == ";":
            self.lexemes.pop()
        self.usage = usage
        self.index = 0

    @property
    def at_end(self) -> bool:
        """Return whether all lexemes have been consumed."""
        return self.index >= len(self.lexemes)

    @property
    def next(self) -> Lexeme | None:
        """Return the next lexeme without consuming it, or None at the end."""
        return None if self.at_end else self.lexemes[self.index]

    def take(self, *words: str) -> bool:
        """Consume a sequence of words or symbols if it comes next, and return whether it did."""
        ahead = self.lexemes[self.index : self.index + len(words)]
        if [lexeme.upper or lexeme.text for lexeme in ahead] != list(words):
            return False
        self.index += len(words)
        return True

    def take_one(self, *words: str) -> str | None:
        """Consume and return the next word if it is one of `words`, otherwise return None."""
        return next((word for word in words if self.take(word)), None)

    def expect(self, *words: str) -> None:
        """Consume a sequence of words. Raises ProgrammingError at the first mismatch."""
        for word in words:
            if not self.take(word):
                raise self.error(word)

    def name(self) -> str:
        """Consume an unqualified name. Raises ProgrammingError."""
        lexeme = self.next
        if lexeme is None or lexeme.kind not in (Kind.WORD, Kind.QUOTED):
            raise self.error("a name")
        self.index += 1
        return lexeme.identifier

    def qualified_name(self) -> tuple[str, ...]:
        """Consume a possibly qualified name. Raises ProgrammingError."""
        found = name_at(self.lexemes, self.index)
        if found is None:
            raise self.error("a name")
        self.index = found[1]
        return found[0]

    def names(self) -> tuple[str, ...]:
        """Consume a list such as `(a, "b")`. Raises ProgrammingError."""
        self.expect("(")
        names = [self.name()]
        while self.take(","):
            names.append(self.name())
        self.expect(")")
        return tuple(names)

    def string(self) -> str:
        """Consume a single-quoted string. Raises ProgrammingError."""
        lexeme = self.next
        if lexeme is None or lexeme.kind is not Kind.STRING or not lexeme.text.startswith("'"):
            raise self.error()
        self.index += 1
        return lexeme.value

    def value(self) -> str:
        """Consume a setting value: a string, number or word. Raises ProgrammingError."""
        lexeme = self.next
        if lexeme is not None and lexeme.kind in (Kind.WORD, Kind.NUMBER):
            self.index += 1
            return lexeme.text
        return self.string()

    def finish(self) -> None:
        """Raise ProgrammingError unless all lexemes have been consumed."""
        if not self.at_end:
            raise self.error()

    @property
    def position(self) -> int:
        """Return the 1-based position of the next lexeme or, at the end, of the last one."""
        if not self.lexemes:
            return 1
        return self.lexemes[min(self.index, len(self.lexemes) - 1)].start + 1

    def error(self, _wanted: str = "", /) -> ProgrammingError:
        """Return a syntax error at the next lexeme. It shows the usage instead of the expected token."""
        lexeme = self.next
        where = "at end of input" if lexeme is None else f'at or near "{lexeme.text}"'
        return ProgrammingError(
            f"syntax error {where}", sqlstate="42601", position=self.position, hint=self.usage
        )
