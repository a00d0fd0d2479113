"""Retention is tested on a synthetic archive with one backup per day and one segment every six hours."""

from __future__ import annotations

import itertools
import uuid
from collections.abc import Sequence
from pathlib import Path

import pytest

from duckraft.engine.archive.envelope import Secret
from duckraft.engine.archive.objects import Objects
from duckraft.engine.archive.retention import HOUR_US, expire
from duckraft.engine.archive.timeline import (
    BaseBackup,
    Piece,
    Segment,
    ShardFile,
    Timeline,
    new_name,
    timelines,
)
from duckraft.engine.errors import OperationalError
from tests.engine.archive.seaweed import Seaweed

DAY_S = 86400


class InMemory:
    """This store fails after a given number of deletions."""

    location = "memory"

    def __init__(self, contents: dict[str, bytes] | None = None, deletions: int = 10**9) -> None:
        self.contents, self.deletions = dict(contents or {}), deletions
        self.read, self.write = self.contents.get, self.contents.__setitem__

    def names(self, folder: str, after: str, *, readable: bool = False) -> list[str]:
        prefix = folder and f"{folder}/"
        names = {key.removeprefix(prefix).split("/")[0] for key in self.contents if key.startswith(prefix)}
        return [name for name in names if name > after]

    def delete(self, keys: Sequence[str]) -> None:
        for key in reversed(keys):
            if not self.deletions:
                raise OperationalError("cut short")
            self.deletions -= 1
            self.contents.pop(key, None)


def at(day: float) -> int:
    return int((20_000 + day) * 24 * HOUR_US)


def history(objects: Objects, days: range, database: str = "shop", is_idle: bool = False) -> Timeline:
    """Create backups that each have one piece of their own and share one with the first backup."""

    def position(day: float) -> int:
        return 5 if is_idle else int(100 + day * 8)

    timeline, first = Timeline(objects, new_name(at(days[0]))), None
    for day in days:
        id_ = new_name(at(day))
        own, shared = (Piece(f"{timeline.name}/blocks/{id_}/{number}", "", 1) for number in (0, 1))
        first = first or shared
        for piece in (own, first):
            objects.put(piece.key, b"x")
        for quarter in (day + number / 4 for number in range(4)):
            objects.put(timeline.key(Segment(position(quarter - 0.25), position(quarter), at(quarter))), b"")
        files = (ShardFile(0, "0.duckdb", 0, (own, first)),)
        start, end = position(day - 0.125), position(day)
        timeline.add_base(BaseBackup(id_, database, "0", start, end, at(day), b"", 0, files, 1))
    return timeline


def days_of(timeline: Timeline) -> list[float]:
    """Return the days of the base backups, and assert that each has its pieces and all later log records."""
    for base in timeline.bases():
        assert [timeline.objects.get(piece.key) for piece in base.files[0].pieces] == [b"x", b"x"]
        assert timeline.reach(base) == timeline.segments()[-1]
    return [(base.end_us - at(0)) / (24 * HOUR_US) for base in timeline.bases()]


@pytest.fixture
def store() -> InMemory:
    return InMemory()


@pytest.fixture
def objects(store: InMemory) -> Objects:
    return Objects(store)


@pytest.mark.parametrize(
    ("now", "retention_days", "kept"),
    [
        (5, 2.5, [2, 3, 4]),
        (5, 2, [3, 4]),
        (5, 10, [0, 1, 2, 3, 4]),
        (5, 10**9, [0, 1, 2, 3, 4]),
        (99, 0, [4]),
    ],
)
def test_the_last_backup_before_the_retention_window_and_all_later_ones_are_kept(
    store: InMemory, objects: Objects, now: int, retention_days: float, kept: list[int]
) -> None:
    timeline = history(objects, range(5))
    expire(timeline, retention_days * DAY_S, at(now))
    assert days_of(timeline) == kept
    assert sum("/blocks/" in key for key in store.contents) == len(kept) + 1
    assert min(segment.until_us for segment in timeline.segments()) == at(max(kept[0] - 0.25, 0))


def test_empty_segments_of_an_idle_database_are_deleted(objects: Objects) -> None:
    timeline = history(objects, range(5), is_idle=True)
    expire(timeline, DAY_S, at(5))
    assert (days_of(timeline), len(timeline.segments())) == ([4], 5)


