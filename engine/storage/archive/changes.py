"""The log of a timeline as what has happened: whole transactions and catalogs, each once, in their order.

Promises: a gap in the log is an error, never passed over. What large transactions do before they commit waits in files.
Leaves to others: running operations (`backup/replaying.py`), what a catalog says (`catalog/store.py`).
"""

from __future__ import annotations

import os
import tempfile
import weakref
from collections import deque
from collections.abc import Callable, Iterator, Sequence
from pathlib import Path

from ... import interruption
from ...errors import LogDamagedError
from ...lazy import dataclass
from .. import operations
from ..directory import file_error
from ..operations import Operation
from .records import Kind, Record, decode
from .timeline import Segment, Timeline, shown

_MEMORY_BYTES = 4 << 20
"""So much of a transaction waits in memory."""


class Parts:
    """The encoded operations of one transaction. after: the position before its first record."""

    def __init__(self, after: int, scratch: Path | None) -> None:
        self.after = after
        self.size_bytes = 0
        self._scratch = scratch
        self._parts: list[tuple[int, bytes | range]] = []
        self._file: int | None = None

    @property
    def shards(self) -> set[int]:
        """Those that it changes."""
        return {shard for shard, _ in self._parts}

    def add(self, parts: Sequence[tuple[int, bytes]]) -> None:
        """More of them. Raises OperationalError."""
        for shard, data in parts:
            if data:
                is_small = self.size_bytes + len(data) <= _MEMORY_BYTES
                self._parts.append((shard, data if is_small else self._put_aside(data)))
                self.size_bytes += len(data)

    def __iter__(self) -> Iterator[tuple[int, bytes]]:
        for shard, part in self._parts:
            yield shard, self._fetch(part)

    def operations_on(self, shard: int) -> Iterator[Operation]:
        """What the committed transaction executes on one of its shards. Raises errors.Error."""
        return operations.of_commit(*self._bodies_on(shard))

    def captured(self) -> Iterator[Operation]:
        """Its CAPTURED directives. Raises errors.Error."""
        for shard in self.shards:
            yield from operations.captured_by(*self._bodies_on(shard))

    def _bodies_on(self, shard: int) -> tuple[Iterator[bytes], bytes]:
        *earlier, last = (part for number, part in self._parts if number == shard)
        return map(self._fetch, earlier), self._fetch(last)

    def _put_aside(self, data: bytes) -> range:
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
    """A transaction, or single statements of several sessions that committed together.

    resume: who has dealt with it and begins anew reads behind this position, and passes over what it has had. It is
    before the transactions that were open.
    """

    position: int
    time_us: int
    resume: int
    transaction: str
    parts: Parts

    @property
    def shards(self) -> set[int]:
        """Those that it changes."""
        return self.parts.shards

    @property
    def size_bytes(self) -> int:
        """Of its operations."""
        return self.parts.size_bytes

    def operations(self) -> Iterator[tuple[int, Operation]]:
        """What it does, with the shard of each. Raises errors.Error."""
        return ((shard, one) for shard in sorted(self.shards) for one in self.parts.operations_on(shard))


@dataclass(frozen=True, slots=True)
class CatalogChange:
    """data: the catalog file from then on. resume: as of a `Commit`."""

    position: int
    time_us: int
    resume: int
    data: bytes


Change = Commit | CatalogChange


class Changes:
    """Those behind a position, at which no transaction may be open that matters. Also a context manager.

    scratch: where large transactions wait. position: up to which the log was read. until_us: all was read that was
    acknowledged before. One thread uses it.
    """

    def __init__(self, timeline: Timeline, after: int, scratch: Path | None = None) -> None:
        self.position = after
        self.until_us = 0
        self._timeline = timeline
        self._scratch = scratch
        self._time_us = 0
        self._open: dict[str, Parts] = {}
        """Transactions that have not ended, oldest first."""
        self._ahead: deque[Segment] = deque()
        self._records: deque[Record] = deque()
        """What is left of the first of these."""
        self._newest: Segment | None = None

    @property
    def resume(self) -> int:
        """Behind which position another one has to begin, to get whole all that this one has yet to give."""
        return next(iter(self._open.values())).after if self._open else self.position

    def read(self, until: Callable[[], bool] | None = None) -> Iterator[Change]:
        """Those that the archive has now, behind the last one that was given. Raises errors.Error.

        until: asked before each segment whether it is enough.
        """
        if not self._ahead:
            self._list(anew=self._newest is None)
        while self._ahead and not (until is not None and until()):
            interruption.check()
            segment = self._ahead[0]
            if segment.after > self.position:
                self._list(anew=True)  # It may have come while the others were listed.
                self._check_goes_on()
                continue
            if segment.last > self.position and not self._records:
                key = self._timeline.key(segment)
                self._records.extend(list(decode(self._timeline.objects.get(key), f'the segment "{key}"')))
            while self._records:
                change = self._take(self._records[0])
                self._records.popleft()
                if change is not None:
                    yield change
            self._ahead.popleft()
            self.position = max(self.position, segment.last)
            self.until_us = max(self.until_us, segment.until_us)

    def close(self) -> None:
        """Give up what waits."""
        self._open.clear()

    def __enter__(self) -> Changes:
        return self

    def __exit__(self, *_: object) -> None:
        self.close()

    def _list(self, *, anew: bool) -> None:
        if anew or self._newest is None:
            self._ahead = deque(self._timeline.segments(self.position))
        else:
            self._ahead = deque(self._timeline.newer_than(self._newest))
        self._newest = max(self._ahead, key=lambda one: one.name, default=self._newest)

    def _check_goes_on(self) -> None:
        following = next((one for one in self._ahead if one.last > self.position), None)
        if following is None or following.after <= self.position:
            return
        time_us = max(self.until_us, self._time_us)
        when = f" ({shown(time_us)})" if time_us else ""
        raise LogDamagedError(
            f'the WAL in the archive "{self._timeline.objects.location}" has a gap after position '
            f"{self.position}{when}",
            detail=f"The WAL resumes after position {following.after}, at about {shown(following.until_us)}.",
            hint="That part has expired or was never archived. Choose a time before the gap or after the next "
            "base backup. See SHOW BACKUPS.",
        )

    def _take(self, record: Record) -> Change | None:
        position, time_us, kind, transaction, parts = record
        if position <= self.position:
            return None
        if kind is Kind.OPERATIONS or kind is Kind.COMMIT:
            if transaction not in self._open:
                self._open[transaction] = Parts(self.position, self._scratch)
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
