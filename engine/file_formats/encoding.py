"""A text encoding is resolved from its name, or detected from a file's bytes."""

from __future__ import annotations

import codecs
import re

from ..errors import DataError, ProgrammingError

UTF_8 = "utf-8"
FALLBACK_ENCODING = "cp1252"
"""This is the most likely encoding of text that is not valid UTF-8."""
_BYTE_ORDER_MARKS = (
    (codecs.BOM_UTF8, UTF_8),
    (codecs.BOM_UTF32_LE, "utf-32"),
    (codecs.BOM_UTF32_BE, "utf-32"),
    (codecs.BOM_UTF16_LE, "utf-16"),
    (codecs.BOM_UTF16_BE, "utf-16"),
)
"""These byte order marks identify an encoding. UTF-32 precedes UTF-16, whose mark is a prefix of its own."""
_POSTGRESQL_ENCODINGS = {
    "sql_ascii": UTF_8,
    "unicode": UTF_8,
    "koi8r": "koi8-r",
    "koi8u": "koi8-u",
    "uhc": "cp949",
    "alt": "cp866",
}
_WINDOWS = re.compile(r"win-?(\d{3,4})")
_DISPLAY_NAMES = {"cp1252": "Windows-1252", "utf-16-le": "UTF-16LE", "utf-16-be": "UTF-16BE"}


def codec_of(name: str) -> str:
    """Return the Python codec name for an encoding name of PostgreSQL, DuckDB or Python. Raises ProgrammingError."""
    folded = name.strip().lower()
    found = _POSTGRESQL_ENCODINGS.get(folded, _WINDOWS.sub(r"cp\1", folded))
    try:
        "".encode(found)  # This rejects codecs that are not text encodings.
        return codecs.lookup(found).name
    except LookupError:
        raise ProgrammingError(
            f'unrecognized encoding "{name}"',
            sqlstate="22023",
            hint="Use a name such as 'utf-16', 'latin-1' or 'windows-1252'.",
        ) from None


def detect_encoding(data: bytes) -> str:
    """Guess the encoding of a text from its first bytes, defaulting to UTF-8."""
    for mark, encoding in _BYTE_ORDER_MARKS:
        if data.startswith(mark):
            return encoding
    if b"\0" in data:
        # Most characters are usually Latin, so every other byte of UTF-16 is zero.
        pairs = len(data) // 2
        for at, encoding in ((1, "utf-16-le"), (0, "utf-16-be")):
            if pairs and data[at::2].count(0) > pairs * 0.7 and data[1 - at :: 2].count(0) < pairs * 0.1:
                return encoding
    try:
        codecs.getincrementaldecoder(UTF_8)().decode(data)
    except UnicodeDecodeError:
        return FALLBACK_ENCODING
    return UTF_8


def decoder_of(encoding: str, head: bytes) -> codecs.IncrementalDecoder:
    """Return a decoder for a text that begins with `head`. Without a byte order mark, little-endian is the default."""
    if encoding in ("utf-16", "utf-32") and not any(head.startswith(mark) for mark, _ in _BYTE_ORDER_MARKS):
        found = detect_encoding(head)
        encoding = found if found.startswith(f"{encoding}-") else f"{encoding}-le"
    return codecs.getincrementaldecoder(encoding)()


def display_name(encoding: str) -> str:
    """Return the display name of an encoding."""
    return _DISPLAY_NAMES.get(encoding, encoding.upper())


def not_utf8_error(what: str, encoding: str, hint: str) -> DataError:
    """Return the error for a text that is not UTF-8 but appears to be in `encoding`."""
    return DataError(
        f"{what} is not UTF-8: it looks like {display_name(encoding)}", sqlstate="22021", hint=hint
    )
