"""A statement as a value: its text, and what that says it is.

It is made once, where a text comes in, and read when something is first asked of it: what the session knows already
runs without. Whoever runs a part of a statement, or puts it into other words, makes another one.
"""

from __future__ import annotations

from functools import cached_property

from .classify import Classified, StatementKind, classify, names_files
from .lexer import first_word
from .split import single_statement


class Statement:
    """The one statement in a text. written: the text as it came, perhaps with a semicolon."""

    def __init__(self, written: str) -> None:
        self.written = written
        self.verb = first_word(written)
        """Its first word. The fast paths go by this, since `kind` tokenizes the whole text."""

    @cached_property
    def text(self) -> str:
        """The statement alone, its positions as they were. Raises ProgrammingError (42601) if there are several."""
        return single_statement(self.written)

    @cached_property
    def _classified(self) -> Classified:
        return classify(self.text)

    def in_words(self, text: str) -> Statement:
        """The same statement, said in other words that change nothing of its kind."""
        if text is self.text:
            return self
        other = Statement(text)
        other.text, other._classified = text, self._classified
        return other

    @cached_property
    def kind(self) -> StatementKind:
        """Which road it takes."""
        return self._classified.kind

    @property
    def object_kind(self) -> str:
        """For CREATE and DROP what it is about (`TABLE`, `VIEW`, `MACRO`, …)."""
        return self._classified.object_kind

    @property
    def body_start(self) -> int:
        """The offset of the statement behind EXPLAIN or SHOW; 0 for the others."""
        return self._classified.body_start

    @property
    def is_temporary(self) -> bool:
        """Whether it is a CREATE TEMPORARY."""
        return self._classified.temporary

    @property
    def if_exists(self) -> bool:
        """Whether a DROP has IF EXISTS, or a CREATE IF NOT EXISTS."""
        return self._classified.if_exists

    @property
    def or_replace(self) -> bool:
        """Whether it is a CREATE OR REPLACE."""
        return self._classified.or_replace

    @property
    def reads_nothing(self) -> bool:
        """Whether it is certain to read no table, and so needs no snapshot."""
        is_plain_setting = self.kind is StatementKind.SETTING and "(" not in self.text
        return is_plain_setting or self.kind in (StatementKind.TRANSACTION, StatementKind.EMPTY)

    @property
    def names_files(self) -> bool:
        """Whether it may name a CSV or JSON file that it reads."""
        return names_files(self.text, self._classified)
