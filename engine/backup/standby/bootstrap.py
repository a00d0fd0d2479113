"""A standby is created as a restored directory whose catalog records its source and replay position.

The directory either becomes a standby atomically or stays empty. `point_in_time.py` restores it, and `standby.py`
starts replay when it is opened.
"""

from __future__ import annotations

from dataclasses import replace
from functools import partial
from pathlib import Path

from ... import interruption
from ...archive.changes import CatalogChange, Changes
from ...archive.objects import Objects
from ...archive.timeline import BaseBackup, Timeline
from ...catalog.model import Catalog
from ...catalog.standby import ReplayPosition, Source
from ...consensus.coordination.outline import OUTLINE_NAME, Outline
from ...disk.directory import replace_file
from ...errors import OperationalError
from ..clusters import Restoration
from ..outlines import outlines_from
from ..point_in_time import LATEST, Restored, Target, choose_base_backup, new_directory, restore
from .applier import check_can_follow, decode_catalog


class _PendingError(OperationalError):
    """The log ends in the middle of DDL, which a standby would be unable to roll back."""

    def __init__(self) -> None:
        super().__init__(
            "the source's archive ends in the middle of a schema change",
            sqlstate="55006",
            hint="Try again shortly. If the source no longer exists, restore without --follow.",
            retryable=True,
        )


def make_standby(
    location: str,
    path: Path,
    *,
    key_file: str | None = None,
    timeline: str | None = None,
    threads: int | None = None,
    memory_limit: str | None = None,
) -> Restoration:
    """Create a standby from the whole archive, in a missing or empty directory. Raises errors.Error."""
    objects = Objects.open(location, key_file).with_retries(interruption.check)
    followed, base = choose_base_backup(objects, LATEST, timeline)
    source = Source(objects.location, followed.name, str(Path(key_file).absolute()) if key_file else "")
    restore_to = partial(
        restore,
        followed,
        base,
        path,
        threads=threads,
        memory_limit=memory_limit,
        amend=partial(_as_standby, source),
    )
    with new_directory(path):
        try:
            done = restore_to(LATEST)
        except _PendingError:
            done = restore_to(Target(position=_before_pending(followed, base)))
        outline = replace(outlines_from(followed, None)[0], groups=())
        if outline != Outline():
            replace_file(path / OUTLINE_NAME, outline.encoded())
    return Restoration(path, followed.name, done.time_us, done.commits)


def _as_standby(source: Source, catalog: Catalog, restored: Restored) -> Catalog:
    """Mark a restored catalog as a standby of `source`, at the restored position.

    Raises errors.Error if it has distributed tables or pending DDL.
    """
    check_can_follow(catalog)
    if catalog.pending is not None:
        raise _PendingError
    place = ReplayPosition(restored.position, restored.resume, restored.time_us)
    return replace(catalog, standby=replace(source, place=place))


def _before_pending(timeline: Timeline, base: BaseBackup) -> int:
    """Return the position just before the last pending DDL began, but not before the end of the base backup."""
    position, was_pending = base.end, False
    with Changes(timeline, base.start) as changes:
        for change in changes.read():
            if isinstance(change, CatalogChange):
                is_pending = decode_catalog(change).pending is not None
                if is_pending and not was_pending:
                    position = max(change.position - 1, base.end)
                was_pending = is_pending
    return position
