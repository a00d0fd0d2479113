"""The completeness check decides whether typed input is complete, and which bracket or quote is still open.

A semicolon inside a quote, a comment or an open bracket does not complete the input.
"""

from __future__ import annotations

from functools import lru_cache

from duckraft.engine.parser.api import Kind, scan

from ..script import is_complete

_CLOSING = {")": "(", "]": "[", "}": "{"}


@lru_cache(maxsize=4)
def open_by_line(text: str) -> tuple[str, ...]:
    """Return the delimiter that is open at the start of each line: a bracket, a quote or comment mark, or ""."""
    found = [""]
    brackets: list[str] = []
    line = text.find("\n") + 1
    for lexeme in scan(text):
        while 0 < line <= lexeme.end:
            inside = lexeme.text.lstrip("eExXuU&")[0] if line > lexeme.start else ""
            found.append(inside or "".join(brackets[-1:]))
            line = text.find("\n", line) + 1
        if lexeme.kind is Kind.SYMBOL:
            if lexeme.text in _CLOSING.values():
                brackets.append(lexeme.text)
            elif brackets and brackets[-1] == _CLOSING.get(lexeme.text):
                brackets.pop()
    left = text.count("\n") + 1 - len(found)
    return (*found, *(["".join(brackets[-1:])] * left))


def open_delimiter(text: str) -> str:
    """Return the delimiter that is open at the end of `text`, or an empty string."""
    return open_by_line(f"{text}\n")[-1]


def is_finished(text: str) -> bool:
    """Return whether Enter runs `text`, because it is empty, a command, or fully terminated statements."""
    if text.lstrip().startswith(("\\", ".")):
        return is_complete(text)
    tail = text[text.rfind(";") + 1 :]
    if tail.strip() and not any(sign in text for sign in ("--", "/*")) and "\\" not in tail:
        # Decide without lexing the whole text, since this runs for every line of a paste.
        return False
    return is_complete(text) and not open_delimiter(text)
