"""The archived logs of a database and its replication groups are merged into one order.

Commit times respect causality, even between nodes (`proxy/node/clock_propagation.py`). A distributed transaction is
ordered by its decision, which comes after everything it waited for and before everything that waited for it. Its other
parts commit later, and are found by reading ahead. A time therefore says exactly which transactions have been read, as
in a restore.

A transaction is delivered whole, and only when no log can produce an earlier one. All methods raise errors.Error.
`captured_feed.py` checks that the logs have the wanted rows.
"""

from __future__ import annotations

from collections import deque
from collections.abc import Callable, Collection, Iterable, Iterator
from pathlib import Path
from typing import cast

from ... import interruption
from ...archive.changes import CatalogChange, Change, Changes, Commit
from ...archive.objects import Objects
from ...archive.timeline import BaseBackup, Timeline, timelines
from ...backup.outlines import group_location, outlines_from
from ...backup.replay import decode_catalog
from ...catalog.capture import DECISIONS_TABLE, PREPARED_TABLE
from ...catalog.model import Catalog
from ...errors import OperationalError
from ...lazy import dataclass
from ...storage.operations import Operation
from ...transactions.distributed.names import decider_of, prepared_in
from ...transactions.distributed.steps import HOME
from ...types import Row
from ...wal.rows import deserialize_batches

_MAX_CACHED_BYTES = 1 << 20
"""The captured rows of a larger commit are read again when they are needed."""


@dataclass(slots=True)
class Entry:
    """This is a commit or catalog change in one log.

    `decides` names the distributed transaction whose decision it records, and `ends` the one whose prepared part it
    commits. Both may be empty.
    """

    log: str
    change: Change
    key: int
    kept: list[Operation] | None = None
    decides: str = ""
    ends: str = ""

    def captured(self) -> Iterable[Operation]:
        """Return the operations that carry a commit's captured old and new rows. Other changes have none."""
        if self.kept is None and isinstance(self.change, Commit):
            return self.change.parts.captured()
        return self.kept or ()


class Log:
    """This reads one database's log after a key, which is a time if `is_time` and otherwise a position.

    It starts from `base`, if given. `catalog` is as of the entries taken, or None if the log does not go back that far.
    """

    def __init__(
        self,
        name: str,
        timeline: Timeline,
        base: BaseBackup | None,
        after: int,
        scratch: Path,
        *,
        is_time: bool,
    ) -> None:
        self.name = name
        self.timeline = timeline
        self.entries: deque[Entry] = deque()
        self.parts: dict[str, Entry] = {}
        """This holds the undelivered entries that end distributed transactions, by transaction name."""
        self._after = after
        self._is_time = is_time
        start = base.start if base else min((segment.after for segment in timeline.segments()), default=0)
        self._changes = Changes(timeline, start, scratch)
        self._catalog: Catalog | bytes | None = base.catalog if base else None
        self._catalog_position = base.catalog_position if base else 0
        self.time_us = base.end_us if base else 0

    @property
    def catalog(self) -> Catalog | None:
        """Return the catalog as of the last consumed log entry, or None if the log does not go back that far."""
        if isinstance(self._catalog, bytes):
            self._catalog = decode_catalog(self._catalog)
        return self._catalog

    @property
    def horizon(self) -> int:
        """Return the earliest commit time or log position that the next unconsumed entry can have."""
        return self.entries[0].key if self.entries else self._reached + 1

    @property
    def _reached(self) -> int:
        """Return the time or position up to which the archived log has been read."""
        return self._changes.until_us if self._is_time else self._changes.position

    def read(self, limit: int | None = None) -> bool:
        """Queue the next commit or catalog change from the archived WAL, and return whether there was one.

        Reading may stop at the time or position `limit`.
        """
        for change in self._changes.read(until=lambda: limit is not None and self._reached >= limit):
            entry = Entry(self.name, change, change.time_us if self._is_time else change.position)
            if entry.key <= self._after:
                self._advance_past(change)
                interruption.check()
                continue
            if isinstance(change, Commit):
                self._annotate(entry, change)
            self.entries.append(entry)
            return True
        if not self.entries:
            self.time_us = max(self.time_us, self._changes.until_us)
        return False

    def take(self) -> Entry:
        """Remove and return the first entry, advancing the log's time and catalog past it."""
        entry = self.entries.popleft()
        self._advance_past(entry.change)
        return entry

    def _advance_past(self, change: Change) -> None:
        """Advance the log's time to a change, and adopt its catalog if it has a newer one."""
        self.time_us = max(self.time_us, change.time_us)
        if isinstance(change, CatalogChange) and change.position > self._catalog_position:
            self._catalog = change.data

    def _annotate(self, entry: Entry, commit: Commit) -> None:
        """Note which distributed transaction a commit decides or ends, and cache its rows if it is small."""
        if commit.size_bytes <= _MAX_CACHED_BYTES:
            entry.kept = list(commit.parts.captured())
        for operation in entry.captured() if self._is_time else ():
            if table_of(operation) == PREPARED_TABLE:
                ((_, entry.ends),) = _rows(operation)
                self.parts[entry.ends] = entry
            elif table_of(operation) == DECISIONS_TABLE and self.name != HOME:
                decided = (name for weight, name, commits, _ in _rows(operation) if weight > 0 and commits)
                entry.decides = next(decided, entry.decides)


