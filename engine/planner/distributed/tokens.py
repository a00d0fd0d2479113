"""DuckDB's exported SQL is split into tokens that can be navigated by bracket level."""

from __future__ import annotations

from collections.abc import Container, Iterator

from ...parser.lexer import read_lexemes
from .operators import UnsupportedError

Span = tuple[int, int]
"""A span is a half-open range of token indexes."""

_NO_BLANK_BEFORE = frozenset(",.)]([")
_NO_BLANK_AFTER = frozenset(".([")


class Tokens:
    """`Tokens` holds one text's tokens, padded with empty ones so that lookahead needs no bounds check."""

    def __init__(self, text: str) -> None:
        self.texts: list[str] = []
        for lexeme in read_lexemes(text):
            if lexeme.text.startswith("'") and self.texts[-1:] == ["B"]:
                self.texts[-1] += lexeme.text  # The lexer splits a bit string into a word and a string.
            else:
                self.texts.append(lexeme.text)
        self.count = len(self.texts)
        self.texts += [""] * 8
        self._closing: dict[int, int] = {}
        opened: list[int] = []
        for at, token in enumerate(self.texts):
            if token in ("(", "[", "{", "CASE"):
                opened.append(at)
            elif token in (")", "]", "}", "END"):
                if not opened:
                    raise self.unexpected(at)
                self._closing[opened.pop()] = at
        if opened:
            raise self.unexpected(opened[-1])

    def __getitem__(self, at: int) -> str:
        return self.texts[at]

    def after(self, at: int) -> int:
        """Return the index after a token or, if it opens a bracket, after the closing bracket."""
        return self._closing.get(at, at) + 1

    def inside(self, at: int) -> Span:
        """Return the span inside the bracket at `at`."""
        if at not in self._closing:
            raise self.unexpected(at)
        return at + 1, self._closing[at]

    def find(self, span: Span, wanted: Container[str]) -> Iterator[int]:
        """Yield the indexes of the wanted tokens at the top level of a span."""
        at, end = span
        while at < end:
            if self.texts[at] in wanted:
                yield at
            at = self._closing.get(at, at) + 1

    def split(self, span: Span) -> list[Span]:
        """Split a span at its top-level commas."""
        commas = list(self.find(span, (",",)))
        starts = [span[0], *(at + 1 for at in commas)]
        return list(zip(starts, [*commas, span[1]], strict=True)) if span[0] < span[1] else []

    def text(self, span: Span) -> str:
        """Return the SQL of a span."""
        parts, last = [], "("
        for token in self.texts[span[0] : span[1]]:
            parts.append(token if token in _NO_BLANK_BEFORE or last in _NO_BLANK_AFTER else f" {token}")
            last = token
        return "".join(parts)

    def unexpected(self, at: int) -> UnsupportedError:
        """Return the error for an unsupported construct at `at`."""
        return UnsupportedError(f"DuckDB's plan has a construct that is not distributed: {self.texts[at]}")


def unquoted(token: str) -> str:
    """Remove an identifier's quotes."""
    return token[1:-1].replace('""', '"') if token.startswith('"') else token
