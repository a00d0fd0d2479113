r"""The escape sequences of PostgreSQL's strings and identifiers are decoded.

`E'…'` has backslash escapes for characters and for bytes of UTF-8. `U&'…'` and `U&"…"` have escapes for code points.
In both, a surrogate pair stands for one character. The lexer finds the quotes.
"""

from __future__ import annotations

import re
import sys

from ..errors import DataError, ProgrammingError
from ..lazy import regex

_BACKSLASH_ESCAPE = regex(
    r"''|(?P<points>(?:\\u[0-9A-Fa-f]{4}|\\U[0-9A-Fa-f]{8})+)"
    r"|(?P<bytes>(?:\\x[0-9A-Fa-f]{1,2}|\\[0-7]{1,3})+)|\\(?P<other>.)",
    re.DOTALL,
)
_CONTROLS = {"b": "\b", "f": "\f", "n": "\n", "r": "\r", "t": "\t"}


def escape_string_value(body: str) -> str:
    """Return the value of the text between the quotes of `E'…'`. Raises DataError or ProgrammingError."""
    return _BACKSLASH_ESCAPE.sub(_unescaped, body)


def unicode_value(text: str, escape: str) -> str:
    """Return the value of an unquoted `U&` string or name with this escape character. Raises ProgrammingError."""
    mark = re.escape(escape)

    def decoded(found: re.Match[str]) -> str:
        if found[1]:
            return _characters([int(digits, 16) for digits in found[1].split(escape)[1:]])
        if found[0] == escape:
            raise _invalid_escape(f"{escape}XXXX or {escape}+XXXXXX")
        return escape

    return re.sub(rf"((?:{mark}(?:[0-9A-Fa-f]{{4}}|\+[0-9A-Fa-f]{{6}}))+)|{mark}{mark}?", decoded, text)


def _unescaped(found: re.Match[str]) -> str:
    """Decode one escape of an escape string, or a run of them that may together form a character."""
    if found["points"]:
        return _characters([int(escape[1:], 16) for escape in found["points"].split("\\")[1:]])
    if found["bytes"]:
        escapes = found["bytes"].split("\\")[1:]
        return _utf8(bytes(int(one[1:], 16) if one[0] == "x" else int(one, 8) & 0xFF for one in escapes))
    if found["other"] in ("u", "U"):
        raise _invalid_escape(r"\uXXXX or \UXXXXXXXX", sqlstate="22025")
    return _CONTROLS.get(found["other"], found["other"] or "'")


def _characters(points: list[int]) -> str:
    """Return the text of some code points, with each surrogate pair combined. Raises ProgrammingError."""
    if not all(0 < point <= sys.maxunicode for point in points):
        raise ProgrammingError(
            "invalid Unicode escape value", sqlstate="42601", hint="Use a code point from 0001 to 10FFFF."
        )
    try:
        return "".join(map(chr, points)).encode("utf-16-le", "surrogatepass").decode("utf-16-le")
    except UnicodeDecodeError:
        raise ProgrammingError(
            "invalid Unicode surrogate pair",
            sqlstate="42601",
            hint="An escape from D800 to DBFF must be followed by one from DC00 to DFFF.",
        ) from None


def _utf8(data: bytes) -> str:
    """Decode the bytes of a run of escapes. Raises DataError unless they are UTF-8 without a zero byte."""
    try:
        if 0 not in data:
            return data.decode()
        invalid = 0
    except UnicodeDecodeError as error:
        invalid = data[error.start]
    raise DataError(
        f'invalid byte sequence for encoding "UTF8": 0x{invalid:02x}',
        sqlstate="22021",
        hint=r"Write a character as \uXXXX, and binary data as a bytea such as '\x00ff'.",
    )


def _invalid_escape(forms: str, sqlstate: str = "42601") -> ProgrammingError:
    """Return the error for a Unicode escape that has too few digits."""
    return ProgrammingError("invalid Unicode escape", sqlstate=sqlstate, hint=f"Write it as {forms}.")
