"""A statement is translated by applying rules to its lexemes.

The rules are in `patterns.py`, `casts.py`, `calls.py` and `operators.py`.
"""

from __future__ import annotations

from collections.abc import Callable, Iterable, Iterator, Mapping

from ....parser.classify import StatementKind
from ....parser.edits import Edit, edited
from ....parser.lexer import Lexeme, significant

Rule = Callable[["Statement", int], Iterable[Edit]]
"""A rule takes a statement and the index of a lexeme, and returns the edits for that lexeme."""


class Statement:
    """This is a statement being translated. `rules` is keyed by the uppercase word or symbol that triggers each."""

    def __init__(self, sql: str, kind: StatementKind, rules: Mapping[str, Rule]) -> None:
        self.sql = sql
        self.kind = kind
        self.lexemes: list[Lexeme] = significant(sql)
        self._rules = rules
        self.quoted_names: list[Edit] = []
        """These edits quote reserved words. They also apply to the text that a rule copies."""

    def edits(self, first: int = 0, last: int | None = None) -> Iterator[Edit]:
        """Apply the translation rules to a range of lexemes and yield their edits, skipping replaced spans."""
        last = len(self.lexemes) if last is None else last
        replaced_until = 0
        for index in range(first, last):
            lexeme = self.lexemes[index]
            rule = self._rules.get(lexeme.upper or lexeme.text) if lexeme.start >= replaced_until else None
            for edit in () if rule is None else rule(self, index):
                yield edit
                if edit.start == lexeme.start:
                    replaced_until = max(replaced_until, edit.end)

    def written(self, first: int, last: int) -> str:
        """Return a range of lexemes translated into DuckDB's SQL."""
        if first >= last:
            return ""
        start, end = self.lexemes[first].start, self.lexemes[last - 1].end
        inner = [
            Edit(edit.start - start, edit.end - start, edit.text, edit.closes)
            for edit in (*self.edits(first, last), *self.quoted_names)
            if start <= edit.start and edit.end <= end
        ]
        return edited(self.sql[start:end], inner)

    def is_followed_by(self, index: int, *words: str) -> bool:
        """Return whether these words or symbols follow the lexeme at `index`."""
        ahead = self.lexemes[index + 1 : index + 1 + len(words)]
        return [lexeme.upper or lexeme.text for lexeme in ahead] == list(words)
