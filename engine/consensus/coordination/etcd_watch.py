"""An etcd watch is a stream of changes that its own thread reads ahead.

A stream stays open while its endpoint responds, even if idle: to start a new one, etcd would have to scan all unrelated
changes since the last watched one. etcd reports its progress periodically, and the next stream starts there.

A watch moves to another endpoint when its own is down, hangs or has no leader. If etcd rejects a watch, the reason is
logged and the watch is retried with backoff. `etcd_gateway.py` handles HTTP, and `mirror.py` recovers from compaction.
"""

from __future__ import annotations

import http.client
import logging
import threading
import time
import weakref
from base64 import b64decode
from collections import deque
from collections.abc import Mapping
from itertools import groupby
from typing import Any

from ...errors import CompactedError, Error, InterfaceError
from ...threads import start_thread
from .etcd_gateway import Gateway
from .etcd_responses import RefusedError, Stream
from .store import Change, Event, KeyValue, Watch

PROBE_AFTER_S = 5.0
"""After a stream has been silent this long, its endpoint is probed to see whether it hangs."""
_START_TIMEOUT_S = 5.0
"""The first message of a stream must arrive within this time."""
_MAX_BUFFERED_CHANGES = 1024
"""A watch buffers at most this many changes that have not been polled."""
_PAUSE_S = 0.1
"""A watch pauses this long between attempts to open a stream."""
_MIN_BACKOFF_S, _MAX_BACKOFF_S = 1.0, 30.0
"""These bound the backoff after etcd rejects this client, because checking a password is expensive for etcd."""

log = logging.getLogger("duckraft.coordination")


class Watches:
    """`Watches` tracks the watches of one store. Its thread closes the streams of unresponsive endpoints."""

    def __init__(self, gateway: Gateway) -> None:
        self._gateway = gateway
        self._watches: weakref.WeakSet[EtcdWatch] = weakref.WeakSet()
        self._closing = threading.Event()
        self._lock = threading.Lock()
        self._thread: threading.Thread | None = None

    def begin(self, namespace: bytes, key_range: Mapping[str, Any], from_revision: int) -> EtcdWatch:
        """Start a watch on `key_range` at `from_revision`."""
        watch = EtcdWatch(self._gateway, namespace, key_range, from_revision)
        with self._lock:
            self._watches.add(watch)
            if self._thread is None:
                self._thread = start_thread(
                    self._close_stalled_streams, name="duckraft-etcd-quiet", daemon=True
                )
        return watch

    def close(self) -> None:
        """Close all watches. This is idempotent."""
        self._closing.set()
        for watch in self._all():
            watch.close()

    def _all(self) -> list[EtcdWatch]:
        """Return a list of the watches that have not been garbage collected."""
        with self._lock:
            return list(self._watches)

    def _close_stalled_streams(self) -> None:
        """Until shutdown, probe the etcd endpoints of silent watch streams, and close the streams of dead ones."""
        while not self._closing.wait(PROBE_AFTER_S):
            answers: dict[str, bool] = {}
            for stream in [watch.stream for watch in self._all()]:
                if stream is None or time.monotonic() - stream.heard_s < PROBE_AFTER_S:
                    continue
                if stream.url not in answers:
                    answers[stream.url] = self._gateway.answers(stream.url)
                if not answers[stream.url]:
                    stream.close()


