"""The directory of a new standby: a restored one whose catalog tells what it follows, and from where on.

Promises: it is a standby from the moment at which it is a database, or the directory stays empty.
Leaves to others: restoring (`backup/restoring.py`), following, which begins when it is opened (`standby.py`).
"""

from __future__ import annotations

from dataclasses import replace
from functools import partial
from pathlib import Path

from ... import interruption
from ...catalog.model import Catalog
from ...catalog.standby import Place, Source
from ...consensus.coordination.outline import OUTLINE_NAME, Outline
from ...errors import OperationalError
from ...storage.archive.changes import CatalogChange, Changes
from ...storage.archive.objects import Objects
from ...storage.archive.timeline import BaseBackup, Timeline
from ...storage.directory import replace_file
from ..clusters import Restoration
from ..outlines import outlines_from
from ..restoring import LATEST, Restored, Target, choose, new_directory, restore
from .applying import catalog_in, check_can_follow


class _PendingError(OperationalError):
    """The log ends in a change of definitions, from which a standby would have no way back."""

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
    """Make one of all that an archive has, in a directory that is missing or empty. Raises errors.Error."""
    objects = Objects.open(location, key_file).patient(interruption.check)
    followed, base = choose(objects, LATEST, timeline)
    source = Source(objects.location, followed.name, str(Path(key_file).absolute()) if key_file else "")
    restore_to = partial(
        restore,
        followed,
        base,
        path,
        threads=threads,
        memory_limit=memory_limit,
        amend=partial(_following, source),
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


def _following(source: Source, catalog: Catalog, restored: Restored) -> Catalog:
    check_can_follow(catalog)
    if catalog.pending is not None:
        raise _PendingError
    place = Place(restored.position, restored.resume, restored.time_us)
    return replace(catalog, standby=replace(source, place=place))


def _before_pending(timeline: Timeline, base: BaseBackup) -> int:
    """The position before the last change of definitions that was noted behind a base backup began."""
    position, was_pending = base.end, False
    with Changes(timeline, base.start) as changes:
        for change in changes.read():
            if isinstance(change, CatalogChange):
                is_pending = catalog_in(change).pending is not None
                if is_pending and not was_pending:
                    position = max(change.position - 1, base.end)
                was_pending = is_pending
    return position
