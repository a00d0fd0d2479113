"""The arguments of a shell command are split by psql's rules.

Whitespace separates words, `'…'` and `"…"` group them, and a doubled quote is a literal quote. Outside quotes,
variables are substituted (`variables.py`), a backquoted program is replaced by its output, and a backslash begins the
next command. In a dot command a backslash is an ordinary character, for Windows paths.
"""

from __future__ import annotations

import re
from collections.abc import Callable, Mapping

from ..variables import VARIABLE_REFERENCE, value_of
from .command import ArgumentStyle

_PIECE = re.compile(
    r"""(?P<blank>\s+)|'(?P<single>(?:[^']|'')*)'|"(?P<double>(?:[^"]|"")*)"|`(?P<program>[^`]*)`|(?P<plain>.)"""
)


class UnfinishedQuoteError(ValueError):
    """A quote is opened and not closed."""


def split_arguments(
    text: str,
    reading: ArgumentStyle,
    several: bool,
    variables: Mapping[str, str],
    output_of: Callable[[str], str],
) -> tuple[list[str], str]:
    """Return the arguments in `text`, and the rest of the line if another command follows.

    `several` allows further commands on the line, and `output_of` runs a backquoted program. Raises
    UnfinishedQuoteError and the errors of `output_of`.
    """
    if reading is ArgumentStyle.LINE or (reading is ArgumentStyle.TARGET and text.lstrip().startswith("|")):
        return ([text.strip()] if text.strip() else []), ""
    words: list[str] = []
    inside = False
    position = 0
    while position < len(text):
        use = VARIABLE_REFERENCE.match(text, position)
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


def _unquoted(piece: re.Match[str], reading: ArgumentStyle, output_of: Callable[[str], str]) -> str:
    """Return a piece of an argument without its quotes, or the output of its backquoted program.

    `ArgumentStyle.NAMES` keeps double quotes. Raises UnfinishedQuoteError.
    """
    if piece["single"] is not None:
        return piece["single"].replace("''", "'")
    if piece["double"] is not None:
        return piece[0] if reading is ArgumentStyle.NAMES else piece["double"].replace('""', '"')
    if piece["program"] is not None:
        return output_of(piece["program"])
    if piece[0] in "'\"`":
        raise UnfinishedQuoteError(f"unterminated quote {piece[0]}")
    return piece[0]
