"""The relay moves a node's log to the archive: `cut` writes it to the spool, and `send` uploads the spool.

A replica only watches the archive. It spools whatever does not arrive there in time, since it may become the primary.
Nodes handle only committed records, so duplicate uploads are harmless.

The database's log is released only when the spool or the archive has it. A segment leaves the spool only when it is
archived, or when the database would otherwise run out of space, which leaves a gap. Nothing is sent to an archive whose
history has diverged. `cut` never waits for the store.

`shipper.py` runs the threads, and `archiver.py` takes a base backup after a gap.
"""

from __future__ import annotations

import threading
from collections.abc import Callable, Sequence
from itertools import chain

from ..archive.coverage import Coverage
from ..archive.objects import pack
from ..archive.records import Encoder
from ..archive.spool import Spool
from ..archive.timeline import BaseBackup, Segment, Timeline
from .divergence import has_diverged, last_record_headers, spooled
from .error_tracker import log
from .sources import Source

IDLE_S = 60.0
"""After this long without commits, an empty segment records that nothing has happened."""
SEGMENT_BYTES = 16 << 20
REPLICA_WAIT_S, REPLICA_WAIT_BYTES = 10.0, 128 << 20
"""A replica starts spooling when the unarchived log reaches this age or size."""

DIVERGED_MESSAGE = "the database was rewound to before the end of its archive, which needs a new timeline"


