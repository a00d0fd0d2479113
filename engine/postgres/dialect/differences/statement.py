"""A statement is translated by applying rules to its lexemes.

The rules are in `patterns.py`, `casts.py` and `operators.py`.
"""

from __future__ import annotations

from collections.abc import Callable, Iterable, Iterator, Mapping

from ....parser.classify import StatementKind
from ....parser.edits import Edit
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

    def edits(self) -> Iterator[Edit]:
        """Apply the translation rules to the lexemes and yield their edits, skipping replaced spans."""
        replaced_until = 0
        for index, lexeme in enumerate(self.lexemes):
            rule = self._rules.get(lexeme.upper or lexeme.text) if lexeme.start >= replaced_until else None
            for edit in () if rule is None else rule(self, index):
                yield edit
                if edit.start == lexeme.start:
                    replaced_until = max(replaced_until, edit.end)

    def is_followed_by(self, index: int, *words: str) -> bool:
        """Return whether these words or symbols follow the lexeme at `index`."""
        ahead = self.lexemes[index + 1 : index + 1 + len(words)]
        return [lexeme.upper or lexeme.text for lexeme in ahead] == list(words)
