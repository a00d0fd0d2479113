"""Segments on a node's own disk, until the archive has them. So no log has to wait for a store that is away.

Promises: what `add` has returned for is durable. The newest segment always stays: it tells where the next one begins.
Safe for threads.
Leaves to others: what is in the segments, and when they may go (`backup/relay.py`).
"""

from __future__ import annotations

import shutil
import threading
from contextlib import suppress
from pathlib import Path

from ...errors import OperationalError
from ..directory import file_error, sync_directory, write_durably
from .compression import check
from .timeline import Segment

FOLDER = "archive"
"""In the data directory. It has a spool for the timeline, by its name."""

SMALL_BYTES = 32 << 20
"""So much is kept on a disk that something else has filled: giving it up would help nobody for long."""

_NEW = "new"
_OWNER = "owner"


class Spool:
    """That of one timeline in a data directory. Methods raise OperationalError."""

    def __init__(self, directory: Path, timeline: str) -> None:
        self.path = directory / FOLDER / timeline
        self._lock = threading.Lock()
        try:
            files = list(self.path.iterdir()) if self.path.exists() else []
            found = {one: file.stat().st_size for file in files if (one := Segment.named(file.name))}
        except OSError as error:
            raise file_error(error, f'cannot read "{self.path}"') from None
        self._sizes = dict(sorted(found.items()))
        self._newest = max(self._sizes, default=None)
        self.size_bytes = sum(self._sizes.values())
        """Of the segments that wait."""

    @property
    def newest(self) -> Segment | None:
        """The segment that was added last, whether it waits or not."""
        return self._newest

    @property
    def waiting(self) -> list[Segment]:
        """Those that were not removed, oldest first."""
        with self._lock:
            return list(self._sizes)

    @property
    def is_copy(self) -> bool:
        """Whether it was made in another directory, of which this one is a copy."""
        try:
            return (self.path / _OWNER).read_text() not in ("", str(self.path.stat().st_ino))
        except OSError:
            return False

    @property
    def is_too_large(self) -> bool:
        """Whether it takes more of the disk than it leaves to the database."""
        try:
            return self.size_bytes > max(shutil.disk_usage(self.path).free, SMALL_BYTES)
        except OSError:
            return False

    def claim(self) -> None:
        """Make it, if it is not there, and note which directory it is in."""
        try:
            if not (self.path / _OWNER).exists():
                self.path.parent.mkdir(0o700, exist_ok=True)
                self.path.mkdir(0o700, exist_ok=True)
                write_durably(self.path / _OWNER, str(self.path.stat().st_ino).encode())
                for folder in (self.path, self.path.parent, self.path.parent.parent):
                    sync_directory(folder)
        except OSError as error:
            raise file_error(error, f'cannot write to "{self.path}"') from None

    def add(self, segment: Segment, packed: bytes) -> None:
        """Keep one more, which comes behind the others. One thread at a time."""
        self.claim()
        new = self.path / _NEW
        try:
            write_durably(new, packed, 0o600)
            new.replace(self.path / segment.name)
            sync_directory(self.path)
        except OSError as error:
            with suppress(OSError):
                new.unlink()
            raise file_error(error, f'could not spool the WAL for the archive in "{self.path}"') from None
        with self._lock:
            before, self._newest = self._newest, segment
            self._sizes[segment] = len(packed)
            self.size_bytes += len(packed)
            if before is not None and before not in self._sizes:
                self._unlink(before)

    def read(self, segment: Segment) -> bytes:
        """What a segment that waits was added with. If that is lost it waits no longer, so as to keep no other back."""
        path = self.path / segment.name
        try:
            packed = path.read_bytes()
            check(packed, f'"{path}"')
        except OSError as error:
            if isinstance(error, FileNotFoundError):
                self.remove(segment)
            raise file_error(error, f'cannot read "{path}"') from None
        except OperationalError:
            self.remove(segment)
            raise
        return packed

    def remove(self, segment: Segment) -> None:
        """A segment waits no longer."""
        with self._lock:
            self.size_bytes -= self._sizes.pop(segment, 0)
            if segment != self._newest:
                self._unlink(segment)

    def _unlink(self, segment: Segment) -> None:
        with suppress(OSError):  # If it is found again, it is found to be in the archive.
            (self.path / segment.name).unlink()


def remove_spools(directory: Path, but: str) -> None:
    """Remove those of all timelines but one, as far as that can be done."""
    with suppress(OSError):
        for path in (directory / FOLDER).iterdir():
            if path.name != but and path.name[:1].isdigit():
                shutil.rmtree(path, ignore_errors=True)
