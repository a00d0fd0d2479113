"""A timeline's WAL is read as complete transactions and catalog changes, in order and once each.

A gap in the WAL raises an error and is never skipped. The operations of large transactions are spilled to files until
their commit record is read. `backup/replay.py` executes the operations, and `catalog/store.py` parses the catalogs.
"""

from __future__ import annotations

import os
import tempfile
import weakref
from collections import deque
from collections.abc import Callable, Iterator, Sequence
from pathlib import Path

from .. import interruption
from ..disk.directory import file_error
from ..errors import LogDamagedError
from ..lazy import dataclass
from ..storage import operations
from ..storage.operations import Operation
from .records import Kind, Record, decode
from .timeline import Segment, Timeline, format_time

_MEMORY_BYTES = 4 << 20
"""At most this much of a transaction is buffered in memory."""


class TransactionBuffer:
    """A `TransactionBuffer` buffers the encoded operations of one transaction, whose first record follows position
    `after`."""

    def __init__(self, after: int, scratch: Path | None) -> None:
        self.after = after
        self.size_bytes = 0
        self._scratch = scratch
        self._parts: list[tuple[int, bytes | range]] = []
        self._file: int | None = None

    @property
    def shards(self) -> set[int]:
        """Return the shards that the transaction writes to."""
        return {shard for shard, _ in self._parts}

    def add(self, parts: Sequence[tuple[int, bytes]]) -> None:
        """Append (shard, encoded operations) pairs. Raises OperationalError."""
        for shard, data in parts:
            if data:
                is_small = self.size_bytes + len(data) <= _MEMORY_BYTES
                self._parts.append((shard, data if is_small else self._spill(data)))
                self.size_bytes += len(data)

    def __iter__(self) -> Iterator[tuple[int, bytes]]:
        for shard, part in self._parts:
            yield shard, self._fetch(part)

    def operations_on(self, shard: int) -> Iterator[Operation]:
        """Iterate over the operations that the committed transaction executes on a shard. Raises errors.Error."""
        return operations.of_commit(*self._bodies_on(shard))

    def captured(self) -> Iterator[Operation]:
        """Yield the directives that record the transaction's row changes for subscribers. Raises errors.Error."""
        for shard in self.shards:
            yield from operations.captured_by(*self._bodies_on(shard))

    def _bodies_on(self, shard: int) -> tuple[Iterator[bytes], bytes]:
        """Return a shard's encoded operations as (lazily read earlier parts, last part)."""
        *earlier, last = (part for number, part in self._parts if number == shard)
        return map(self._fetch, earlier), self._fetch(last)

    def _spill(self, data: bytes) -> range:
        """Append data to the transaction's temporary file, and return its byte range there."""
        try:
            if self._file is None:
                self._file, name = tempfile.mkstemp(dir=self._scratch)
                weakref.finalize(self, os.close, self._file)
                Path(name).unlink()
            start = os.lseek(self._file, 0, os.SEEK_END)
            with open(self._file, "wb", closefd=False) as file:
                file.write(data)
        except OSError as error:
            raise file_error(error, "could not spill a large archived transaction to a file") from None
        return range(start, start + len(data))

    def _fetch(self, place: bytes | range) -> bytes:
        """Return the bytes of a part, reading them from the temporary file if they were spilled."""
        if isinstance(place, bytes):
            return place
        try:
            with open(self._file or -1, "rb", closefd=False) as file:
                file.seek(place.start)
                return file.read(len(place))
        except OSError as error:
            raise file_error(error, "could not read back a large archived transaction") from None


@dataclass(frozen=True, slots=True)
class Commit:
    """A `Commit` is one transaction, or single statements of several sessions that committed together.

    A consumer that restarts after processing this commit reads from after position `resume`, and skips the changes that
    it has already seen. That position precedes all transactions that were still open.
    """

    position: int
    time_us: int
    resume: int
    transaction: str
    parts: TransactionBuffer

    @property
    def shards(self) -> set[int]:
        """Return the shards that the commit writes to."""
        return self.parts.shards

    @property
    def size_bytes(self) -> int:
        """Return the size of the encoded operations."""
        return self.parts.size_bytes

    def operations(self) -> Iterator[tuple[int, Operation]]:
        """Iterate over the commit's (shard, operation) pairs. Raises errors.Error."""
        return (
            (shard, operation)
            for shard in sorted(self.shards)
            for operation in self.parts.operations_on(shard)
        )


@dataclass(frozen=True, slots=True)
class CatalogChange:
    """A `CatalogChange` carries the new catalog file in `data`. See `Commit` for `resume`."""

    position: int
    time_us: int
    resume: int
    data: bytes


