"""The audit log records who did what, from where, when and with what outcome, as JSON Lines in the data directory.

    {"at": "2026-01-31T12:00:00.123+00:00", "event": "statement", "user": "ada", …, "outcome": "00000"}

Lines are written atomically, with passwords masked. Statement entries are on disk when `write` returns. Logins and
denials are not fsynced, so that repeated attempts cannot keep the disk busy. At `MAX_BYTES` the file is rotated to
`audit.1.jsonl`, and so on up to `FILES`. Callers decide what to log.
"""

from __future__ import annotations

import threading
from collections import deque
from collections.abc import Callable, Mapping
from datetime import UTC, datetime
from pathlib import Path
from typing import Any

from ..disk.directory import file_error
from ..disk.json_lines import JsonLines
from ..errors import OperationalError
from .masking import masked

FILE = "audit.jsonl"
FILES = 5
"""This many rotated files are retained."""
MAX_BYTES = 16 * 1024 * 1024
MAX_RECENT_ENTRIES = 1000
"""`duckraft.audit` shows this many recent entries."""

_MAX_STATEMENT_CHARS = 10_000
_MAX_NAME_CHARS = 200


class AuditLog:
    """This is the thread-safe audit log. If `directory` is None, it keeps only the recent entries, in memory."""

    def __init__(self, directory: Path | None, now: Callable[[], float], max_bytes: int = MAX_BYTES) -> None:
        self._file = None if directory is None else JsonLines(directory / FILE, max_bytes, FILES)
        self._now = now
        self._lock = threading.Lock()
        known = [] if self._file is None else self._file.last(MAX_RECENT_ENTRIES)
        self._last: deque[dict[str, Any]] = deque(known, MAX_RECENT_ENTRIES)

    def entries(self) -> list[dict[str, Any]]:
        """Return the recent entries, oldest first."""
        with self._lock:
            return list(self._last)

    def write(self, event: str, about: Mapping[str, str], statement: str, outcome: str) -> None:
        """Append an entry. Raises OperationalError if the write fails (53100 if the disk is full)."""
        entry = {
            "at": datetime.fromtimestamp(self._now(), UTC).isoformat(timespec="milliseconds"),
            "event": event,
            **{name: value[:_MAX_NAME_CHARS] for name, value in about.items()},
            "statement": masked(statement)[:_MAX_STATEMENT_CHARS],
            "outcome": outcome,
        }
        with self._lock:
            self._last.append(entry)
            if self._file is None:
                return
            try:
                self._file.append(entry, durable=event == "statement")
            except OSError as error:
                problem = file_error(error, "could not write the audit log")
                raise OperationalError(
                    problem.message,
                    sqlstate=problem.sqlstate,
                    hint="The operation itself was carried out. Free some space on the database's disk.",
                ) from None
