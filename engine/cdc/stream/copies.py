"""A subscription's private copy is a base backup, replayed to the position after which changes are delivered.

It is stored among the database's temporary files, and deleted when it is closed or fails to open. `decoder.py`
interprets the log.
"""

from __future__ import annotations

import shutil
import time
import uuid
from collections.abc import Iterator
from contextlib import ExitStack, closing, contextmanager
from functools import partial

from ... import interruption
from ...adapter import duck
from ...archive.changes import Changes
from ...archive.timeline import BaseBackup, Timeline
from ...backup.replay import ArchiveReplayer
from ...backup.service import archiver_of
from ...catalog.model import Catalog, Key
from ...catalog.objects import Table
from ...errors import OperationalError, ProgrammingError
from ...gateway.gateway import Gateway
from ...parser.subscribe import format_table_name
from ...types import fold
from . import positions
from .decoder import Decoder
from .feed import POLL_S, Decoded, StartPoint
from .privileges import Subscriber
from .replayed_rows import rows_of

MAX_COPIES = 8
"""A database may have this many copies at a time on each node."""


@contextmanager
def _copy_slot(gateway: Gateway) -> Iterator[None]:
    """Reserve one of the `MAX_COPIES` private database copies for the block. Raises OperationalError if none."""
    copies, own = archiver_of(gateway).private_copies, object()
    copies.append(own)
    try:
        if copies.index(own) >= MAX_COPIES:
            raise OperationalError(
                f"too many subscriptions need a copy of the database: the limit is {MAX_COPIES}",
                sqlstate="53400",
                hint="Retry when they have read their snapshots and caught up, or connect to another node.",
                retryable=True,
            )
        yield
    finally:
        copies.remove(own)