class Relay:
    """A relay serves one node and timeline. Any thread may call `cut`, and one thread calls `send`.

    Both raise errors.Error and are then retried. `clock_s` must be monotonic.

    - `coverage` is what the archive is known to contain, or None before the first listing.
    - `base` is the archive's newest base backup.
    - `has_diverged` means that the archive has records that this database never had.
    - `is_leaving` means that the node is stopping and uploads its log, since the primary may have stopped first.
    - `last_cut` marks how much of the log is in the spool or the archive.
    """

    def __init__(self, source: Source, spool: Spool, clock_s: Callable[[], float]) -> None:
        self.coverage: Coverage | None = None
        self.base: BaseBackup | None = None
        self.has_diverged = self.is_leaving = False
        self.spool = spool
        self.last_cut = spool.newest or Segment(0, 0, 0)
        self._source = source
        self._clock_s = clock_s
        self._refreshed_s = self._cut_s = self._complete_at_s = clock_s()
        """These record when the store was last listed, a segment was last cut, and the archive was last complete."""
        self._times_s: dict[Segment, float] = {}
        """This records when each waiting segment was cut."""
        self._lagging_since_s: float | None = None
        """A replica has been waiting since this time for the archive to advance."""
        self._was_sender = False
        """This is true if `coverage` was refreshed after this node became the sender."""
        self._is_ended = False
        self._cut_lock = threading.Lock()
        """This lock is held while the source is read."""

    @property
    def tip(self) -> Segment | None:
        """Return the last WAL segment that the archive is known to have, or None."""
        return None if (coverage := self.coverage) is None else coverage.tip

    @property
    def lag_s(self) -> float:
        """Return how long the archive may have been incomplete, at most since the database was opened."""
        return self._clock_s() - self._complete_at_s

    def cut(self, *, even_empty: bool = False) -> None:
        """Write newly committed WAL as segments to the local upload queue, and let the log discard it.

        A replica does nothing while the primary keeps the archive up to date.
        """
        with self._cut_lock:
            now_s = self._clock_s()
            if self._is_ended or self._can_defer_to_primary(now_s):
                return
            even_empty = even_empty or (now_s - self._cut_s > IDLE_S and self._source.sends)
            wal_range = self._source.stretch(self.last_cut.last)
            encoder, after, until_us = Encoder(), wal_range.after, self.last_cut.until_us
            for record in wal_range.records:
                encoder.add(record)
                if record[1] > until_us:
                    until_us = record[1]
                if encoder.size_bytes >= SEGMENT_BYTES:
                    self._spool_segment(Segment(after, record[0], until_us), encoder.take(), self._cut_s)
                    after = record[0]
            if even_empty or not encoder.is_empty or after != wal_range.after:
                self._spool_segment(
                    Segment(after, wal_range.last, max(until_us, wal_range.until_us)), encoder.take(), now_s
                )
                self._source.release(wal_range.last)
            elif not self.spool.waiting:
                self._complete_at_s = now_s

    def send(self, timeline: Timeline) -> None:
        """Upload queued WAL segments to the archive, and delete the local copies of those that it has.

        A replica only fills gaps, unless it is stopping.
        """
        sends = self._source.sends
        if self.has_diverged:
            return
        # A store may charge for each request.
        pause_s = (
            IDLE_S
            if sends
            else REPLICA_WAIT_S
            if self._lagging_since_s is None and self.base is not None
            else 0
        )
        if (
            self.coverage is None
            or sends != self._was_sender
            or self._clock_s() - self._refreshed_s >= pause_s
        ):
            self._refresh_coverage(timeline, sends=sends)
        for segment in self.spool.waiting:
            coverage = self.coverage
            if coverage is None:
                return
            is_newest = coverage.tip is None or segment.ends_after(coverage.tip)
            if is_newest and not (sends or self.is_leaving):
                return
            if is_newest or not coverage.has(segment.after, segment.last):
                self._put(timeline, segment)
                self.coverage = coverage.with_segments([segment])
            if self._is_ended:  # The database may have been reopened while the upload was blocked.
                return
            self._complete_at_s = max(self._complete_at_s, self._times_s.get(segment, 0.0))
            self._remove(segment)

    def end(self) -> None:
        """Stop spooling WAL for the archive, waiting for a read in progress. An upload may still be blocked."""
        with self._cut_lock:
            self._is_ended = True

    def _can_defer_to_primary(self, now_s: float) -> bool:
        """Return whether this replica can leave archiving to the primary, because the backlog is small and recent.

        WAL that is already archived is first released from the local log.
        """
        if (tip := self.tip) is not None and tip.last > self.last_cut.last:
            self.last_cut = Segment(tip.after, tip.last, max(tip.until_us, self.last_cut.until_us))
            self._source.release(tip.last)
            self._lagging_since_s, self._complete_at_s = None, max(self._complete_at_s, self._refreshed_s)
        if self._source.sends or self.is_leaving:
            return False
        waiting_bytes = self._source.waiting_bytes(self.last_cut.last)
        if not waiting_bytes and not self.spool.waiting:
            self._lagging_since_s, self._complete_at_s = None, now_s
            return True
        if self._lagging_since_s is None:
            self._lagging_since_s = now_s
        return now_s - self._lagging_since_s < REPLICA_WAIT_S and waiting_bytes < REPLICA_WAIT_BYTES

    def _spool_segment(self, segment: Segment, data: bytes, complete_at_s: float) -> None:
        """Add a segment to the spool, first dropping the oldest ones if it is too large, which leaves a gap."""
        while self.spool.is_too_large and (waiting := self.spool.waiting):
            self._remove(waiting[0])
            log.warning(
                "no space for the WAL up to position %d: the archive will have a gap", waiting[0].last
            )
        self._times_s[segment] = complete_at_s
        try:
            self.spool.add(segment, pack(data))
        except BaseException:
            del self._times_s[segment]
            raise
        self.last_cut, self._cut_s = segment, complete_at_s

    def _remove(self, segment: Segment) -> None:
        """Delete a segment from the local spool, and forget when it was cut."""
        self.spool.remove(segment)
        self._times_s.pop(segment, None)

    def _put(self, timeline: Timeline, segment: Segment) -> None:
        """Upload one spooled segment to the archive."""
        timeline.objects.put_packed(timeline.key(segment), self.spool.read(segment))

    def _refresh_coverage(self, timeline: Timeline, *, sends: bool) -> None:
        """List the archive to update which WAL ranges and which newest base backup it is known to have.

        The listing is full when this node's role changes, and otherwise incremental.
        """
        now_s, ids, known = self._clock_s(), timeline.base_ids(), self.base
        base = known if known is not None and ids[-1:] == [known.id] else timeline.newest_base()
        is_emptied = known is not None and base is None
        if self.coverage is None or self.coverage.tip is None or is_emptied or sends != self._was_sender:
            starts = [segment.after for segment in self.spool.waiting[:1]] + [base.start if base else 0]
            segments = timeline.segments(min(starts))
            if self.coverage is None and not self._is_own(timeline, segments):
                return
            coverage = Coverage().with_segments(segments)
        else:
            coverage = self.coverage.with_segments(timeline.newer_than(self.coverage.tip))
        if coverage.tip is not None:
            self._source.advance_to(coverage.tip.until_us)
        if self.base is known:  # Otherwise a base backup was taken meanwhile.
            self.base = base
        self.coverage, self._was_sender, self._refreshed_s = coverage, sends, now_s

    def _is_own(self, timeline: Timeline, segments: Sequence[Segment]) -> bool:
        """Return whether the archive's last records match the local WAL, and set `has_diverged` if they diverge.

        A lagging node cannot know yet, and gets False.
        """
        first = min([self.last_cut.last, *(segment.after for segment in self.spool.waiting[:1])])
        archived = last_record_headers(timeline, segments, first)
        with self._cut_lock:
            if self._is_ended:
                return False
            rest = self._source.stretch(self.last_cut.last)
            is_behind = rest.last < max(archived, default=0)
            self.has_diverged = (is_behind and rest.until_us > 0) or any(
                has_diverged(archived, stretch) for stretch in chain(spooled(self.spool, archived), [rest])
            )
        if self.has_diverged:
            log.warning(DIVERGED_MESSAGE)
        return not is_behind and not self.has_diverged
