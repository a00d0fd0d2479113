"""The input history is stored in one file that all shell sessions share.

An entry is written as soon as it is entered, and other sessions see it at their next prompt. The file is readable only
by its owner and is bounded in size. Passwords in SQL and URLs are masked, and input that begins with a space is not
stored.
"""

from __future__ import annotations

import fcntl
import os
import re
import time
from collections.abc import Iterable, Iterator
from pathlib import Path

from prompt_toolkit.history import History

from duckraft.engine.api import masked

READ_BYTES = 1_000_000
"""This much of the end of the file is read, which is some ten thousand statements."""
_FILE_BYTES_MAX = 4 * READ_BYTES
"""A file larger than this is truncated to `READ_BYTES`."""
_URL_PASSWORD = re.compile(r"(://[^\s/:@'\"]*:)[^\s/'\"]+(?=@)")
r"""This matches the password in a URL, as in `\c duckraft://ada:secret@host`."""
_MAX_ENTRY_CHARS = 20_000
"""Longer input is not stored, since it was pasted from somewhere else."""


def history_path() -> Path:
    """Return the path of the history file: `duckraft/history` in the XDG state directory."""
    state = os.environ.get("XDG_STATE_HOME") or Path.home() / ".local" / "state"
    return Path(state) / "duckraft" / "history"


class SharedHistory(History):
    """`SharedHistory` stores each entry as a `# time` line followed by its lines, each prefixed with `+`."""

    def __init__(self, path: Path) -> None:
        """Create the file if it does not exist. Raises OSError."""
        super().__init__()
        self._path = path
        path.parent.mkdir(parents=True, exist_ok=True)
        path.touch(mode=0o600)
        self._read_to = 0
        if path.stat().st_size > _FILE_BYTES_MAX:
            self._trim_file()

    def load_history_strings(self) -> Iterable[str]:
        """Read the input history from the end of its file, and return the entries, newest first."""
        self._read_to = 0
        return reversed(list(self._new_entries()))

    def catch_up(self) -> None:
        """Load the entries that other sessions have added since the last read."""
        if self._loaded:
            for entry in self._new_entries():
                self._loaded_strings.insert(0, entry)

    def append_string(self, string: str) -> None:
        """Add input to the history with its passwords masked.

        Input is skipped if it is blank, begins with a space, is very long, or repeats the previous entry.
        """
        self.catch_up()
        entry = _URL_PASSWORD.sub(r"\1***", masked(string))
        is_kept = entry.strip() and not entry.startswith(" ") and len(entry) <= _MAX_ENTRY_CHARS
        if is_kept and self._loaded_strings[:1] != [entry]:
            super().append_string(entry)

    def store_string(self, string: str) -> None:
        """Append an entry to the file. If that fails, only this session remembers it."""
        stamp = time.strftime("%Y-%m-%d %H:%M:%S")
        lines = "".join(f"+{line}\n" for line in string.split("\n"))
        data = f"\n# {stamp}\n{lines}".encode("utf-8", "surrogateescape")
        try:
            with self._path.open("ab") as file:
                fcntl.flock(file, fcntl.LOCK_EX)
                file.write(data)
                file.flush()
                self._read_to = file.tell()
        except OSError:
            return

    def _new_entries(self) -> Iterator[str]:
        """Yield the entries added to the file since the last read, oldest first."""
        try:
            with self._path.open("rb") as file:
                fcntl.flock(file, fcntl.LOCK_SH)
                size = file.seek(0, os.SEEK_END)
                if size < self._read_to:
                    self._read_to = size  # Another session has dropped entries that were already read.
                file.seek(max(self._read_to, size - READ_BYTES))
                text = file.read().decode("utf-8", "surrogateescape")
                self._read_to = file.tell()
        except OSError:
            return
        lines: list[str] = []
        for line in text.split("\n"):
            if line.startswith("+"):
                lines.append(line[1:])
            elif lines:
                yield "\n".join(lines)
                lines = []

    def _trim_file(self) -> None:
        """Drop the oldest entries from the file."""
        with self._path.open("r+b") as file:
            fcntl.flock(file, fcntl.LOCK_EX)
            file.seek(-READ_BYTES, os.SEEK_END)
            data = file.read()
            file.seek(0)
            file.write(data[data.find(b"\n# ") :])
            file.truncate()
