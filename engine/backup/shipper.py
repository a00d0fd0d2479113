"""The WAL shipper has one thread that spools segments to the local disk, and another that uploads them.

No commit waits for either thread, and the first never waits for the store. `relay.py` decides what is spooled and sent.
"""

from __future__ import annotations

import threading
import time
from collections.abc import Callable

from .. import interruption
from ..archive.spool import Spool
from ..archive.timeline import Segment, Timeline
from ..errors import OperationalError
from ..threads import start_thread
from .error_tracker import ErrorTracker
from .relay import DIVERGED_MESSAGE, Relay
from .sources import Source

INTERVAL_S = 1.0
"""Segments are cut at this interval. With the upload time, it bounds the data loss if all nodes are lost."""
_WAIT_S = 0.05


class Shipper:
    """A shipper runs until `close`, and is thread-safe. `timeline` returns the destination or raises an error."""

    def __init__(
        self, source: Source, spool: Spool, timeline: Callable[[], Timeline], error_tracker: ErrorTracker
    ) -> None:
        self.relay = Relay(source, spool, time.monotonic)
        self._source = source
        self._timeline = timeline
        self._error_tracker = error_tracker
        self._closed = threading.Event()
        self._wake_uploader = threading.Event()
        self._sent = threading.Condition()
        start_thread(self._spool_loop, name="duckraft-archive-spool", daemon=True)
        start_thread(self._upload_loop, name="duckraft-archive-send", daemon=True)

    def flush(self, timeout_s: float) -> Segment:
        """Wait until all commits acknowledged so far are archived, and return the last segment. Raises errors.Error."""
        relay, failures = self.relay, self._error_tracker.count("send")
        wanted_us, deadline_s = self._source.now_us(), time.monotonic() + timeout_s
        wanted: Segment | None = None
        while True:
            if wanted is None or wanted.until_us < wanted_us:
                relay.cut(even_empty=True)
                wanted = relay.last_cut
            tip = relay.tip
            if tip is not None and tip.until_us >= wanted_us and tip.last >= wanted.last:
                return tip
            self._await_sending()
            interruption.check()
            if relay.has_diverged:
                raise OperationalError(
                    DIVERGED_MESSAGE, sqlstate="55000", hint="Run BACKUP to start the new timeline now."
                )
            # One failed attempt may have begun before this call.
            self._error_tracker.raise_after("send", failures + 1)
            if time.monotonic() > deadline_s or self._closed.is_set() or not self._source.sends:
                raise OperationalError(
                    "the archive does not have the latest commits yet",
                    sqlstate="57P03",
                    hint="Check the progress with SHOW ARCHIVE, then retry.",
                    retryable=True,
                )

    def close(self, timeout_s: float) -> None:
        """Stop the shipping threads once this node's WAL is archived, an upload fails or the timeout expires.

        The rest is sent after a restart.
        """
        relay, failures, deadline_s = (
            self.relay,
            self._error_tracker.count("send"),
            time.monotonic() + timeout_s,
        )
        if timeout_s:
            relay.is_leaving = True
            with self._error_tracker.track("spool"):
                relay.cut(even_empty=self._source.sends)
        while relay.spool.waiting and time.monotonic() < deadline_s and not relay.has_diverged:
            if self._error_tracker.count("send") > failures:
                break
            self._await_sending()
        self._closed.set()
        self._wake_uploader.set()
        relay.end()

    def _await_sending(self) -> None:
        """Wake the upload thread, and wait up to 50 ms for it to finish an attempt."""
        with self._sent:
            self._wake_uploader.set()
            self._sent.wait(_WAIT_S)

    def _spool_loop(self) -> None:
        """Write newly committed WAL to the spool every second, and wake the upload thread, until closed."""
        while not self._closed.wait(INTERVAL_S):
            with self._error_tracker.track("spool"):
                self.relay.cut()
            self._wake_uploader.set()

    def _upload_loop(self) -> None:
        """Upload the spooled segments whenever woken, and record failures, until closed."""
        while not self._closed.is_set():
            with self._error_tracker.track("send"):
                self.relay.send(self._timeline())
            with self._sent:
                self._sent.notify_all()
            self._wake_uploader.wait()
            self._wake_uploader.clear()
