"""An archived WAL is checked for divergence from the database's own history.

A data directory that was replaced by an older copy reuses positions that the archive already has for other commits. A
restore would mix the two histories, so `archiver.py` starts a new timeline.
"""

from __future__ import annotations

from collections.abc import Iterable, Iterator, Sequence

from ..archive.objects import unpack
from ..archive.records import Record, WalRange, decode
from ..archive.spool import Spool
from ..archive.timeline import Segment, Timeline

RecordHeaders = dict[int, tuple[int, int, str]]
"""This maps each record's position to its time, kind and transaction."""


def last_record_headers(timeline: Timeline, segments: Sequence[Segment], after: int) -> RecordHeaders:
    """Return the time, kind and transaction of the newest archived WAL records, by position.

    Segments past `after` are read backward until a record has a timestamp. Raises errors.Error.
    """
    headers: RecordHeaders = {}
    for segment in reversed(segments):
        if segment.last > max(after, segment.after):
            key = timeline.key(segment)
            headers.update(_record_headers(decode(timeline.objects.get(key), f'the segment "{key}"')))
            if any(time_us for time_us, _, _ in headers.values()):
                break
    return headers


def spooled(spool: Spool, archived: RecordHeaders) -> Iterator[WalRange]:
    """Yield the decoded WAL segments awaiting upload that overlap some archived records. Raises errors.Error."""
    first, last = min(archived, default=0), max(archived, default=0)
    for segment in spool.waiting:
        if segment.after < last and first <= segment.last:
            what = f'"{spool.path / segment.name}"'
            records = decode(unpack(spool.read(segment), what), what)
            yield WalRange(segment.after, segment.last, segment.until_us, records)


def has_diverged(archived: RecordHeaders, own: WalRange) -> bool:
    """Return whether an archived record in a range of the local WAL is missing or different there.

    That means that the two histories have diverged. Raises errors.Error.
    """
    expected = {position: header for position, header in archived.items() if own.after < position <= own.last}
    return bool(expected) and not expected.items() <= _record_headers(own.records).items()


def _record_headers(records: Iterable[Record]) -> RecordHeaders:
    """Map each log record's position to its time, kind and transaction."""
    return {position: (time_us, kind, transaction) for position, time_us, kind, transaction, _ in records}