class ReplayFeed:
    """This `Feed` replays the log on a private copy, which may use up to `memory_bytes`."""

    def __init__(
        self, subscriber: Subscriber, timeline: Timeline, beginning: StartPoint, memory_bytes: int
    ) -> None:
        self._subscriber = subscriber
        self._timeline = timeline
        self._beginning = beginning
        self._memory_bytes = memory_bytes
        with ExitStack() as stack:
            stack.enter_context(_copy_slot(subscriber.gateway))
            self.decoder = self._replay_to_start(stack)
            self.start = max(beginning.after, self.decoder.applied)
            self.tables = self._tables_at_start()
            self.decoder.follow(self.tables)
            self._stack = stack.pop_all()

    @property
    def connection(self) -> duck.Connection:
        """Return the connection to the private copy, on which the feed's queries run."""
        return self.decoder.connection

    @property
    def catalog(self) -> Catalog:
        """Return the copy's catalog as of the current position."""
        return self.decoder.catalog

    @property
    def position(self) -> int:
        """Return the log position up to which the copy has applied all changes."""
        return self.decoder.position

    @property
    def time_us(self) -> int:
        """Return a time before which the copy has applied all acknowledged commits."""
        return self.decoder.time_us

    def snapshot(self) -> list[str]:
        """Return a query for each subscribed table's rows in the copy. This must precede `decode`."""
        return [rows_of(table) for table in self.tables]

    def decode(self, limit: int | None) -> Decoded | None:
        """Replay the next WAL up to `limit` on the private database copy, and return its row changes or None."""
        return self.decoder.decode(limit)

    def close(self) -> None:
        """Close the copy, delete its files and free its slot, without being interrupted."""
        with interruption.uninterruptible():
            self._stack.close()

    def _replay_to_start(self, stack: ExitStack) -> Decoder:
        """Restore the newest usable base backup, replay it to the start position, and return its decoder.

        Raises errors.Error if the position has expired or is past the end of the archive.
        """
        beginning = self._beginning
        text = positions.position_text(self._timeline.name, beginning.after)
        is_strict = beginning.is_exact and not beginning.with_snapshot
        for base in self._bases():
            with ExitStack() as attempt:
                decoder = self._open(attempt, base)
                with interruption.wake_on_cancel(partial(duck.interrupt, decoder.connection)):
                    decoder.begin(base, copies=is_strict)
                    decoder.advance(beginning.after)
                    if decoder.position < beginning.after:
                        raise positions.past_end_error(text)
                    while not is_strict and not decoder.settle():
                        wait_for_archive(self._subscriber.gateway, self._timeline)
                if decoder.can_report_changes:  # Otherwise the backup was taken in the middle of DDL.
                    stack.enter_context(attempt.pop_all())
                    return decoder
        raise positions.expired_error(text)

    def _bases(self) -> Iterator[BaseBackup]:
        """Return the base backups that the copy can start from, newest first."""
        timeline, beginning = self._timeline, self._beginning
        while not (ids := timeline.base_ids()) and not beginning.is_exact:
            wait_for_archive(self._subscriber.gateway, timeline)  # The first base backup is being taken.
        bases = map(timeline.base, reversed(ids))
        return (base for base in bases if base.end <= beginning.after or not beginning.is_exact)

    def _open(self, stack: ExitStack, base: BaseBackup) -> Decoder:
        """Fetch a base backup into a scratch directory, and return a decoder on it. `stack` cleans up."""
        scratch = self._subscriber.gateway.scratch.path
        path = scratch / f"subscription-{uuid.uuid4().hex}"
        stack.callback(shutil.rmtree, path, ignore_errors=True)
        # With one thread, DuckDB picks the same of several duplicate rows each time, even for an older WAL.
        replayed = stack.enter_context(
            ArchiveReplayer.open(self._timeline, base, path, 1, f"{self._memory_bytes}B")
        )
        changes = stack.enter_context(Changes(self._timeline, base.start, scratch))
        return stack.enter_context(closing(Decoder(replayed, changes, self._subscriber.keys)))

    def _tables_at_start(self) -> list[Table]:
        """Return the subscribed tables as of the start. Raises if one is missing, distributed or forbidden."""
        decoder = self.decoder
        for key, table in zip(self._subscriber.keys, decoder.tables, strict=True):
            if table is None and key in decoder.catalog.grouped:
                raise became_distributed(key)
            if table is None:
                raise missing_table_error(key, positions.position_text(self._timeline.name, self.start))
        self._subscriber.check_past(decoder.catalog)
        return [table for table in decoder.tables if table is not None]


def wait_for_archive(gateway: Gateway, timeline: Timeline) -> None:
    """Sleep for one archive poll interval. Raises errors.Error on a cancel, or if the timeline has changed."""
    time.sleep(POLL_S)
    interruption.check()
    check_timeline(gateway, timeline)


def check_timeline(gateway: Gateway, timeline: Timeline) -> None:
    """Raise OperationalError if the database no longer writes to a timeline."""
    if gateway.catalog.archive.timeline != timeline.name:
        raise OperationalError(
            "the archive was disabled or has started a new timeline",
            sqlstate="55000",
            hint="Once an archive is configured, start over with SUBSCRIBE TO … WITH SNAPSHOT.",
        )


def missing_table_error(key: Key, position: str) -> ProgrammingError:
    """Return the error for a table that does not exist at a subscription's start position."""
    return ProgrammingError(
        f"table {shown_name(*key)} does not exist at position '{position}'",
        sqlstate="42P01",
        hint="Start with SUBSCRIBE TO … WITH SNAPSHOT.",
    )


def became_distributed(key: Key) -> OperationalError:
    """Return the error (55000) for resuming SUBSCRIBE at a position from before its table became distributed."""
    return OperationalError(
        f"table {shown_name(*key)} has become distributed, so its earlier positions no longer apply",
        sqlstate="55000",
        hint="Start over with SUBSCRIBE TO … WITH SNAPSHOT.",
    )


def shown_name(schema: str, name: str) -> str:
    """Format a table's name for result rows and messages."""
    return format_table_name([name] if fold(schema) == "main" else [schema, name])
