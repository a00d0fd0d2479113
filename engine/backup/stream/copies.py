"""The private copy of a subscription: a base backup, brought to the position behind which changes are told.

Promises: it lies among the database's temporary files, and is taken away when it is closed or cannot be made.
Leaves to others: what the log means (`decoder.py`), how many there may be (`subscription.py`).
"""

from __future__ import annotations

import shutil
import time
import uuid
from collections.abc import Iterator
from contextlib import ExitStack, closing
from functools import partial

from ...archive.changes import Changes
from ...archive.timeline import BaseBackup, Timeline
from ...catalog.model import Table
from ...catalog.uncommitted import Key
from ...errors import NotSupportedError, OperationalError, ProgrammingError
from ...gateway.gateway import Gateway
from ...lazy import dataclass
from ...sql.subscribe import written
from ...storage import duck, interruption
from ..replaying import Replayed
from . import positions
from .decoder import Decoder
from .rights import Subscriber

LOOK_S = 0.25
"""How often the archive is asked for more."""


@dataclass(frozen=True, slots=True)
class Beginning:
    """after: the position behind which changes are told. is_exact: if not, a later one will do."""

    after: int
    is_exact: bool
    with_snapshot: bool


class Copy:
    """Open until `close`. Raises errors.Error.

    decoder: ready to tell the changes behind `start`. tables: as they are defined there.
    """

    def __init__(
        self, subscriber: Subscriber, timeline: Timeline, beginning: Beginning, memory_bytes: int
    ) -> None:
        self._subscriber = subscriber
        self._timeline = timeline
        self._beginning = beginning
        self._memory_bytes = memory_bytes
        with ExitStack() as stack:
            self.decoder = self._bring(stack)
            self.start = max(beginning.after, self.decoder.applied)
            self.tables = self._found()
            self.decoder.follow(self.tables)
            self._stack = stack.pop_all()

    def close(self) -> None:
        """Take it away. Closing twice is fine."""
        with interruption.undisturbed():
            self._stack.close()

    def _bring(self, stack: ExitStack) -> Decoder:
        beginning = self._beginning
        text = positions.position_text(self._timeline.name, beginning.after)
        is_strict = beginning.is_exact and not beginning.with_snapshot
        for base in self._bases():
            with ExitStack() as attempt:
                decoder = self._open(attempt, base)
                with interruption.woken_by_stop(partial(duck.interrupt, decoder.connection)):
                    decoder.begin(base, copies=is_strict)
                    decoder.advance(beginning.after)
                    if decoder.position < beginning.after:
                        raise positions.ahead(text)
                    while not is_strict and not decoder.settle():
                        self._wait()
                if decoder.knows_rows:  # Else the backup was taken in the middle of a change of definitions.
                    stack.enter_context(attempt.pop_all())
                    return decoder
        raise positions.expired(text)

    def _bases(self) -> Iterator[BaseBackup]:
        """Those from which it may begin, the best first."""
        timeline, beginning = self._timeline, self._beginning
        while not (ids := timeline.base_ids()) and not beginning.is_exact:
            self._wait()  # The first one is being taken.
        bases = map(timeline.base, reversed(ids))
        return (base for base in bases if base.end <= beginning.after or not beginning.is_exact)

    def _open(self, stack: ExitStack, base: BaseBackup) -> Decoder:
        scratch = self._subscriber.gateway.scratch.path
        path = scratch / f"subscription-{uuid.uuid4().hex}"
        stack.callback(shutil.rmtree, path, ignore_errors=True)
        # With one thread DuckDB picks the same of several rows that are alike each time, which `capture.py` relies on.
        replayed = stack.enter_context(Replayed.open(self._timeline, base, path, 1, f"{self._memory_bytes}B"))
        changes = stack.enter_context(Changes(self._timeline, base.start, scratch))
        return stack.enter_context(closing(Decoder(replayed, changes, self._subscriber.keys)))

    def _found(self) -> list[Table]:
        decoder = self.decoder
        for key, table in zip(self._subscriber.keys, decoder.tables, strict=True):
            if table is None and key in decoder.catalog.grouped:
                raise over_groups(key)
            if table is None:
                text = positions.position_text(self._timeline.name, self.start)
                raise ProgrammingError(
                    f"table {shown_name(*key)} does not exist at position '{text}'",
                    sqlstate="42P01",
                    hint="Start with SUBSCRIBE TO … WITH SNAPSHOT.",
                )
        self._subscriber.check_past(decoder.catalog)
        return [table for table in decoder.tables if table is not None]

    def _wait(self) -> None:
        time.sleep(LOOK_S)
        interruption.check()
        check_timeline(self._subscriber.gateway, self._timeline)


def check_timeline(gateway: Gateway, timeline: Timeline) -> None:
    """Raise OperationalError if nothing more will come into a timeline."""
    if gateway.catalog.archive.timeline != timeline.name:
        raise OperationalError(
            "the archive was disabled or has started a new timeline",
            sqlstate="55000",
            hint="Once an archive is configured, start over with SUBSCRIBE TO … WITH SNAPSHOT.",
        )


def over_groups(key: Key) -> NotSupportedError:
    """That a table cannot be followed, since groups have its rows."""
    return NotSupportedError(
        f"SUBSCRIBE is not supported on distributed table {shown_name(*key)}",
        hint="Each replication group has its own log. Subscribe only to tables that are stored on every node.",
    )


def shown_name(schema: str, name: str) -> str:
    """That of a table, in rows and messages."""
    return written([name] if schema.lower() == "main" else [schema, name])
