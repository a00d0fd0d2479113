r"""Text is measured, padded, truncated and escaped for a terminal.

Control characters in a value never reach the terminal. They appear as `\x1b`, `\n` and so on, as do bidirectional text
controls. The table of character widths is loaded only for non-ASCII text.
"""

from __future__ import annotations

import re

CONTROLS = re.compile("[\x00-\x1f\x7f-\x9f\u061c\u200e\u200f\u2028-\u202e\u2066-\u2069]")
"""This matches the characters that a terminal would interpret or that would disguise other text."""
_NAMED = {"\t": "\\t", "\r": "\\r", "\n": "\\n"}


def display_width(text: str) -> int:
    """Return the width in terminal columns of one line of text without control characters."""
    if text.isascii():
        return len(text)
    from wcwidth import wcswidth

    width = wcswidth(text)
    return width if width >= 0 else len(text)


def pad(text: str, width: int, right: bool = False) -> str:
    """Pad `text` with spaces to `width` columns, right-aligned if `right`."""
    blanks = " " * (width - display_width(text))
    return blanks + text if right else text + blanks


def truncate(text: str, width: int) -> str:
    """Truncate `text` to `width` columns (at least 1), ending it with `…` if it was cut."""
    if display_width(text) <= width:
        return text
    from wcwidth import iter_graphemes

    kept, used = "", 0
    for character in iter_graphemes(text):
        used += display_width(character)
        if used >= width:
            break
        kept += character
    return kept + "…"


def show_controls(text: str) -> str:
    """Return `text` with its control characters escaped."""
    return text if text.isprintable() else CONTROLS.sub(_escape_sequence, text)


def _escape_sequence(match: re.Match[str]) -> str:
    """Return the visible escape sequence for a matched control character."""
    number = ord(match[0])
    return _NAMED.get(match[0], f"\\x{number:02x}" if number < 256 else f"\\u{number:04x}")
