"""Segments are spooled on local disk until they are archived, so a store outage does not block the WAL.

A segment is durable when `add` returns. The newest segment's file is always kept, because it determines where the next
segment begins. The spool is thread-safe. `backup/relay.py` fills the segments and decides when to remove them.
"""

from __future__ import annotations

import shutil
import threading
from contextlib import suppress
from pathlib import Path

from ..disk.directory import file_error, sync_directory, write_durably
from ..errors import OperationalError
from .compression import check
from .timeline import Segment

FOLDER = "archive"
"""This folder of the data directory holds the spool, in a subfolder named after the timeline."""

SMALL_BYTES = 32 << 20
"""A spool up to this size is kept even on a full disk, since dropping it would not help for long."""

_NEW = "new"
_OWNER = "owner"


class Spool:
    """A `Spool` holds the pending segments of one timeline. Its methods raise OperationalError."""

    def __init__(self, directory: Path, timeline: str) -> None:
        self.path = directory / FOLDER / timeline
        self._lock = threading.Lock()
        try:
            files = list(self.path.iterdir()) if self.path.exists() else []
            found = {segment: file.stat().st_size for file in files if (segment := Segment.named(file.name))}
        except OSError as error:
            raise file_error(error, f'cannot read "{self.path}"') from None
        self._sizes = dict(sorted(found.items()))
        self._newest = max(self._sizes, default=None)
        self.size_bytes = sum(self._sizes.values())
        """This is the total size of the pending segments."""

    @property
    def newest(self) -> Segment | None:
        """Return the most recently added segment, even if it is no longer pending."""
        return self._newest

    @property
    def waiting(self) -> list[Segment]:
        """Return the WAL segments that are not yet uploaded to the archive, oldest first."""
        with self._lock:
            return list(self._sizes)

    @property
    def is_copy(self) -> bool:
        """Return whether the spool was copied from another data directory."""
        try:
            return (self.path / _OWNER).read_text() not in ("", str(self.path.stat().st_ino))
        except OSError:
            return False

    @property
    def is_too_large(self) -> bool:
        """Return whether the spool uses more disk space than it leaves free for the database."""
        try:
            return self.size_bytes > max(shutil.disk_usage(self.path).free, SMALL_BYTES)
        except OSError:
            return False

    def claim(self) -> None:
        """Create the spool directory if needed, and record its inode so that a copy can be detected."""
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
        """Durably queue a WAL segment on local disk for upload. Only one thread at a time may call this."""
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
        """Return the packed data of a pending segment.

        A missing or corrupt segment is removed before the error is raised, so that it does not block later segments.
        """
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
        """Drop a segment from the pending ones, and delete its file unless it is the newest."""
        with self._lock:
            self.size_bytes -= self._sizes.pop(segment, 0)
            if segment != self._newest:
                self._unlink(segment)

    def _unlink(self, segment: Segment) -> None:
        """Delete a segment's spool file, ignoring errors."""
        with suppress(OSError):  # A leftover file is later recognized as already archived.
            (self.path / segment.name).unlink()


def remove_spools(directory: Path, but: str) -> None:
    """Delete the local WAL upload queues of all timelines except `but`, ignoring errors."""
    with suppress(OSError):
        for path in (directory / FOLDER).iterdir():
            if path.name != but and path.name[:1].isdigit():
                shutil.rmtree(path, ignore_errors=True)
