"""This module reads small hand-written text files, such as settings, scripts and passwords."""

from __future__ import annotations

import codecs
from pathlib import Path

from .cleaning import without_end
from .encoding import OTHER, UTF_8, looks_like, refusal


def as_text(data: bytes, what: str) -> str:
    """Decode a file's bytes like `decoded`, and normalize line endings to LF."""
    return decoded(data, what).replace("\r\n", "\n").replace("\r", "\n")


def decoded(data: bytes, what: str) -> str:
    """Decode a file's bytes as UTF-8, dropping a byte order mark and a trailing Ctrl-Z.

    `what` names the file in errors. Raises DataError (22021), which names the likely encoding.
    """
    found = looks_like(data)
    try:
        text = without_end(data).removeprefix(codecs.BOM_UTF8).decode() if found == UTF_8 else None
    except UnicodeDecodeError:
        text, found = None, OTHER
    if text is None:
        raise refusal(what, found, "Save it as UTF-8.")
    return text


def read_small(path: Path) -> str:
    """Read a whole text file with normalized line endings. Raises DataError or OSError."""
    return as_text(path.read_bytes(), str(path))


def read_script(path: Path) -> str:
    """Read an SQL script, keeping its line endings, which may be inside literals. Raises DataError or OSError."""
    return decoded(path.read_bytes(), str(path))
