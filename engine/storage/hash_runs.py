"""An immutable multimap from 64-bit hashes to rowids, as sorted runs of eight bytes a row.

A run belongs to one *segment* of 2²² consecutive rowids. Each of its words has the upper 42 bits of a hash and the
rowid's offset in the segment. Among 25 million rows, one lookup in 170,000 therefore finds a row with another hash.
Large runs are memory-mapped from unnamed scratch files, so the operating system can evict them.
"""

from __future__ import annotations

import mmap
import tempfile
from bisect import bisect_left
from collections.abc import Iterator, Mapping, Sequence
from contextlib import suppress
from dataclasses import field
from functools import cached_property
from itertools import chain
from pathlib import Path

import numpy as np
from numpy.typing import NDArray

from ..lazy import dataclass

type Words = NDArray[np.uint64]

SEGMENT_BITS = 22
NONE: Words = np.empty(0, np.uint64)
_OFFSET = np.uint64((1 << SEGMENT_BITS) - 1)
_MAPPED_ROWS = 1 << 20
"""Shorter runs stay on the heap, because every mapping holds a file descriptor."""
_MERGED_ROWS = 4096
_FEW_HASHES = 4
_BATCH_HASHES = 500
"""NumPy keeps the GIL while it computes with at most this many elements."""
_BUCKET_ROWS = 16
_GROWTH = 4
"""A run is merged into its predecessor unless that is longer than `_MERGED_ROWS` and so many times its own length."""


