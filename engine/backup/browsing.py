"""Reading a part of an archive's log to look at it, not to replay it.

Promises: gaps are passed over, damage is not. A transaction that was open at the beginning lacks its first operations.
"""

from __future__ import annotations

from collections.abc import Iterable, Iterator
from pathlib import Path

from .. import interruption
from ..errors import LogDamagedError
from ..storage.archive.changes import Change, Changes
from ..storage.archive.coverage import Coverage
from ..storage.archive.timeline import Segment, Timeline


def changes_in(timeline: Timeline, segments: Iterable[Segment], scratch: Path) -> Iterator[Change]:
    """Those from the first of some segments on. scratch: for large transactions. Raises errors.Error."""
    for after, last in Coverage().with_segments(segments).spans:
        with Changes(timeline, after, scratch) as changes:
            try:
                for change in changes.read():
                    interruption.check()
                    yield change
            except LogDamagedError:
                if changes.position < last:  # Else it is the gap behind them.
                    raise
