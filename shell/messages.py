"""Errors as text for a person: code, message, the place in the statement, what to do."""

from __future__ import annotations

import os
from collections.abc import Iterable
from typing import TextIO

from duckraft.engine.errors import Error, Notice
from duckraft.engine.lazy import regex

from .formats.theme import THEMES, Theme

_WHAT_IT_IS = regex(r"ERROR|^(?:NOTICE|WARNING)|(?<=: )[0-9A-Z]{5}(?=: )")

_PARTS_OF_LINES = regex(r"(?:[^\r\n\t]|\r(?!\n))+")

_LINE_COLUMNS = 80
"""A line is cut around the place of an error to this width: where a terminal breaks it, the caret marks nothing."""


def describe(error: Error, statement: str = "", place: str = "") -> str:
    """`error` in a few lines, without colour.

    statement: the text it is about, in which its position counts. place: such as `load.sql:12:8`, or nothing.
    """
    lines = [f"{place or 'ERROR'}{': ' if place else ' '}{error.sqlstate}: {error.message}"]
    if error.position is not None and "\nLINE " not in error.message:
        lines += _pointer(statement, error.position)
    return visible("\n".join([*lines, *_more(error)]))


def describe_notice(notice: Notice) -> str:
    """`notice` in a few lines, without colour."""
    return visible("\n".join([f"{notice.severity}: {notice.message}", *_more(notice)]))


def _more(told: Error | Notice) -> list[str]:
    """What stands below the first lines."""
    detail = [f"DETAIL: {told.detail}"] if told.detail else []
    return [*detail, f"HINT: {told.hint}"] if told.hint else detail


def visible(text: str) -> str:
    """Lines of text in which control characters, such as those that a terminal would obey, are made visible."""
    if text.isprintable():
        return text
    from .formats.cells import show_controls

    return _PARTS_OF_LINES.sub(lambda part: show_controls(part[0]), text)


def describe_os_error(error: Exception) -> str:
    """What went wrong, in the words of the operating system: `/x/y: No such file or directory`."""
    if not isinstance(error, OSError) or error.errno is None:
        return str(error)
    reason = os.strerror(error.errno)
    return f"{error.filename}: {reason}" if error.filename else reason


def _pointer(statement: str, position: int) -> list[str]:
    """The line of `statement` that holds the character `position` (from 1), and a caret under that character."""
    from .formats.cells import cut, display_width, show_controls

    offset = position - 1
    if not 0 <= offset <= len(statement):
        return []
    start = statement.rfind("\n", 0, offset) + 1
    end = statement.find("\n", offset)
    before = statement[start:offset]
    after = statement[offset : len(statement) if end < 0 else end].removesuffix("\r")
    head = f"LINE {statement.count(chr(10), 0, offset) + 1}: "
    room = _LINE_COLUMNS - len(head)
    after = show_controls(after[: room + 1])
    most = max(room * 2 // 3, room - display_width(after))
    shown = show_controls(before[-room - 1 :])
    if display_width(shown) > most:
        while display_width(shown) >= most:
            shown = shown[1:]
        shown = f"…{shown}"
    marked = head + shown
    room -= display_width(shown)
    return [marked + cut(after, room), " " * display_width(marked) + "^"]


def choose_colour(when: str) -> None:
    """Have this process, and what it starts, use colours `always`, `never`, or as `auto` says: as `wants_colour`."""
    if when == "always":
        os.environ.pop("NO_COLOR", None)
        os.environ["FORCE_COLOR"] = "1"
    elif when == "never":
        os.environ["NO_COLOR"] = "1"


def wants_colour(stream: TextIO) -> bool:
    """Whether escape codes are welcome on `stream`: a terminal that knows them, and no NO_COLOR; or FORCE_COLOR."""
    if os.environ.get("FORCE_COLOR") and not os.environ.get("NO_COLOR"):
        return True
    return stream.isatty() and not os.environ.get("NO_COLOR") and os.environ.get("TERM", "dumb") != "dumb"


def coloured(text: str, stream: TextIO, theme: Theme = THEMES["light"]) -> str:
    """An error or a notice with what it is, or the SQLSTATE behind a place, in red where `stream` wants colour."""
    if not wants_colour(stream):
        return text
    return _WHAT_IT_IS.sub(lambda found: theme.paint(theme.error, found[0]), text, count=1)


def print_table(rows: Iterable[tuple[str, ...]]) -> None:
    """Columns one below the other, two blanks between them."""
    rows = list(rows)
    widths = [max(map(len, column)) for column in zip(*rows, strict=True)]
    for row in rows:
        print("  ".join(cell.ljust(width) for cell, width in zip(row, widths, strict=True)).rstrip())
