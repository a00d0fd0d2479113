"""The log of a timeline is read as whole transactions, each once."""

from __future__ import annotations

from pathlib import Path

import pytest

from duckraft.engine.archive import changes as module
from duckraft.engine.archive.changes import Changes
from duckraft.engine.archive.objects import Objects
from duckraft.engine.archive.records import Encoder, Kind
from duckraft.engine.archive.timeline import Segment, Timeline
from duckraft.engine.errors import LogDamagedError

HOUR_US = 3_600_000_000


@pytest.fixture
def timeline(tmp_path: Path) -> Timeline:
    objects = Objects.open(str(tmp_path / "archive"))
    objects.create()
    return Timeline(objects, "1")


def put(timeline: Timeline, after: int, said: str, until_us: int | None = None) -> None:
    """Store a segment with one record per word: `Oa` has operations of transaction `a`, `Ca` commits it, etc."""
    kinds, encoder, position = (
        {"O": Kind.OPERATIONS, "C": Kind.COMMIT, "A": Kind.ABORT, "R": Kind.RESTART},
        Encoder(),
        after,
    )
    for position, word in enumerate(said.split(), after + 1):
        encoder.add((position, position, kinds[word[0]], word[1:], [(0, b"%d" % position)]))
    segment = Segment(after, position, position if until_us is None else until_us)
    timeline.objects.put(timeline.key(segment), encoder.take())


def read(changes: Changes) -> list[tuple[str, list[int], int]]:
    return [(one.transaction, [int(data) for _, data in one.parts], one.resume) for one in changes.read()]


@pytest.mark.parametrize("memory_bytes", [0, 1, 100])
def test_transactions_are_returned_whole_at_their_commit_position(
    timeline: Timeline, memory_bytes: int, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(module, "_MEMORY_BYTES", memory_bytes)
    put(timeline, 0, "Ca Ob Oc Cd")
    put(timeline, 4, "Ac Ob Cb Oe R Cf")
    assert read(Changes(timeline, 0)) == [("a", [1], 1), ("d", [4], 1), ("b", [2, 6, 7], 7), ("f", [10], 10)]


def test_overlapping_segments_yield_each_commit_once_and_later_reads_find_new_ones(
    timeline: Timeline,
) -> None:
    put(timeline, 0, "Ca Cb")
    changes = Changes(timeline, 0)
    assert next(changes.read()).transaction == "a"
    put(timeline, 1, "Cb Cc")
    assert [name for name, _, _ in read(changes) + read(changes)] == ["b", "c"]
    put(timeline, 3, "", until_us=5 * HOUR_US)
    assert (read(changes), changes.position, changes.until_us) == ([], 3, 5 * HOUR_US)


def test_a_gap_is_an_error_until_it_is_filled_even_by_an_older_name(timeline: Timeline) -> None:
    put(timeline, 0, "Ca", until_us=50)
    changes = Changes(timeline, 0)
    assert len(read(changes)) == 1
    put(timeline, 2, "Cc", until_us=60)
    with pytest.raises(LogDamagedError, match="gap after position 1"):
        read(changes)
    put(timeline, 1, "Cb", until_us=40)
    assert [name for name, _, _ in read(changes)] == ["b", "c"]


@pytest.mark.parametrize("after", range(9))
def test_a_position_is_found_among_many_hours(timeline: Timeline, after: int) -> None:
    for position in range(8):
        put(timeline, position, f"C{position + 1}", until_us=position * HOUR_US)
    assert [int(name) for name, _, _ in read(Changes(timeline, after))] == list(range(after + 1, 9))
