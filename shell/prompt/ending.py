"""Whether what was typed is finished, and which bracket or quote is still open.

Promises: a semicolon in a quote, a comment or an open bracket ends nothing.
"""

from __future__ import annotations

from functools import lru_cache

from duckraft.engine.parser.lexer import Kind, scan

from ..script import is_complete

_CLOSING = {")": "(", "]": "[", "}": "{"}


@lru_cache(maxsize=4)
def open_by_line(text: str) -> tuple[str, ...]:
    """What is open where each line begins: a bracket, the mark of a quote or comment, or an empty string."""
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


def what_is_open(text: str) -> str:
    """The same at the end of `text`."""
    return open_by_line(f"{text}\n")[-1]


def is_finished(text: str) -> bool:
    """Whether Enter runs `text`: a command, nothing, or statements that all have their semicolons."""
    if text.lstrip().startswith(("\\", ".")):
        return is_complete(text)
    tail = text[text.rfind(";") + 1 :]
    if tail.strip() and not any(sign in text for sign in ("--", "/*")) and "\\" not in tail:
        # Told without looking at all of it, which counts for each line of a text that is pasted.
        return False
    return is_complete(text) and not what_is_open(text)
