"""In which encoding a text is, as somebody names it and as its bytes look."""

from __future__ import annotations

import codecs
import re

from ...errors import DataError, ProgrammingError

UTF_8 = "utf-8"
OTHER = "cp1252"
"""What bytes most often are that are not UTF-8: each of them means something in it."""
_MARKS = (
    (codecs.BOM_UTF8, UTF_8),
    (codecs.BOM_UTF32_LE, "utf-32"),
    (codecs.BOM_UTF32_BE, "utf-32"),
    (codecs.BOM_UTF16_LE, "utf-16"),
    (codecs.BOM_UTF16_BE, "utf-16"),
)
"""What a text begins with that says so. The mark of UTF-16 begins that of UTF-32."""
_OF_POSTGRESQL = {
    "sql_ascii": UTF_8,
    "unicode": UTF_8,
    "koi8r": "koi8-r",
    "koi8u": "koi8-u",
    "uhc": "cp949",
    "alt": "cp866",
}
_WINDOWS = re.compile(r"win-?(\d{3,4})")
_SHOWN = {"cp1252": "Windows-1252", "utf-16-le": "UTF-16LE", "utf-16-be": "UTF-16BE"}


def codec_of(name: str) -> str:
    """Python's name of an encoding that PostgreSQL, DuckDB or anybody else calls `name`. Raises ProgrammingError."""
    folded = name.strip().lower()
    found = _OF_POSTGRESQL.get(folded, _WINDOWS.sub(r"cp\1", folded))
    try:
        "".encode(found)  # Python has codecs of other things, too.
        return codecs.lookup(found).name
    except LookupError:
        raise ProgrammingError(
            f'unrecognized encoding "{name}"',
            sqlstate="22023",
            hint="Use a name such as 'utf-16', 'latin-1' or 'windows-1252'.",
        ) from None


def looks_like(data: bytes) -> str:
    """The encoding in which a text seems to be that begins with these bytes; UTF-8 if nothing speaks against it."""
    for mark, encoding in _MARKS:
        if data.startswith(mark):
            return encoding
    if b"\0" in data:
        # Texts have few characters beyond Latin: every other byte is zero.
        pairs = len(data) // 2
        for at, encoding in ((1, "utf-16-le"), (0, "utf-16-be")):
            if pairs and data[at::2].count(0) > pairs * 0.7 and data[1 - at :: 2].count(0) < pairs * 0.1:
                return encoding
    try:
        codecs.getincrementaldecoder(UTF_8)().decode(data)
    except UnicodeDecodeError:
        return OTHER
    return UTF_8


def decoder_of(encoding: str, head: bytes) -> codecs.IncrementalDecoder:
    """What decodes a text that begins with these bytes. Without a byte order mark UTF-16 is as Windows has it."""
    if encoding in ("utf-16", "utf-32") and not any(head.startswith(mark) for mark, _ in _MARKS):
        found = looks_like(head)
        encoding = found if found.startswith(f"{encoding}-") else f"{encoding}-le"
    return codecs.getincrementaldecoder(encoding)()


def shown(encoding: str) -> str:
    """An encoding for people."""
    return _SHOWN.get(encoding, encoding.upper())


def refusal(what: str, encoding: str, hint: str) -> DataError:
    """That a text is not UTF-8, but seems to be in another encoding."""
    return DataError(f"{what} is not UTF-8: it looks like {shown(encoding)}", sqlstate="22021", hint=hint)
