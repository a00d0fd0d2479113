"""Point-in-time recovery restores one database from its archive into a new directory.

The result has every commit acknowledged before the target, and none that began after it. A target that the archive does
not cover is rejected, never approximated. The directory becomes a complete database or stays empty. Archiving is off in
the copy, so that a trial restore does not write to the original's archive.

`replay.py` applies the WAL. Turning the directory into a cluster is a separate step.
"""

from __future__ import annotations

import shutil
from collections.abc import Callable, Iterator, Sequence
from contextlib import contextmanager, suppress
from dataclasses import replace
from pathlib import Path

from .. import interruption
from ..archive.changes import Change, Changes, Commit
from ..archive.objects import Objects
from ..archive.timeline import BaseBackup, Segment, Timeline, format_time, timelines
from ..catalog.model import Catalog
from ..catalog.sources import paused_for_copy
from ..catalog.store import CatalogStore
from ..catalog.subscriptions import stopped_for_copy
from ..disk.directory import SHARDS_NAME, file_error, sync_directory
from ..errors import DataError, OperationalError
from ..lazy import dataclass
from ..wal.log_clock import CLOCK_LEAD_US, now_us
from .relay import IDLE_S
from .replay import ArchiveReplayer, BatchReplay

_WRONG_KEY = "F0000"


@dataclass(frozen=True, slots=True)
class Target:
    """A recovery target is an inclusive time or position. With neither, it is the end of the archive."""

    time_us: int | None = None
    position: int | None = None

    def has(self, position: int, time_us: int) -> bool:
        """Return whether a change at this log position and time is at or before the recovery target."""
        return (self.time_us is None or time_us <= self.time_us) and (
            self.position is None or position <= self.position
        )

    def is_reached(self, position: int, until_us: int) -> bool:
        """Return whether a log that extends this far covers the target."""
        return (self.time_us is None or until_us >= self.time_us) and (
            self.position is None or position >= self.position
        )

    def __str__(self) -> str:
        if self.time_us is not None:
            return format_time(self.time_us)
        return "the latest point in time" if self.position is None else f"position {self.position}"


LATEST = Target()


@dataclass(frozen=True, slots=True)
class Restored:
    """This gives the position and time of a restored state. `resume` is as in `Commit`; `commits` were replayed."""

    position: int
    time_us: int
    resume: int
    commits: int


@dataclass(frozen=True, slots=True)
class _RecoveryWindow:
    """This is the recovery window of a base backup."""

    timeline: Timeline
    base: BaseBackup
    reach: Segment


def choose_base_backup(
    objects: Objects, target: Target, timeline: str | None = None
) -> tuple[Timeline, BaseBackup]:
    """Return the latest base backup from which a target can be reached, and its timeline. Raises errors.Error."""
    histories = _histories(objects, timeline)
    windows = [
        window
        for candidate, bases in histories
        if (window := _recovery_window(candidate, bases, target)) is not None
    ]
    if not windows:
        raise _not_covered(objects, histories, target)
    last = windows[-1]
    if target.time_us is None:  # Ignore predecessors, which had ended when the last timeline began.
        windows = [window for window in windows if not _is_superseded(window, last, histories)]
    if len(windows) > 1:
        raise DataError(
            f'the archive "{objects.location}" has several timelines for {target}',
            sqlstate="22023",
            detail=_describe_windows(windows),
            hint="Several databases have written to this archive. Specify the timeline.",
        )
    return last.timeline, last.base


def position_of(objects: Objects, transaction: str, timeline: str | None = None) -> tuple[Timeline, int]:
    """Return the timeline and position of a transaction's commit. Raises errors.Error."""
    begun_us = 0
    with suppress(ValueError):
        begun_us = int(transaction.partition("-")[0], 16) // 1000
    for candidate, bases in reversed(_histories(objects, timeline)):
        base = next((base for base in reversed(bases) if base.end_us <= begun_us), bases[0])
        with Changes(candidate, base.start) as changes:
            for change in changes.read():
                if isinstance(change, Commit) and change.transaction == transaction:
                    return candidate, change.position
    raise DataError(
        f'the archive "{objects.location}" has no commit for transaction "{transaction}"',
        sqlstate="22023",
        hint="SHOW COMMITS lists the commits.",
    )


