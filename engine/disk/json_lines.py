"""A rotating log file is written in JSON Lines format.

    {"at": "2026-01-31T12:00:00.123+00:00", "event": "statement", …}

An entry is either complete or absent, even after a crash or on a full disk. `name.jsonl` rotates to `name.1.jsonl` and
so on, and the oldest file is deleted. The caller handles locking and write errors.
"""

from __future__ import annotations

import errno
import json
import os
from collections.abc import Mapping
from pathlib import Path
from typing import Any

from .directory import sync_directory


class JsonLines:
    """This log rotates at `max_bytes` and retains `files` old files. It is not thread-safe."""

    def __init__(self, path: Path, max_bytes: int, files: int) -> None:
        self._path = path
        self._max_bytes = max_bytes
        self._files = files
        self._is_torn = False
        """This is set if a crash left the file's last line unterminated."""

    def append(self, entry: Mapping[str, Any], *, durable: bool) -> None:
        """Append an entry, and fsync it if `durable` is set. Raises OSError if it was not added."""
        text = json.dumps(entry, ensure_ascii=False)
        # JSON does not escape all line separators and terminal control characters.
        if not text.isprintable():
            text = json.dumps(entry)
        line = text.encode() + b"\n"
        descriptor = os.open(self._path, os.O_WRONLY | os.O_CREAT | os.O_APPEND, 0o600)
        try:
            begin = os.fstat(descriptor).st_size
            line = b"\n" * self._is_torn + line
            if os.write(descriptor, line) < len(line):
                os.ftruncate(descriptor, begin)
                raise OSError(errno.ENOSPC, os.strerror(errno.ENOSPC))
            self._is_torn = False
            if durable:
                os.fdatasync(descriptor)
            size = os.fstat(descriptor).st_size
        finally:
            os.close(descriptor)
        if begin == 0 and durable:
            sync_directory(self._path.parent)
        if size >= self._max_bytes:
            for number in range(self._files - 1, 0, -1):
                older = self._rotated_path(number)
                if older.exists():
                    older.replace(self._rotated_path(number + 1))
            self._path.replace(self._rotated_path(1))

    def last(self, count: int) -> list[dict[str, Any]]:
        """Return the last `count` entries, oldest first, skipping lines that a crash has torn."""
        entries: list[dict[str, Any]] = []
        for file in (self._rotated_path(1), self._path):
            try:
                data = file.read_bytes()
            except OSError:
                continue
            self._is_torn = file == self._path and data[-1:] not in (b"", b"\n")
            entries += filter(None, map(_parsed, data.splitlines()[-count:]))
        return entries[-count:]

    def _rotated_path(self, number: int) -> Path:
        """Return the path of a rotated log file, such as `audit.1.jsonl`. Higher numbers are older."""
        return self._path.with_name(f"{self._path.stem}.{number}{self._path.suffix}")


def _parsed(line: bytes) -> dict[str, Any] | None:
    """Parse a log line as a JSON object. Return None if it is torn or anything else."""
    try:
        found = json.loads(line)
    except ValueError:
        return None
    return found if isinstance(found, dict) else None