@pytest.mark.parametrize("lost", ["piece", "log", "manifest"])
def test_an_incomplete_backup_does_not_replace_the_previous_one(
    store: InMemory, objects: Objects, lost: str
) -> None:
    timeline = history(objects, range(3))
    _, before, last = timeline.bases()
    if lost == "manifest":
        store.contents[f"{timeline.name}/bases/{last.id}"] = b"damaged"
    else:
        needed = timeline.key(timeline.segments(last.start)[0])
        objects.delete([last.files[0].pieces[0].key if lost == "piece" else needed])
    needed = {key for key in store.contents if last.id in key or before.id in key}
    expire(timeline, 0, at(9))
    assert timeline.base_ids() == [before.id, last.id]
    assert needed <= store.contents.keys()


def test_pieces_of_a_failed_backup_expire_an_hour_after_the_next_starts(
    store: InMemory, objects: Objects
) -> None:
    timeline = history(objects, range(1))
    failed, running = (f"{timeline.name}/blocks/{new_name(at(day))}/0" for day in (1, 2))
    objects.put(failed, b"")
    objects.put(running, b"")
    expire(timeline, 7 * DAY_S, at(2.01))
    assert {failed, running} <= store.contents.keys()
    expire(timeline, 7 * DAY_S, at(5))
    assert {failed, running} & store.contents.keys() == {running}
    assert days_of(timeline) == [0]


def test_only_old_earlier_timelines_of_the_same_database_expire(store: InMemory, objects: Objects) -> None:
    old, recent = history(objects, range(2)), history(objects, range(2, 4))
    others = [history(objects, range(1), database="other"), history(objects, range(6, 7))]
    others.append(history(Objects(store, Secret("key", b"12345678", bytes(32))), range(1)))
    current = history(objects, range(4, 5))
    objects.put(f"{old.name}/more/of/it", b"")

    def left(retention_s: float, now: float, by: Timeline = current) -> set[str]:
        expire(by, retention_s, at(now))
        return {each.name for each in timelines(objects)} - {each.name for each in (*others, current)}

    assert left(0, 99, by=Timeline(objects, new_name(at(5)))) == {
        old.name,
        recent.name,
    }  # It has no backup yet.
    assert left(0, 4.7) == left(2 * DAY_S, 5.7) == {recent.name}
    assert left(2 * DAY_S, 99) == set()
    assert len(timelines(objects)) == len(others) + 1


def test_interrupted_expiry_leaves_listed_backups_restorable_and_the_next_run_finishes_it(
    store: InMemory, objects: Objects
) -> None:
    history(objects, range(2))
    name = history(objects, range(2, 6)).name
    before = dict(store.contents)
    expire(Timeline(objects, name), DAY_S, at(5.9))
    for deletions in itertools.count():
        failing = InMemory(before, deletions)
        timeline = Timeline(Objects(failing), name)
        try:
            expire(timeline, DAY_S, at(5.9))
            break
        except OperationalError:
            assert [days_of(each) for each in timelines(timeline.objects)][-1][-2:] == [4, 5]
        failing.deletions = 10**9
        expire(timeline, DAY_S, at(5.9))
        assert failing.contents == store.contents
    assert deletions > 20


def test_in_a_directory_nothing_is_left_of_a_timeline(tmp_path: Path) -> None:
    objects = Objects.open(str(tmp_path))
    objects.create()
    old, current = history(objects, range(1)), history(objects, range(1, 3))
    (tmp_path / old.name / "log" / "left empty").mkdir()
    expire(current, DAY_S, at(9))
    assert (objects.names(""), days_of(current)) == ([current.name], [2])


@pytest.mark.slow
@pytest.mark.timed
def test_in_s3_nothing_is_left_of_a_timeline(s3: Seaweed) -> None:
    prefix = uuid.uuid4().hex
    objects = Objects.open(s3.location(prefix))
    old, current = history(objects, range(1)), history(objects, range(1, 3))
    expire(current, DAY_S, at(9))
    assert days_of(current) == [2]
    assert "Contents" not in s3.client.list_objects_v2(Bucket="backups", Prefix=f"{prefix}/{old.name}/")