Change = Commit | CatalogChange


class ChangeAssembler:
    """This joins the records after a WAL position into changes. Large transactions are spilled to `scratch`."""

    def __init__(self, after: int, scratch: Path | None = None) -> None:
        self.position = after
        self._scratch = scratch
        self._time_us = 0
        self._open: dict[str, TransactionBuffer] = {}
        """These transactions have not ended yet. The oldest is first."""

    @property
    def resume(self) -> int:
        """Return the position after which a new reader must start to see all remaining changes in full."""
        return next(iter(self._open.values())).after if self._open else self.position

    def consume(self, record: Record) -> Change | None:
        """Consume a WAL record, buffering its writes.

        Return the commit or catalog change it ends, or None.
        """
        position, time_us, kind, transaction, parts = record
        if position <= self.position:
            return None
        if kind is Kind.OPERATIONS or kind is Kind.COMMIT:
            if transaction not in self._open:
                self._open[transaction] = TransactionBuffer(self.position, self._scratch)
            self._open[transaction].add(parts)
        self.position, self._time_us = position, max(self._time_us, time_us)
        if kind is Kind.COMMIT:
            whole = self._open.pop(transaction)
            return Commit(position, self._time_us, self.resume, transaction, whole)
        if kind is Kind.CATALOG:
            return CatalogChange(position, self._time_us, self.resume, parts[0][1])
        if kind is Kind.ABORT:
            self._open.pop(transaction, None)
        elif kind is Kind.RESTART:
            self._open.clear()
        return None


class Changes(ChangeAssembler):
    """This reader yields the changes after a WAL position, at which no relevant transaction may be open.

    Large transactions are spilled to the directory `scratch`. The WAL has been read up to `position`, which includes
    every commit acknowledged before `until_us`. The reader is a context manager, and is not thread-safe.
    """

    def __init__(self, timeline: Timeline, after: int, scratch: Path | None = None) -> None:
        super().__init__(after, scratch)
        self.until_us = 0
        self._timeline = timeline
        self._unread_segments: deque[Segment] = deque()
        self._records: deque[Record] = deque()
        """These are the unread records of the first segment in `_unread_segments`."""
        self._newest: Segment | None = None

    def read(self, until: Callable[[], bool] | None = None) -> Iterator[Change]:
        """Yield the archived changes that have not been yielded yet. Raises errors.Error.

        `until` is called before each segment, and ends the iteration by returning true.
        """
        if not self._unread_segments:
            self._list_segments(from_scratch=self._newest is None)
        while self._unread_segments and not (until is not None and until()):
            interruption.check()
            segment = self._unread_segments[0]
            if segment.after > self.position:
                self._list_segments(
                    from_scratch=True
                )  # The missing segment may have arrived during the last listing.
                self._check_no_gap()
                continue
            if segment.last > self.position and not self._records:
                key = self._timeline.key(segment)
                self._records.extend(list(decode(self._timeline.objects.get(key), f'the segment "{key}"')))
            while self._records:
                change = self.consume(self._records[0])
                self._records.popleft()
                if change is not None:
                    yield change
            self._unread_segments.popleft()
            self.position = max(self.position, segment.last)
            self.until_us = max(self.until_us, segment.until_us)

    def close(self) -> None:
        """Discard the buffered transactions."""
        self._open.clear()

    def __enter__(self) -> Changes:
        return self

    def __exit__(self, *_: object) -> None:
        self.close()

    def _list_segments(self, *, from_scratch: bool) -> None:
        """Refill the queue of segments to read: all from `position` on, or only the newly archived ones."""
        if from_scratch or self._newest is None:
            self._unread_segments = deque(self._timeline.segments(self.position))
        else:
            self._unread_segments = deque(self._timeline.newer_than(self._newest))
        self._newest = max(self._unread_segments, key=lambda segment: segment.name, default=self._newest)

    def _check_no_gap(self) -> None:
        """Raise LogDamagedError if WAL is missing between `position` and the next listed segment."""
        following = next((segment for segment in self._unread_segments if segment.last > self.position), None)
        if following is None or following.after <= self.position:
            return
        time_us = max(self.until_us, self._time_us)
        when = f" ({format_time(time_us)})" if time_us else ""
        raise LogDamagedError(
            f'the WAL in the archive "{self._timeline.objects.location}" has a gap after position '
            f"{self.position}{when}",
            detail=f"The WAL resumes after position {following.after}, at about {format_time(following.until_us)}.",
            hint="That part has expired or was never archived. Choose a time before the gap or after the next "
            "base backup. See SHOW BACKUPS.",
        )
