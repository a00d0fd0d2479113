"""The log on its way into the archive: one thread cuts it into segments on this disk, another sends these.

Neither is ever waited for by a commit, and the first never waits for the store. A node that is not the primary only
looks what the archive has; what does not arrive there in time it keeps, since it may be the primary next.
Promises: the database's log is released only when the spool or the archive has it. A segment leaves the spool only when
the archive has it, or when the database would have no room otherwise: that leaves a gap.
Leaves to others: base backups, which make up for a gap (`archiver.py`).
"""

from __future__ import annotations

import threading
import time
from collections.abc import Callable, Sequence
from itertools import chain

from ..archive.coverage import Coverage
from ..archive.objects import pack
from ..archive.records import Encoder
from ..archive.spool import Spool
from ..archive.timeline import BaseBackup, Segment, Timeline
from ..errors import OperationalError
from ..storage import interruption
from ..storage.log_clock import now_us
from ..threads import start_thread
from .forks import differs, last_marks, spooled
from .sources import Source
from .troubles import Troubles, log

INTERVAL_S = 1.0
"""Between two segments. With the time that the store takes, it is what is lost when all nodes are."""
IDLE_S = 60.0
"""After so long an empty segment says that nothing has happened."""
SEGMENT_BYTES = 16 << 20
PATIENCE_S, PATIENCE_BYTES = 10.0, 128 << 20
"""For how long, and for how much, another node waits for the primary to send."""
_LOOK_S = 2.0
_WAIT_S = 0.05
_FOREIGN = "the database has gone back behind the end of its archive, which needs a new timeline"


