"""The audit log: who did what, from where, when, and how it went, as JSON Lines beside the database.

    {"at": "2026-01-31T12:00:00.123+00:00", "event": "statement", "user": "ada", …, "outcome": "00000"}

Promises: a line is whole or not there. Lines about statements are on the disk when `write` returns; those of log-ins
and refusals are handed to the system, so that whoever knocks often does not keep the disk busy. Passwords are masked.
At `MAX_BYTES` the file is put aside as `audit.1.jsonl`, and so on up to `FILES`; the oldest goes.
Leaves to others: what is worth a line.
"""

from __future__ import annotations

import threading
from collections import deque
from collections.abc import Callable, Mapping
from datetime import UTC, datetime
from pathlib import Path
from typing import Any

from ..errors import OperationalError
from ..storage.directory import file_error
from ..storage.json_lines import JsonLines
from .masking import masked

FILE = "audit.jsonl"
FILES = 5
"""How many files are put aside."""
MAX_BYTES = 16 * 1024 * 1024
REMEMBERED = 1000
"""How many of the last entries `duckraft.audit` shows."""

_LONGEST_STATEMENT = 10_000
_LONGEST_NAME = 200


class AuditLog:
    """directory: where the file is; None keeps the last entries in memory only. Safe for threads."""

    def __init__(self, directory: Path | None, now: Callable[[], float], max_bytes: int = MAX_BYTES) -> None:
        self._file = None if directory is None else JsonLines(directory / FILE, max_bytes, FILES)
        self._now = now
        self._lock = threading.Lock()
        known = [] if self._file is None else self._file.last(REMEMBERED)
        self._last: deque[dict[str, Any]] = deque(known, REMEMBERED)

    def entries(self) -> list[dict[str, Any]]:
        """The last entries, the oldest first."""
        with self._lock:
            return list(self._last)

    def write(self, event: str, about: Mapping[str, str], statement: str, outcome: str) -> None:
        """Add an entry. Raises OperationalError if the disk does not take it; 53100 if it is full."""
        entry = {
            "at": datetime.fromtimestamp(self._now(), UTC).isoformat(timespec="milliseconds"),
            "event": event,
            **{name: value[:_LONGEST_NAME] for name, value in about.items()},
            "statement": masked(statement)[:_LONGEST_STATEMENT],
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
