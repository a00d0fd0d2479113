"""Recovery verifies a log when it is opened, and distinguishes a torn tail from corruption.

Every returned entry is verified and durable. Bytes not known to be durable are rewritten and fsynced, since after a
failed fsync the page cache may hold data that the disk does not.

A torn tail is removed. A bad entry counts as torn only if neither the mark nor a later entry says that it was durable.
Any other damage raises LogDamagedError and changes nothing. `log_segment.py` implements the format, and `log.py`
everything after opening.
"""

from __future__ import annotations

import os
from collections.abc import Callable
from pathlib import Path

from ..disk.directory import sync_directory
from ..errors import LogDamagedError
from ..lazy import dataclass
from .log_mark import Mark, MarkFile
from .log_segment import (
    Identity,
    Segment,
    damaged,
    inspect_tail,
    offset_of,
    open_segment,
    scan,
    write_at,
)

_COPY_BYTES = 1 << 20


@dataclass(frozen=True, slots=True)
class Recovered:
    """This holds one or more `segments` in order. `repaired_bytes` is the size of the torn tail."""

    segments: list[Segment]
    repaired_bytes: int


def recover(
    directory: Path, identity: Identity, mark_file: MarkFile, sync: Callable[[int], None]
) -> Recovered | None:
    """Verify the log in `directory`, remove a torn tail, fsync the rest, and return its segments.

    Return None if there is no log. Raises LogDamagedError or OSError.
    """
    mark = mark_file.read()
    paths, leftovers = _segment_paths(directory, mark)
    if not paths:
        if mark is not None:
            raise _incomplete(f'the log in "{directory}" has lost all its segments')
        return None
    segments, durable, problem = _scan_segments(paths, identity, mark)
    last = segments[-1]
    torn_end, durable_by_tail = inspect_tail(last)
    durable = max(durable, durable_by_tail)
    if last.last_sequence < durable:
        problem = problem or "unexpected end of file"
        raise damaged(
            last.path,
            last.end,
            f"{problem}; entries up to {durable} were durable, so this is not a torn write",
        )
    _make_durable(last, durable, sync)
    if leftovers:
        # Save the mark first, as truncation does. The one that releases these files may be only in the page cache.
        mark_file.save(Mark(segments[0].first_sequence, last.last_sequence), sync)
        for path in leftovers:
            path.unlink()
    # A killed process may have created the last segment without making its directory entry durable.
    sync_directory(directory)
    return Recovered(segments, torn_end - last.end)


def _segment_paths(directory: Path, mark: Mark | None) -> tuple[list[Path], list[Path]]:
    """Return the segments in order, and the leftovers of an interrupted creation or truncation."""
    paths = sorted(directory.glob("*.log"))
    leftovers = list(directory.glob("*.new"))
    if mark is not None:
        needed = [path for path in paths if path.stem <= f"{mark.first:020}"]
        leftovers += needed[:-1]
        paths = paths[len(needed) - 1 :] if needed else paths
        if paths and not needed:
            raise _incomplete(
                f'the log in "{directory}" begins with "{paths[0].name}"; '
                f"the segment with entry {mark.first} is missing"
            )
    return paths, leftovers


def _scan_segments(
    paths: list[Path], identity: Identity, mark: Mark | None
) -> tuple[list[Segment], int, str | None]:
    """Scan and verify all segments. Return them, the last sequence known durable, and why the last scan stopped."""
    segments: list[Segment] = []
    durable = mark.durable if mark is not None else 0
    problem: str | None = None
    for path in paths:
        segment = open_segment(path, identity)
        if segments:
            before = segments[-1]
            if problem is not None:
                raise damaged(before.path, before.end, problem)
            if segment.first_sequence != before.last_sequence + 1:
                raise _incomplete(
                    f'the log "{before.path}" ends with entry {before.last_sequence} '
                    f'and "{path.name}" begins with {segment.first_sequence}'
                )
        recorded_durable, problem = scan(segment)
        # A segment is begun only after the one before it was made durable.
        durable = max(durable, recorded_durable, segment.first_sequence - 1)
        segments.append(segment)
    return segments, durable, problem


def _make_durable(segment: Segment, durable: int, sync: Callable[[int], None]) -> None:
    """Truncate the segment after its last entry, and rewrite the entries not known to be durable."""
    descriptor = os.open(segment.path, os.O_RDWR)
    try:
        if os.fstat(descriptor).st_size > segment.end:
            os.ftruncate(descriptor, segment.end)
            os.fsync(descriptor)
        if durable < segment.last_sequence:
            offset = offset_of(segment, durable + 1)
            while offset < segment.end:
                data = os.pread(descriptor, min(_COPY_BYTES, segment.end - offset), offset)
                write_at(descriptor, [data], offset, len(data))
                offset += len(data)
        sync(descriptor)
    finally:
        os.close(descriptor)


def _incomplete(problem: str) -> LogDamagedError:
    """Return the LogDamagedError for missing segments, with a hint to restore a backup."""
    return LogDamagedError(
        problem,
        hint="Nothing was changed. Restore the whole database directory from one backup.",
    )