class EtcdWatch(Watch):
    """An `EtcdWatch` reads ahead in a thread, because a read from its `stream` cannot be interrupted and resumed."""

    def __init__(
        self, gateway: Gateway, namespace: bytes, key_range: Mapping[str, Any], from_revision: int
    ) -> None:
        self._gateway = gateway
        self._namespace = namespace
        self._range = key_range
        self._next = from_revision
        self._highest_revision = 0
        """This is the highest revision that etcd has reported. A lower one later means that revisions were lost."""
        self._changed = threading.Condition()
        self._buffer: deque[Change] = deque()
        self._error: Error | None = None
        self.stream: Stream | None = None
        self._backoff_s = 0.0
        """This is the current backoff after a rejection by etcd, or 0 if the watch was not rejected."""
        self._refusal = ""
        """This is the rejection reason that was logged last."""
        self._closed = False
        # A daemon thread lets a program exit even if it forgets to close the watch.
        start_thread(self._follow, name="duckraft-etcd-watch", daemon=True)

    def poll(self, timeout_s: float) -> Change | None:
        """Wait for the next buffered change, or return None on timeout or if closed. Raises CompactedError."""
        deadline = time.monotonic() + timeout_s
        with self._changed:
            while not (self._buffer or self._error or self._closed):
                remaining_s = deadline - time.monotonic()
                if remaining_s <= 0:
                    return None
                self._changed.wait(remaining_s)
            if self._closed:
                return None
            if self._buffer:
                self._changed.notify_all()
                return self._buffer.popleft()
            assert self._error is not None
            raise self._error

    def close(self) -> None:
        """Shut down the watch's stream, and wake its reading and polling threads."""
        with self._changed:
            self._closed = True
            self._changed.notify_all()
            if self.stream is not None:
                self.stream.close()

    def _follow(self) -> None:
        """Read etcd's changes into the buffer, reopening broken streams, until the watch is closed or fails."""
        while not (self._closed or self._error):
            wanted = {**self._range, "start_revision": self._next, "progress_notify": True}
            try:
                stream = self._gateway.stream("/v3/watch", {"create_request": wanted}, _START_TIMEOUT_S)
            except OSError, http.client.HTTPException:
                self._pause()
                continue
            except RefusedError as error:
                self._on_rejected(error.message)
                continue
            except InterfaceError:
                return  # The store was closed.
            try:
                self._read_stream(stream)
            except OSError, http.client.HTTPException, RefusedError:
                self._pause()
            finally:
                self._release(stream)

    def _read_stream(self, stream: Stream) -> None:
        """Buffer a stream's changes until it ends. Fail the watch if etcd's revision has gone backwards."""
        with self._changed:
            self.stream = stream
            if self._closed:
                return
        for result in stream:
            if result.get("canceled"):
                self._on_cancelled(result)
                return
            if result.get("created") and revision_of(result) < self._highest_revision:
                self._fail(
                    f"etcd went back from revision {self._highest_revision} to {revision_of(result)}:"
                    f" it has lost data, "
                    "or this member is lagging"
                )
                return
            self._highest_revision = max(self._highest_revision, revision_of(result))
            if result.get("created"):
                self._backoff_s, self._refusal = 0.0, ""
            elif not result.get("events"):
                # A progress notification: all watched changes up to this revision have been delivered.
                self._next = max(self._next, revision_of(result) + 1)
            for change in _changes(result, self._namespace):
                self._enqueue(change)

    def _enqueue(self, change: Change) -> None:
        """Queue a change for `poll`, waiting while the buffer is full, and advance the revision to resume at."""
        with self._changed:
            while len(self._buffer) >= _MAX_BUFFERED_CHANGES and not self._closed:
                self._changed.wait()
            self._buffer.append(change)
            self._next = change.revision + 1
            self._changed.notify_all()

    def _on_cancelled(self, result: Mapping[str, Any]) -> None:
        """Handle etcd's cancellation of the watch: fail it after a compaction, and otherwise back off."""
        if int(result.get("compact_revision", 0)):
            self._fail(
                f"cannot watch from revision {self._next}: etcd has compacted up to "
                f"{result['compact_revision']}"
            )
        else:
            self._on_rejected(result.get("cancel_reason", "no reason was given"))

    def _on_rejected(self, reason: str) -> None:
        """Log why etcd rejected the watch, and back off. A new login may be all that is needed."""
        if self._gateway.log_out() and not self._backoff_s:
            self._backoff_s = _PAUSE_S
        else:
            self._backoff_s = min(max(_MIN_BACKOFF_S, 2 * self._backoff_s), _MAX_BACKOFF_S)
            if reason != self._refusal:
                self._refusal = reason
                log.warning("etcd rejected the watch, will retry: %s", reason)
        self._pause(self._backoff_s)

    def _fail(self, reason: str) -> None:
        """End the watch, so that `poll` raises CompactedError once the buffered changes are delivered."""
        with self._changed:
            self._error = CompactedError(
                reason, hint="List the keys, then watch from the revision after that."
            )
            self._changed.notify_all()

    def _release(self, stream: Stream) -> None:
        """Detach a finished stream from the watch and close its connection."""
        with self._changed:
            self.stream = None
        stream.release()

    def _pause(self, pause_s: float = _PAUSE_S) -> None:
        """Sleep before the next attempt to open a stream. Closing the watch ends the sleep."""
        with self._changed:
            if not self._closed:
                self._changed.wait(pause_s)


def _changes(result: Mapping[str, Any], namespace: bytes) -> list[Change]:
    """Return the changes in one watch message, which contains all events of each of its revisions."""
    events = [
        Event(entry_of(each["kv"], namespace), deleted=each.get("type") == "DELETE")
        for each in result.get("events", ())
    ]
    by_revision = groupby(events, lambda event: event.entry.mod_revision)
    return [Change(revision, tuple(together)) for revision, together in by_revision]


def entry_of(fields: Mapping[str, Any], namespace: bytes) -> KeyValue:
    """Decode an entry in etcd's JSON into a `KeyValue`, removing the namespace from its key.

    etcd omits zero and empty fields, and writes 64-bit numbers as strings.
    """
    return KeyValue(
        b64decode(fields["key"]).removeprefix(namespace),
        b64decode(fields.get("value", "")),
        int(fields.get("create_revision", 0)),
        int(fields.get("mod_revision", 0)),
        int(fields.get("version", 0)),
        int(fields.get("lease", 0)),
    )


def revision_of(answer: Mapping[str, Any]) -> int:
    """Return etcd's revision at the time of a response."""
    return int(answer["header"]["revision"])