class Shipper:
    """Works from the moment it is made until `close`. Safe for threads.

    timeline: gives it, or raises why not. coverage: what the archive is known to have; None until it was asked. base:
    its newest base backup. is_foreign: the archive has what this database never had, and nothing is sent.
    """

    def __init__(
        self, source: Source, spool: Spool, timeline: Callable[[], Timeline], troubles: Troubles
    ) -> None:
        self.coverage: Coverage | None = None
        self.base: BaseBackup | None = None
        self.is_foreign = False
        self.spool = spool
        self._source = source
        self._timeline = timeline
        self._troubles = troubles
        self._cut = spool.newest or Segment(0, 0, 0)
        """How far the log is in the spool or the archive."""
        self._whole_us = min((one.until_us for one in spool.waiting[:-1]), default=now_us())
        """When the archive last had everything."""
        self._behind_s: float | None = None
        """Since when a node that does not send has waited for the archive to get more."""
        self._has_office = False
        """Whether `coverage` is of the time since this node has had to send."""
        self._looked_s = self._cut_s = time.monotonic()
        self._is_leaving = False
        self._cutting = threading.Lock()
        self._arrived = threading.Condition()
        self._closed = threading.Event()
        self._more = threading.Event()
        self._cutter = start_thread(self._keep_cutting, name="duckraft-archive-spool", daemon=True)
        start_thread(self._keep_sending, name="duckraft-archive-send", daemon=True)

    @property
    def lag_s(self) -> float:
        """For how long the archive may have lacked something."""
        return max(now_us() - self._whole_us, 0) / 1e6

    def flush(self, timeout_s: float) -> Segment:
        """Return when the archive has all that was acknowledged by now. Raises errors.Error."""
        wanted_us, ends_at = self._source.now_us(), time.monotonic() + timeout_s
        failures = self._troubles.count("send")
        wanted = Segment(0, 0, 0)
        while True:
            if (
                wanted.until_us < wanted_us
            ):  # At least once: the clock of an earlier primary may have been ahead.
                self._cut_segments(even_empty=True)
                wanted = self._cut
            with self._arrived:
                tip = None if self.coverage is None else self.coverage.tip
                if tip is not None and tip.until_us >= wanted_us and tip.last >= wanted.last:
                    return tip
                self._more.set()
                self._arrived.wait(_WAIT_S)
            interruption.check()
            if self.is_foreign:
                raise OperationalError(_FOREIGN, sqlstate="55000", hint="BACKUP begins it at once.")
            self._troubles.raise_after("send", failures + 1)  # One may have begun before.
            if time.monotonic() > ends_at or self._closed.is_set() or not self._source.sends:
                raise OperationalError(
                    "the archive does not have the latest commits yet",
                    sqlstate="57P03",
                    hint="SHOW ARCHIVE tells how far it is. Try again.",
                    retryable=True,
                )

    def close(self, timeout_s: float) -> None:
        """End, when the archive has what this node has or the time is up. What is left is sent after a restart."""
        self._is_leaving = True  # The primary may have stopped before.
        failures, ends_at = self._troubles.count("send"), time.monotonic() + timeout_s
        if timeout_s:
            with self._troubles.noted("spool"):
                self._cut_segments(even_empty=self._source.sends)
        with self._arrived:
            while self.spool.waiting and time.monotonic() < ends_at and not self.is_foreign:
                if self._troubles.count("send") > failures:
                    break
                self._more.set()
                self._arrived.wait(_WAIT_S)
        self._closed.set()
        self._more.set()
        self._cutter.join()
        with self._cutting:  # Nobody reads the database's log any more. The sender may hang at the store.
            pass

    def _keep_cutting(self) -> None:
        while not self._closed.wait(INTERVAL_S):
            with self._troubles.noted("spool"):
                is_idle_for_long = time.monotonic() - self._cut_s > IDLE_S
                self._cut_segments(even_empty=is_idle_for_long and self._source.sends)

    def _cut_segments(self, *, even_empty: bool) -> None:
        with self._cutting:
            if self._closed.is_set():
                return
            time_us = now_us()
            if self._is_up_to_another(time_us):
                return
            stretch = self._source.stretch(self._cut.last)
            encoder, after, until_us = Encoder(), stretch.after, self._cut.until_us
            for record in stretch.records:
                encoder.add(record)
                if record[1] > until_us:
                    until_us = record[1]
                if encoder.size_bytes >= SEGMENT_BYTES:
                    self._keep(Segment(after, record[0], until_us), encoder.take())
                    after = record[0]
            if even_empty or not encoder.is_empty or after != stretch.after:
                self._keep(Segment(after, stretch.last, max(until_us, stretch.until_us)), encoder.take())
                self._source.release(stretch.last)
            elif not self.spool.waiting:
                self._whole_us = time_us

    def _is_up_to_another(self, time_us: int) -> bool:
        """Pass over what the archive has; whether the rest can be left to the primary for now."""
        tip = None if self.coverage is None else self.coverage.tip
        if tip is not None and tip.last > self._cut.last:
            self._cut = Segment(tip.after, tip.last, max(tip.until_us, self._cut.until_us))
            self._source.release(tip.last)
            self._behind_s = None
        if self._source.sends or self._is_leaving:
            return False
        waiting_bytes = self._source.waiting_bytes(self._cut.last)
        if not waiting_bytes and not self.spool.waiting:
            self._behind_s, self._whole_us = None, time_us
            return True
        if self._behind_s is None:
            self._behind_s = time.monotonic()
        return time.monotonic() - self._behind_s < PATIENCE_S and waiting_bytes < PATIENCE_BYTES

    def _keep(self, segment: Segment, data: bytes) -> None:
        while self.spool.is_too_large and (waiting := self.spool.waiting):
            self.spool.remove(waiting[0])
            log.warning(
                "the disk has no room for the log up to position %d: the archive gets a gap", waiting[0].last
            )
        self.spool.add(segment, pack(data))
        self._cut, self._cut_s = segment, time.monotonic()
        self._more.set()

    def _keep_sending(self) -> None:
        while not self._closed.is_set():
            self._more.clear()
            with self._troubles.noted("send"):
                self._send()
            with self._arrived:
                self._arrived.notify_all()
            self._more.wait(_LOOK_S)

    def _send(self) -> None:
        timeline, sends = self._timeline(), self._source.sends
        if self.is_foreign:
            return
        # A store may charge for each question.
        pause_s = IDLE_S if sends else PATIENCE_S if self._behind_s is None and self.base is not None else 0
        if self.coverage is None or sends != self._has_office or time.monotonic() - self._looked_s >= pause_s:
            self._look(timeline, sends=sends)
        for segment in self.spool.waiting:
            coverage = self.coverage
            if coverage is None or self._closed.is_set():
                return
            is_newest = coverage.tip is None or (segment.last, segment.until_us) > (
                coverage.last,
                coverage.tip.until_us,
            )
            if is_newest and not (sends or self._is_leaving):
                return
            if is_newest or not coverage.has(segment.after, segment.last):
                self._put(timeline, segment, coverage)
            self.spool.remove(segment)

    def _put(self, timeline: Timeline, segment: Segment, coverage: Coverage) -> None:
        packed = self.spool.read(segment)
        try:
            timeline.objects.put_packed(timeline.key(segment), packed)
        except OperationalError as error:
            if error.sqlstate == "XX001":  # Damaged on this disk: it must not keep all others waiting.
                self.spool.remove(segment)
            raise
        self._learn(coverage.with_segments([segment]))

    def _look(self, timeline: Timeline, *, sends: bool) -> None:
        """Ask the archive what it has: all that matters when this node begins to send, else what is new."""
        ids, known = timeline.base_ids(), self.base
        if known is None or ids[-1:] != [known.id]:
            self.base = timeline.newest_base()
        self._looked_s = time.monotonic()
        is_emptied = known is not None and self.base is None
        if self.coverage is None or self.coverage.tip is None or is_emptied or sends != self._has_office:
            starts = [one.after for one in self.spool.waiting[:1]] + [self.base.start if self.base else 0]
            segments = timeline.segments(min(starts))
            if self.coverage is None and not self._is_own(timeline, segments):
                return
            coverage = Coverage().with_segments(segments)
        else:
            coverage = self.coverage.with_segments(timeline.newer_than(self.coverage.tip))
        self._has_office = sends
        self._learn(coverage)

    def _is_own(self, timeline: Timeline, segments: Sequence[Segment]) -> bool:
        """Whether the archive is known to end with this database's log. A node that is behind cannot tell yet."""
        first = min([self._cut.last, *(one.after for one in self.spool.waiting[:1])])
        theirs = last_marks(timeline, segments, first)
        with self._cutting:
            if self._closed.is_set():
                return False
            rest = self._source.stretch(self._cut.last)
            is_behind = rest.last < max(theirs, default=0)
            self.is_foreign = (is_behind and rest.until_us > 0) or any(
                differs(theirs, one) for one in chain(spooled(self.spool, theirs), [rest])
            )
        if self.is_foreign:
            log.warning(_FOREIGN)
        return not is_behind and not self.is_foreign

    def _learn(self, coverage: Coverage) -> None:
        tip, before = coverage.tip, None if self.coverage is None else self.coverage.tip
        with self._arrived:
            if tip is not None and tip != before:
                self._source.pass_by(tip.until_us)
                self._whole_us = max(self._whole_us, min(tip.until_us, now_us()))
            self.coverage = coverage
            self._arrived.notify_all()
