"""A cluster with groups, whose parts are played by embedded databases, so that a moment can be any."""

from __future__ import annotations

from collections.abc import Iterator
from contextlib import ExitStack
from pathlib import Path

import pytest

from duckraft.engine.backup.archiver import Archiver
from duckraft.engine.backup.outlines import (
    add_outline,
    expire_outlines,
    group_location,
    outlines_from,
)
from duckraft.engine.backup.service import archiver_of
from duckraft.engine.cluster.distributed.connections.step_requests import DECISIONS
from duckraft.engine.consensus.coordination.outline import GroupOutline, Outline
from duckraft.engine.database import Database
from duckraft.engine.restore import list_backups, restore
from duckraft.engine.storage.archive.changes import Changes, Commit
from duckraft.engine.storage.archive.timeline import to_datetime
from duckraft.engine.storage.log_clock import now_us
from duckraft.engine.transactions.distributed.names import name_for

GROUPS = (GroupOutline("East", "e", 3), GroupOutline("west", "w", 3), GroupOutline("unused", "u", 1))


class Played:
    """The home database, as "", and the groups East and west. Each has a table `t`."""

    def __init__(self, folder: Path, opened: ExitStack) -> None:
        self.archive = str(folder / "archive")
        self.parts: dict[str, Database] = {}
        self._add(opened, folder / "home", "", self.archive)
        self.timeline = self.archiver("").timeline()
        for group in GROUPS[:2]:
            self._add(
                opened,
                folder / group.id,
                group.id,
                group_location(self.archive, self.timeline.name, group.id),
            )
        add_outline(self.timeline, now_us(), Outline({"cluster_name": "first"}, GROUPS))

    def _add(self, opened: ExitStack, path: Path, id_: str, location: str) -> None:
        self.parts[id_] = opened.enter_context(Database.open(path, shards=1, threads=1))
        self.run(id_, "CREATE TABLE t (n INTEGER)", DECISIONS)
        self.archiver(id_).configure(location=location)

    def archiver(self, id_: str) -> Archiver:
        return archiver_of(self.parts[id_].gateway)

    def run(self, id_: str, *statements: str) -> int:
        """Gives a time behind them."""
        with self.parts[id_].session() as session:
            for sql in statements:
                session.execute(sql).close()
        return now_us()

    def flush(self) -> None:
        for id_ in self.parts:
            self.archiver(id_).flush()


@pytest.fixture
def played(tmp_path: Path) -> Iterator[Played]:
    with ExitStack() as opened:
        yield Played(tmp_path, opened)


def rows_in(path: Path) -> list[tuple[int, int]]:
    """Of each part, how many rows it has, and how many transactions are prepared."""
    found = []
    for part in ("home", "groups/e", "groups/w"):
        with Database.open(path / part, threads=1) as database, database.session() as session:
            count = len(session.execute("FROM t").fetchall())
            found.append((count, len(database.gateway.transactions.prepared.names)))
    return found


@pytest.mark.slow
def test_what_is_prepared_over_groups_ends_as_its_decider_says(played: Played, tmp_path: Path) -> None:
    name = "duckraft.1.East"
    played.run("", "BEGIN", "INSERT INTO t VALUES (2)", "PREPARE TRANSACTION 'of a user'")
    for id_ in ("", "w"):
        prepared_us = played.run(id_, "BEGIN", "INSERT INTO t VALUES (1)", f"PREPARE TRANSACTION '{name}'")
    decision = f"INSERT INTO group_decisions (id, is_committed) VALUES ('{name}', true)"
    decided_us = played.run("e", "BEGIN", "INSERT INTO t VALUES (1)", decision, "COMMIT")
    played.flush()
    for time_us, rows in ((prepared_us, 0), (decided_us, 1)):
        done = restore(played.archive, tmp_path / str(time_us), to=to_datetime(time_us), threads=1)
        assert (done.groups, rows_in(done.path)) == (("East", "west"), [(rows, 1), (rows, 0), (rows, 0)])


@pytest.mark.slow
def test_what_a_user_has_prepared_over_groups_stays_prepared(played: Played, tmp_path: Path) -> None:
    name = name_for("1", "East", ["", "west"], "mine")
    for id_ in ("", "w", "e"):
        time_us = played.run(id_, "BEGIN", "INSERT INTO t VALUES (1)", f"PREPARE TRANSACTION '{name}'")
    played.flush()
    assert (
        rows_in(restore(played.archive, tmp_path / "new", to=to_datetime(time_us), threads=1).path)
        == [(0, 1)] * 3
    )


def test_the_latest_moment_is_the_last_that_all_have_reached(played: Played, tmp_path: Path) -> None:
    played.run("e", "INSERT INTO t VALUES (1)")
    played.flush()
    played.parts.pop("w").close()
    played.run("e", "INSERT INTO t VALUES (2)")
    add_outline(played.timeline, now_us(), Outline({"cluster_name": "second"}, GROUPS))
    played.flush()
    done = restore(played.archive, tmp_path / "copy", threads=1)
    assert (done.held_back_by, rows_in(done.path)) == ("west", [(0, 0), (1, 0), (0, 0)])
    assert Outline.in_directory(done.path) == Outline({"cluster_name": "first"}, GROUPS)
    ends = {one.group: one.until_us for one in list_backups(played.archive)}
    assert done.time_us == ends["west"] < min(ends[""], ends["East"])


@pytest.mark.slow
def test_groups_go_up_to_a_transaction_however_long_the_home_was_idle(played: Played, tmp_path: Path) -> None:
    played.run("e", "INSERT INTO t VALUES (1)")
    played.run("", "BEGIN", "INSERT INTO t VALUES (1)", "COMMIT")
    played.run("w", "INSERT INTO t VALUES (1)")
    played.flush()
    with Changes(played.timeline, played.timeline.bases()[0].start) as changes:
        *_, mistake = (one.transaction for one in changes.read() if isinstance(one, Commit))
    done = restore(played.archive, tmp_path / "copy", before=mistake, threads=1)
    assert rows_in(done.path) == [(0, 0), (1, 0), (0, 0)]


def test_a_dropped_group_goes_with_the_last_base_backup_that_may_need_it(played: Played) -> None:
    played.parts.pop("w").close()
    timeline, later = played.timeline, Outline({}, GROUPS[:1])
    add_outline(timeline, now_us(), later)
    played.archiver("").back_up()
    expire_outlines(timeline)
    assert {one.group for one in list_backups(played.archive)} == {"", "East", "west"}
    timeline.objects.delete([f"{timeline.name}/bases/{timeline.base_ids()[0]}"])
    expire_outlines(timeline)
    assert {one.group for one in list_backups(played.archive)} == {"", "East"}
    assert (timeline.objects.names(f"{timeline.name}/groups/w"), outlines_from(timeline, 0)) == ([], [later])


def test_a_group_archives_below_the_timeline_with_the_options_of_the_store() -> None:
    assert (
        group_location("s3://b/p/?endpoint=http://h/", "t", "e") == "s3://b/p/t/groups/e?endpoint=http://h/"
    )
    assert group_location("/why?", "t", "e") == "/why?/t/groups/e"
