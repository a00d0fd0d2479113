"""A log scan reads part of an archived WAL for inspection rather than replay.

Gaps are skipped, but corruption raises an error. A transaction that was open at the start lacks its first operations.
"""

from __future__ import annotations

from collections.abc import Iterable, Iterator
from pathlib import Path

from .. import interruption
from ..archive.changes import Change, Changes
from ..archive.coverage import Coverage
from ..archive.timeline import Segment, Timeline
from ..errors import LogDamagedError


def changes_in(timeline: Timeline, segments: Iterable[Segment], scratch: Path) -> Iterator[Change]:
    """Yield the commits and catalog changes in the archived WAL from the first given segment on, skipping gaps.

    Large transactions spill to `scratch`. Raises errors.Error.
    """
    for after, last in Coverage().with_segments(segments).spans:
        with Changes(timeline, after, scratch) as changes:
            try:
                for change in changes.read():
                    interruption.check()
                    yield change
            except LogDamagedError:
                if changes.position < last:  # Otherwise the error is only the gap after this span.
                    raise
