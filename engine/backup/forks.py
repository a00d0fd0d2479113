"""Whether the end of an archive's log is this database's own.

A data directory that was put back from an older copy goes on from where that was, and its positions mean other commits
than those that the archive has under them. A restore would mix both histories.
Leaves to others: what is done about it (`archiver.py`).
"""

from __future__ import annotations

from collections.abc import Iterable, Iterator, Sequence

from ..storage.archive.objects import unpack
from ..storage.archive.records import Record, Stretch, decode
from ..storage.archive.spool import Spool
from ..storage.archive.timeline import Segment, Timeline

Marks = dict[int, tuple[int, int, str]]
"""By position: the time, kind and transaction of a record."""


def last_marks(timeline: Timeline, segments: Sequence[Segment], after: int) -> Marks:
    """Those of the archive's last segments behind a position, back to one with a time. Raises errors.Error."""
    marks: Marks = {}
    for segment in reversed(segments):
        if segment.last > max(after, segment.after):
            key = timeline.key(segment)
            marks.update(_marks(decode(timeline.objects.get(key), f'the segment "{key}"')))
            if any(time_us for time_us, _, _ in marks.values()):
                break
    return marks


def spooled(spool: Spool, theirs: Marks) -> Iterator[Stretch]:
    """The segments of a spool that should have any of these. Raises errors.Error."""
    first, last = min(theirs, default=0), max(theirs, default=0)
    for segment in spool.waiting:
        if segment.after < last and first <= segment.last:
            what = f'"{spool.path / segment.name}"'
            records = decode(unpack(spool.read(segment), what), what)
            yield Stretch(segment.after, segment.last, segment.until_us, records)


def differs(theirs: Marks, own: Stretch) -> bool:
    """Whether a stretch of the database's log lacks any of these that it should have. Raises errors.Error."""
    due = {position: mark for position, mark in theirs.items() if own.after < position <= own.last}
    return bool(due) and not due.items() <= _marks(own.records).items()


def _marks(records: Iterable[Record]) -> Marks:
    return {position: (time_us, kind, transaction) for position, time_us, kind, transaction, _ in records}
