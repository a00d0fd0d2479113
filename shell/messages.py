"""Errors and notices are formatted for users, with SQLSTATE, message, position and hint."""

from __future__ import annotations

import os
from collections.abc import Iterable
from typing import TextIO

from duckraft.engine.errors import Error, Notice
from duckraft.engine.lazy import regex

from .formats.theme import THEMES, Theme

_SEVERITY = regex(r"ERROR|^(?:NOTICE|WARNING)|(?<=: )[0-9A-Z]{5}(?=: )")

_PARTS_OF_LINES = regex(r"(?:[^\r\n\t]|\r(?!\n))+")

_LINE_COLUMNS = 80
"""The line with an error is trimmed to this width, because the caret would be misplaced if it wrapped."""


def describe(error: Error, statement: str = "", location: str = "") -> str:
    """Format an error as uncolored text: SQLSTATE, message, the SQL line with a caret, detail and hint.

    `statement` is the text that its position refers to. `location` is an optional location such as `load.sql:12:8`.
    """
    lines = [f"{location or 'ERROR'}{': ' if location else ' '}{error.sqlstate}: {error.message}"]
    if error.position is not None and "\nLINE " not in error.message:
        lines += _caret_lines(statement, error.position)
    return escape_controls("\n".join([*lines, *_detail_and_hint(error)]))


def describe_notice(notice: Notice) -> str:
    """Format `notice` in a few lines, without color."""
    return escape_controls("\n".join([f"{notice.severity}: {notice.message}", *_detail_and_hint(notice)]))


def _detail_and_hint(report: Error | Notice) -> list[str]:
    """Return the DETAIL and HINT lines."""
    detail = [f"DETAIL: {report.detail}"] if report.detail else []
    return [*detail, f"HINT: {report.hint}"] if report.hint else detail


def escape_controls(text: str) -> str:
    """Escape the control characters that a terminal would interpret, except line breaks and tabs."""
    if text.isprintable():
        return text
    from .formats.cells import show_controls

    return _PARTS_OF_LINES.sub(lambda part: show_controls(part[0]), text)


def describe_os_error(error: Exception) -> str:
    """Describe an error in the operating system's wording, such as `/x/y: No such file or directory`."""
    if not isinstance(error, OSError) or error.errno is None:
        return str(error)
    reason = os.strerror(error.errno)
    return f"{error.filename}: {reason}" if error.filename else reason


def _caret_lines(statement: str, position: int) -> list[str]:
    """Return the line of `statement` with the one-based `position`, and a line with a caret under it."""
    from .formats.cells import display_width, show_controls, truncate

    offset = position - 1
    if not 0 <= offset <= len(statement):
        return []
    start = statement.rfind("\n", 0, offset) + 1
    end = statement.find("\n", offset)
    before = statement[start:offset]
    after = statement[offset : len(statement) if end < 0 else end].removesuffix("\r")
    head = f"LINE {statement.count(chr(10), 0, offset) + 1}: "
    free_columns = _LINE_COLUMNS - len(head)
    after = show_controls(after[: free_columns + 1])
    max_width = max(free_columns * 2 // 3, free_columns - display_width(after))
    shown = show_controls(before[-free_columns - 1 :])
    if display_width(shown) > max_width:
        while display_width(shown) >= max_width:
            shown = shown[1:]
        shown = f"…{shown}"
    marked = head + shown
    free_columns -= display_width(shown)
    return [marked + truncate(after, free_columns), " " * display_width(marked) + "^"]


def choose_colour(when: str) -> None:
    """Set the color mode of this process and its children: `always`, `never` or `auto` (see `wants_colour`)."""
    if when == "always":
        os.environ.pop("NO_COLOR", None)
        os.environ["FORCE_COLOR"] = "1"
    elif when == "never":
        os.environ["NO_COLOR"] = "1"


def wants_colour(stream: TextIO) -> bool:
    """Return whether to color `stream`: NO_COLOR is unset, and FORCE_COLOR is set or it is a capable terminal."""
    if os.environ.get("FORCE_COLOR") and not os.environ.get("NO_COLOR"):
        return True
    return stream.isatty() and not os.environ.get("NO_COLOR") and os.environ.get("TERM", "dumb") != "dumb"


def coloured(text: str, stream: TextIO, theme: Theme = THEMES["light"]) -> str:
    """Highlight a message's severity, or the SQLSTATE after a location, if `stream` wants color."""
    if not wants_colour(stream):
        return text
    return _SEVERITY.sub(lambda found: theme.paint(theme.error, found[0]), text, count=1)


def print_table(rows: Iterable[tuple[str, ...]]) -> None:
    """Print rows in aligned columns, separated by two spaces."""
    rows = list(rows)
    widths = [max(map(len, column)) for column in zip(*rows, strict=True)]
    for row in rows:
        print("  ".join(cell.ljust(width) for cell, width in zip(row, widths, strict=True)).rstrip())