def just_before(timeline: Timeline, position: int) -> Target:
    """Return the recovery target that includes everything before a log position, but not the commit at it.

    It includes a time, because the groups keep committing however long ago the preceding commit was.
    """
    _, base = choose_base_backup(timeline.objects, Target(position=position - 1), timeline.name)
    with Changes(timeline, base.start) as changes:
        time_us = next((change.time_us - 1 for change in changes.read() if change.position >= position), None)
        return Target(time_us or changes.until_us, position - 1)


def restore(
    timeline: Timeline,
    base: BaseBackup,
    path: Path,
    target: Target = LATEST,
    *,
    threads: int | None = None,
    memory_limit: str | None = None,
    amend: Callable[[Catalog, Restored], Catalog] = lambda catalog, _: catalog,
    replay_of: Callable[[ArchiveReplayer], BatchReplay] = lambda replayer: replayer.replay_all,
) -> Restored:
    """Restore a base backup into a missing or empty directory, and replay the archived WAL up to a target.

    Return the position and time reached. `amend` can modify the catalog before it is saved, and `replay_of`
    chooses how commits are replayed. Raises errors.Error.
    """
    timeline = timeline.with_retries(interruption.check)
    with new_directory(path), ArchiveReplayer.open(timeline, base, path, threads, memory_limit) as replayer:
        with Changes(timeline, base.start, replayer.gateway.scratch.path) as changes:
            selected = _ChangesToTarget(changes, base, target)
            replayer.apply(selected, replay_of(replayer))
        replayer.checkpoint()
        catalog = replayer.gateway.catalog if target == LATEST else replayer.committed_catalog()
        try:
            sync_directory(path / SHARDS_NAME)
        except OSError as error:
            raise file_error(error, f'could not fsync "{path}"') from None
        restored = Restored(selected.position, selected.time_us, selected.resume, replayer.commits)
        # The catalog is written last, because it makes the directory a database.
        CatalogStore(path).create(amend(catalog_for_copy(catalog), restored))
    return restored


def catalog_for_copy(catalog: Catalog) -> Catalog:
    """Return the catalog of an independent copy, which neither archives nor follows what the original does."""
    return replace(
        catalog,
        archive=replace(catalog.archive, location="", timeline=""),
        position=0,
        standby=None,
        subscriptions=stopped_for_copy(catalog.subscriptions),
        sources=paused_for_copy(catalog.sources),
    )


@contextmanager
def new_directory(path: Path) -> Iterator[None]:
    """Let the block fill a missing or empty directory, and undo that on failure. Raises errors.Error."""
    existed = _check_empty_or_missing(path)
    try:
        path.mkdir(0o700, exist_ok=True)
        yield
    except BaseException as error:
        clear_directory(path, keeps=existed)
        if isinstance(error, OSError):
            raise file_error(error, f'cannot restore into "{path}"') from None
        raise


class _ChangesToTarget:
    """This yields the changes that take a base backup to a target. Afterwards its fields are those of `Restored`."""

    def __init__(self, changes: Changes, base: BaseBackup, target: Target) -> None:
        self.position, self.time_us, self.resume = base.start, base.end_us, base.start
        self._changes = changes
        self._base = base
        self._target = target

    def __iter__(self) -> Iterator[Change]:
        changes, base, target = self._changes, self._base, self._target

        def is_enough() -> bool:
            return changes.position >= base.end and target.is_reached(changes.position, changes.until_us)

        for change in changes.read(until=None if target == LATEST else is_enough):
            if change.position > base.end and not target.has(change.position, change.time_us):
                self._reject_future_timestamp(change)
                return
            self.position, self.resume = change.position, change.resume
            self.time_us = max(self.time_us, change.time_us)
            yield change
        if not is_enough():
            raise OperationalError(
                f"the archived WAL ends at position {changes.position}, before {target}",
                sqlstate="58P01",
                hint="Part of the WAL is missing. SHOW BACKUPS lists the recovery windows.",
            )
        if target == LATEST:
            self.position, self.resume = changes.position, changes.resume
            self.time_us = max(self.time_us, changes.until_us)

    def _reject_future_timestamp(self, change: Change) -> None:
        """Raise DataError if a change cannot be compared with a target time because it is dated in the future."""
        if self._target.time_us is not None and change.time_us > now_us() + CLOCK_LEAD_US:
            raise DataError(
                f"cannot determine whether the commit at position {change.position} precedes {self._target}: "
                f"its timestamp {format_time(change.time_us)} is in the future",
                sqlstate="22023",
                hint="A clock is or was wrong. Restore everything, or up to a transaction from SHOW COMMITS.",
            )