class MergedLogs:
    """This merges the metadata group's log with those of the groups passed to `follow`.

    All entries up to `position` have been taken. `key_file` is the archive's key, and `wait` sleeps until the next
    poll.
    """

    def __init__(self, home: Log, after: int, key_file: str, scratch: Path, wait: Callable[[], None]) -> None:
        self.logs = {HOME: home}
        self.position = after
        self._key_file = key_file
        self._scratch = scratch
        self._wait = wait
        self._late: set[str] = set()
        """These groups may have decided transactions before they began capturing their decisions."""

    def follow(self, groups: Collection[str]) -> None:
        """Merge exactly these replication groups' archived logs from now on, waiting for any that is not there yet.

        A group without tables takes part in no transaction, so its log is not needed.
        """
        self.logs = {name: log for name, log in self.logs.items() if name == HOME or name in groups}
        for name in set(groups) - self.logs.keys():
            while (log := self._open(name)) is None:
                self.check_exists(name)
                self._wait()
            self.logs[name] = log
            if log.catalog is None or not log.catalog.archive.capture:
                self._late.add(name)

    def reset_late_groups(self) -> None:
        """Stop treating the replication groups that now log row changes as possibly lacking commit decisions.

        This is safe when nothing before the current position is wanted.
        """
        self._late = {
            name for name, log in self.logs.items() if not (log.catalog and log.catalog.archive.capture)
        }

    def peek(self, limit: int | None) -> list[Entry]:
        """Return the earliest unconsumed entries of all logs, which share one time or position, without taking them.

        The list is empty if they are past `limit`, or while a log might still receive an earlier one.
        """
        while True:
            log = min(self.logs.values(), key=lambda other: (other.horizon, bool(other.entries)))
            key = log.horizon
            self.position = max(self.position, key - 1 if limit is None else min(key - 1, limit))
            if limit is not None and key > limit:
                return []
            if log.entries:
                return [
                    other.entries[0] for other in self.logs.values() if other.entries and other.horizon == key
                ]
            if not log.read(limit) and log.horizon == key:
                return []

    def take_commits(self, earliest: Collection[Entry], wanted: Collection[str]) -> list[Entry] | None:
        """Consume the commits that `peek` returned, and return their transactions' entries in the `wanted` logs.

        Return None, consuming nothing, if a participant of a distributed transaction has not archived its commit yet.
        """
        names = [(entry.decides, group.lower()) for entry in earliest for group in prepared_in(entry.decides)]
        needed = [(name, self.logs[group]) for name, group in names if group in wanted]
        for name, log in needed:
            while name not in log.parts:
                if not log.read():
                    return None
        parts = [log.parts.pop(name) for name, log in needed]
        for entry in earliest:
            log = self.logs[entry.log]
            log.take()
            is_left = log.parts.pop(entry.ends, None) is not None
            if entry.decides or not entry.ends:
                parts.append(entry)
            elif entry.log not in map(str.lower, prepared_in(entry.ends)):
                raise _incomplete_stream_error(
                    entry.log, "has a transaction whose coordinator was not upgraded yet"
                )
            elif is_left and entry.log in wanted and decider_of(entry.ends).lower() in self._late:
                raise _incomplete_stream_error(
                    decider_of(entry.ends), "was not capturing when it decided a transaction"
                )
            self.position = max(self.position, entry.key)
        return [part for part in parts if part.log in wanted]

    def check_exists(self, name: str) -> None:
        """Raise OperationalError if a replication group was dropped, or its archive has begun a new timeline."""
        timeline, log = self.logs[HOME].timeline, self.logs.get(name)
        if all(group.name.lower() != name for group in outlines_from(timeline, None)[0].groups):
            raise _incomplete_stream_error(name, "was dropped before it had archived all its commits")
        if log is not None and timelines(log.timeline.objects)[-1].name != log.timeline.name:
            raise _incomplete_stream_error(name, "has started a new timeline")

    def _open(self, name: str) -> Log | None:
        """Open a group's log and wait until it reaches the position. Return None if it has no archive yet."""
        home = self.logs[HOME].timeline
        groups = (group for outline in outlines_from(home, self.position) for group in outline.groups)
        if (id_ := next((group.id for group in groups if group.name.lower() == name), None)) is None:
            return None
        location = group_location(home.objects.location, home.name, id_)
        found = timelines(Objects.open(location, self._key_file or None).with_retries(interruption.check))
        if not found or not found[-1].segments():
            return None
        base = base_before(found[-1], self.position, is_time=True)
        log = Log(name, found[-1], base, self.position, self._scratch, is_time=True)
        while not log.read(self.position) and log.horizon <= self.position:
            self.check_exists(name)
            self._wait()
        return log


def base_before(timeline: Timeline, key: int, *, is_time: bool) -> BaseBackup | None:
    """Return the last base backup that had ended by a time or position, or None."""
    bases = map(timeline.base, reversed(timeline.base_ids()))
    return next((base for base in bases if (base.end_us if is_time else base.end) <= key), None)


def table_of(captured: Operation) -> tuple[str, str]:
    """Return the (schema, name) of the table whose changed rows a change capture record in the WAL has."""
    schema, name, *_ = captured.parameters or ()
    return schema, name


def values_of(captured: Operation) -> list[Row]:
    """Return the changed rows that a change capture record in the WAL carries as plain values, not as Arrow."""
    return cast("list[Row]", [*(captured.parameters or ())][2])


def _rows(captured: Operation) -> Iterator[Row]:
    """Iterate over the changed rows of a change capture record as tuples, whether stored as values or Arrow."""
    if captured.rows is None:
        return iter(values_of(captured))
    return (
        tuple(row.values()) for batch in deserialize_batches(captured.rows.data) for row in batch.to_pylist()
    )


def _incomplete_stream_error(group: str, problem: str) -> OperationalError:
    """Return the error (72000) for a change stream that lacks commits of a replication group."""
    return OperationalError(
        f'the change stream is incomplete: replication group "{group}" {problem}',
        sqlstate="72000",
        hint="Start over with SUBSCRIBE TO … WITH SNAPSHOT.",
    )
