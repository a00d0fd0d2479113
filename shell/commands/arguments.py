"""The words behind the name of a command.

Promises: blanks part words; `'…'` and `"…"` keep them together, and a quote is doubled to stand inside. Outside of
quotes variables are replaced (`variables.py`), and a text in backquotes by what that program prints; a backslash begins
the next command of the line: all as in psql. Behind `.` names it is a character like others, for paths of Windows.
"""

from __future__ import annotations

import re
from collections.abc import Callable, Mapping

from ..variables import USE, value_of
from .command import Reading

_PIECE = re.compile(
    r"""(?P<blank>\s+)|'(?P<single>(?:[^']|'')*)'|"(?P<double>(?:[^"]|"")*)"|`(?P<program>[^`]*)`|(?P<plain>.)"""
)


class UnfinishedQuoteError(ValueError):
    """A quote is opened and not closed."""


def split_arguments(
    text: str,
    reading: Reading,
    several: bool,
    variables: Mapping[str, str],
    output_of: Callable[[str], str],
) -> tuple[list[str], str]:
    """The words in `text`, and the command that follows them, if any.

    several: further commands may follow on the line. output_of: runs what stands in backquotes.
    Raises UnfinishedQuoteError, and what `output_of` raises.
    """
    if reading is Reading.LINE or (reading is Reading.TARGET and text.lstrip().startswith("|")):
        return ([text.strip()] if text.strip() else []), ""
    words: list[str] = []
    inside = False
    position = 0
    while position < len(text):
        use = USE.match(text, position)
        value = None if use is None else value_of(use, variables)
        piece = use if use is not None and value is not None else _PIECE.match(text, position)
        if piece is None or piece.lastgroup == "blank":
            inside = False
            position = len(text) if piece is None else piece.end()
            continue
        if value is None:
            if piece[0] == "\\" and several:
                return words, text[position:]
            value = _unquoted(piece, reading, output_of)
        if not inside:
            words.append("")
        words[-1] += value
        inside = True
        position = piece.end()
    return words, ""


def _unquoted(piece: re.Match[str], reading: Reading, output_of: Callable[[str], str]) -> str:
    if piece["single"] is not None:
        return piece["single"].replace("''", "'")
    if piece["double"] is not None:
        return piece[0] if reading is Reading.NAMES else piece["double"].replace('""', '"')
    if piece["program"] is not None:
        return output_of(piece["program"])
    if piece[0] in "'\"`":
        raise UnfinishedQuoteError(f"unterminated quote {piece[0]}")
    return piece[0]
