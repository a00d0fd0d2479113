"""A database's location is parsed from the argument that specifies it."""

from __future__ import annotations

from pathlib import Path

_SERVICE = "service="


def parse_location(word: str) -> Path | str | None:
    """Return the database's directory or server URL, or None for an in-memory database. Raises Error.

    `service=NAME` refers to a server defined in the configuration file.
    """
    if word.startswith(_SERVICE):
        from .configuration.file import service_url

        return service_url(word.removeprefix(_SERVICE))
    if "://" in word:
        return word  # An unknown scheme must be rejected later, not taken for a directory name.
    return None if word == ":memory:" else Path(word).expanduser()