_Histories = Sequence[tuple[Timeline, Sequence[BaseBackup]]]


def _histories(objects: Objects, name: str | None) -> _Histories:
    """Return each archive timeline that has base backups, together with them, oldest first.

    Earlier timelines with another encryption key are skipped. Raises OperationalError (58P01) if none is found.
    """
    found = [timeline for timeline in timelines(objects) if name in (None, timeline.name)]
    histories = []
    for candidate in found:
        try:
            histories += [(candidate, bases)] if (bases := candidate.bases()) else []
        except OperationalError as error:
            if error.sqlstate != _WRONG_KEY or candidate is found[-1]:
                raise
    if not histories:
        raise OperationalError(
            f'the archive "{objects.location}" has no base backup'
            + (f' in timeline "{name}"' if name else ""),
            sqlstate="58P01",
            hint="Check the location. In the source database, check SHOW ARCHIVE for errors and run BACKUP.",
        )
    return histories


def _recovery_window(
    timeline: Timeline, bases: Sequence[BaseBackup], target: Target
) -> _RecoveryWindow | None:
    """Return the recovery window of the latest base backup before a target, or None unless it covers it."""
    base = next((base for base in reversed(bases) if target.has(base.end, base.end_us)), None)
    reach = None if base is None else timeline.reach(base)
    if base is None or reach is None or not target.is_reached(reach.last, reach.until_us):
        return None
    return _RecoveryWindow(timeline, base, reach)


def _is_superseded(window: _RecoveryWindow, last: _RecoveryWindow, histories: _Histories) -> bool:
    """Return whether a recovery window is on a timeline that the same database's latest one has superseded.

    `last` is the window on that latest timeline.
    """
    if window is last or window.base.database_id != last.base.database_id:
        return False
    began_us = next(bases[0].end_us for timeline, bases in histories if timeline is last.timeline)
    return window.reach.until_us < max(began_us, last.reach.until_us - 2 * IDLE_S * 1e6)


def _not_covered(objects: Objects, histories: _Histories, target: Target) -> DataError:
    """Return the error for a target outside the archive, with the recovery windows as its detail."""
    windows: list[_RecoveryWindow] = []
    for timeline, bases in histories:
        for base in bases:
            is_within = windows and windows[-1].timeline is timeline and base.start <= windows[-1].reach.last
            if not is_within and (reach := timeline.reach(base)) is not None:
                windows.append(_RecoveryWindow(timeline, base, reach))
    return DataError(
        f'the archive "{objects.location}" does not cover {target}',
        sqlstate="22023",
        detail=_describe_windows(windows),
        hint="Choose a time that the archive covers, or omit it to restore everything.",
    )


def _describe_windows(windows: Sequence[_RecoveryWindow]) -> str:
    """Return a line of text for each recovery window, with its timeline and time range."""
    return "\n".join(
        f"Timeline {window.timeline.name} covers {format_time(window.base.end_us)} "
        f"to {format_time(window.reach.until_us)}."
        for window in windows
    )


def _check_empty_or_missing(path: Path) -> bool:
    """Return True for an empty directory and False for a missing path. Raises OperationalError otherwise."""
    try:
        if not path.exists():
            return False
        if path.is_dir() and not any(path.iterdir()):
            return True
    except OSError as error:
        raise file_error(error, f'could not access "{path}"') from None
    raise OperationalError(
        f'"{path}" already exists and is not an empty directory',
        sqlstate="58P02",
        hint="A restore never overwrites files. Specify a new directory.",
    )


def clear_directory(path: Path, *, keeps: bool) -> None:
    """Delete a directory's contents, and the directory too unless `keeps`, since it may be a mount point."""
    with suppress(OSError):
        for entry in path.iterdir():
            if entry.is_dir():
                shutil.rmtree(entry)
            else:
                entry.unlink()
        if not keeps:
            path.rmdir()
