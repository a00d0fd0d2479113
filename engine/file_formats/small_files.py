"""Small hand-written text files, such as settings, scripts and passwords, have shared readers."""

from __future__ import annotations

import codecs
from pathlib import Path

from .clean_copy import strip_eof_padding
from .encoding import FALLBACK_ENCODING, UTF_8, detect_encoding, not_utf8_error


def as_text(data: bytes, what: str) -> str:
    """Decode a file's bytes as UTF-8 without a byte order mark, and normalize line endings to LF."""
    return decode_utf8(data, what).replace("\r\n", "\n").replace("\r", "\n")


def decode_utf8(data: bytes, what: str) -> str:
    """Decode a file's bytes as UTF-8, dropping a byte order mark and a trailing Ctrl-Z.

    `what` names the file in errors. Raises DataError (22021), which names the likely encoding.
    """
    found = detect_encoding(data)
    try:
        text = strip_eof_padding(data).removeprefix(codecs.BOM_UTF8).decode() if found == UTF_8 else None
    except UnicodeDecodeError:
        text, found = None, FALLBACK_ENCODING
    if text is None:
        raise not_utf8_error(what, found, "Save it as UTF-8.")
    return text


def read_small(path: Path) -> str:
    """Read a whole text file with normalized line endings. Raises DataError or OSError."""
    return as_text(path.read_bytes(), str(path))


def read_script(path: Path) -> str:
    """Read an SQL script, keeping its line endings, which may be inside literals. Raises DataError or OSError."""
    return decode_utf8(path.read_bytes(), str(path))