class Run:
    """A `Run` has one or more `words` in ascending order. Its searches take hashes whose offset bits are zero."""

    def __init__(self, words: Words) -> None:
        self.words = words

    def __len__(self) -> int:
        return len(self.words)

    @cached_property
    def _directory(self) -> tuple[NDArray[np.uint32], np.uint64, int]:
        """Return where a search begins for each prefix of a hash, the shift to a prefix, and the words to search.

        Hashes are uniform, so each prefix has few words. Repeated ones only make searches longer.
        """
        count = len(self.words)
        bits = max((count // _BUCKET_ROWS).bit_length() - 1, 1)
        shift = np.uint64(64 - bits)
        starts = self.words.searchsorted(np.arange(1 << bits, dtype=np.uint64) << shift)
        length = min(int(np.diff(starts, append=count).max()) + 1, count)
        return np.minimum(starts, count - length).astype(np.uint32), shift, length

    def _search(self, values: Words) -> NDArray[np.intp]:
        """Return for each value the position of the first word that is not less, or else that of the last word.

        NumPy's search waits for memory at most of its steps, and releases the GIL. Here each step serves all values, so
        their cache misses overlap: 125 values take a seventh of the time in a run of 2.5 million.
        """
        if len(values) > _BATCH_HASHES:
            return self.words[:-1].searchsorted(values)
        starts, shift, length = self._directory
        positions = starts[(values >> shift).view(np.int64)].astype(np.intp)
        while half := length // 2:
            positions += (self.words[half - 1 :][positions] < values) * half
            length -= half
        return positions

    def has(self, lowest: Words) -> NDArray[np.bool_]:
        """Return for each hash whether a word has the same upper 42 bits."""
        return (self.words[self._search(lowest)] ^ lowest) <= _OFFSET

    def entries(self, lowest: Words) -> Words:
        """Return the words that have the upper 42 bits of one of some hashes."""
        words, last, starts = self.words, len(self.words) - 1, self._search(lowest)
        if not len(starts := starts[(words[starts] ^ lowest) <= _OFFSET]):
            return NONE
        entries = words[starts]
        has_more = ((words[np.minimum(starts + 1, last)] ^ entries) <= _OFFSET) & (starts < last)
        if not len(starts := starts[has_more]):
            return entries
        ends = self._search(highest := entries[has_more] | _OFFSET)
        ends += words[ends] <= highest
        more = map(words.data.__getitem__, map(slice, (starts + 1).tolist(), ends.tolist(), strict=True))
        return np.frombuffer(b"".join((entries.data, *more)), np.uint64)


@dataclass(frozen=True)
class HashRuns:
    """A `HashRuns` holds the sorted runs of each segment, longest first."""

    segments: Mapping[int, tuple[Run, ...]] = field(default_factory=dict)

    def with_rows(self, hashes: Words, rowids: Words, scratch: Path | None) -> HashRuns:
        """Return a copy that also maps these hashes to these rowids, merging short runs."""
        segments, numbers = dict(self.segments), rowids >> np.uint64(SEGMENT_BITS)
        words = hashes & ~_OFFSET | rowids & _OFFSET
        while len(words):
            number, is_inside = int(numbers[0]), numbers == numbers[0]
            # A lookup searches every run, and a segment gets hardly any more rows once the next has begun.
            if number not in segments and len(complete := segments.get(number - 1, ())) > 1:
                segments[number - 1] = (_as_run(_merged([run.words for run in complete]), scratch),)
            runs, newest = list(segments.get(number, ())), np.sort(words[is_inside])
            while runs and len(runs[-1]) <= max(_GROWTH * len(newest), _MERGED_ROWS):
                newest = _merged([runs.pop().words, newest])
            segments[number] = (*runs, _as_run(newest, scratch))
            words, numbers = words[~is_inside], numbers[~is_inside]
        return HashRuns(segments)

    def entry_counts(self) -> dict[range, int]:
        """Return the number of entries in each segment, by its rowids."""
        return {
            range(number << SEGMENT_BITS, number + 1 << SEGMENT_BITS): sum(map(len, runs))
            for number, runs in self.segments.items()
        }

    def with_segment(self, rowids: range, other: HashRuns) -> HashRuns:
        """Return a copy with the segment of these rowids replaced by `other`, which has no other segment."""
        kept = {
            number: runs for number, runs in self.segments.items() if number << SEGMENT_BITS not in rowids
        }
        return HashRuns({**kept, **other.segments})

    @cached_property
    def _views(self) -> list[tuple[int, memoryview]]:
        """Return the first rowid of each run's segment and the run's words, the newest run first."""
        return [
            (number << SEGMENT_BITS, run.words.data)
            for number, runs in sorted(self.segments.items(), reverse=True)
            for run in reversed(runs)
        ]

    def rowids_of(self, value: int) -> Iterator[int]:
        """Yield the rowids that may have one hash, those of newer runs first.

        NumPy's search would release the GIL, which costs a busy server more than the lookup does.
        """
        low = value >> SEGMENT_BITS << SEGMENT_BITS
        for first, words in self._views:
            at = bisect_left(words, low)
            while at < len(words) and (offset := words[at] - low) >> SEGMENT_BITS == 0:
                yield first | offset
                at += 1

    def rowids(self, hashes: Sequence[int], limit: int) -> list[int] | None:
        """Return the ascending rowids that may have one of the hashes, or None if there are more than `limit`."""
        if len(hashes) > _FEW_HASHES:
            many = np.array(sorted(hashes), np.uint64)
            hashes = many[self.may_have(many)].tolist()
        found = set[int]()
        for rowid in chain.from_iterable(map(self.rowids_of, hashes)):
            found.add(rowid)
            if len(found) > limit:
                return None
        return sorted(found)

    def all_rowids(self, hashes: Words | list[int]) -> list[int]:
        """Return the ascending rowids that may have one of many hashes."""
        lowest, found = np.asarray(hashes, np.uint64) & ~_OFFSET, set[int]()
        for start in range(0, len(lowest), _BATCH_HASHES):
            batch = lowest[start : start + _BATCH_HASHES]
            for number, runs in self.segments.items():
                for run in runs:
                    found.update((run.entries(batch) & _OFFSET | number << SEGMENT_BITS).tolist())
        return sorted(found)

    def may_have(self, hashes: Words) -> NDArray[np.bool_]:
        """Return for each hash whether a row may have it. Sorted hashes take a fraction of the time."""
        lowest, found = hashes & ~_OFFSET, np.zeros(len(hashes), np.bool_)
        for runs in self.segments.values():
            for run in runs:
                found |= run.has(lowest)
        return found

    def count_missing(self, hashes: Words, rowids: Words) -> int:
        """Return how many of these (hash, rowid) pairs the index lacks."""
        words, numbers, missing = hashes & ~_OFFSET | rowids & _OFFSET, rowids >> np.uint64(SEGMENT_BITS), 0
        for number in np.unique(numbers).tolist():
            wanted = np.sort(words[numbers == number])
            for run in self.segments.get(number, ()):
                wanted = wanted[~contains(run.words, wanted)]
            missing += len(wanted)
        return missing


def contains(ascending: Words, values: Words) -> NDArray[np.bool_]:
    """Return for each value whether a sorted array has it."""
    if not len(ascending):
        return np.zeros(len(values), np.bool_)
    found: NDArray[np.bool_] = ascending.take(ascending.searchsorted(values), mode="clip") == values
    return found


def duplicates(ascending: Words) -> Words:
    """Return the values that a sorted array has more than once."""
    found: Words = ascending[1:][ascending[1:] == ascending[:-1]]
    return found


def _merged(runs: Sequence[Words]) -> Words:
    """Return the entries of several sorted runs as one."""
    run = np.concatenate(runs)
    run.sort(kind="stable")  # This merges a few sorted parts in linear time.
    return run


def _as_run(words: Words, scratch: Path | None) -> Run:
    """Return the run of some sorted words, which are moved to a memory-mapped scratch file if they are many."""
    if len(words) >= _MAPPED_ROWS:
        # A full disk must not stop the DELETE that would make room, so the run then stays on the heap.
        with suppress(OSError), tempfile.TemporaryFile(dir=scratch) as file:
            file.write(words.data)
            file.flush()
            return Run(np.frombuffer(mmap.mmap(file.fileno(), 0, access=mmap.ACCESS_READ), np.uint64))
    return Run(words)
