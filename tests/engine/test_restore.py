"""Embedded databases simulate a cluster with groups, so that it can be restored to any point in time."""

from __future__ import annotations

from collections.abc import Iterator
from contextlib import ExitStack
from pathlib import Path

import pytest

from duckraft.engine.archive.changes import Changes, Commit
from duckraft.engine.archive.timeline import to_datetime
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
from duckraft.engine.transactions.distributed.names import name_for
from duckraft.engine.wal.log_clock import now_us

GROUPS = (GroupOutline("East", "e", 3), GroupOutline("west", "w", 3), GroupOutline("unused", "u", 1))


class FakeCluster:
    """This fake has the metadata group, named "", and the groups East and west. Each has a table `t`."""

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
        """Run the statements, and return a time after them."""
        with self.parts[id_].session() as session:
            for sql in statements:
                session.execute(sql).close()
        return now_us()

    def flush(self) -> None:
        for id_ in self.parts:
            self.archiver(id_).flush()


@pytest.fixture
def fake_cluster(tmp_path: Path) -> Iterator[FakeCluster]:
    with ExitStack() as opened:
        yield FakeCluster(tmp_path, opened)


def rows_in(path: Path) -> list[tuple[int, int]]:
    """Return each group's number of rows and of prepared transactions."""
    found = []
    for part in ("home", "groups/e", "groups/w"):
        with Database.open(path / part, threads=1) as database, database.session() as session:
            count = len(session.execute("FROM t").fetchall())
            found.append((count, len(database.gateway.transactions.prepared.names)))
    return found


@pytest.mark.slow
def test_an_in_doubt_distributed_transaction_follows_its_deciding_group(
    fake_cluster: FakeCluster, tmp_path: Path
) -> None:
    name = "duckraft.1.East"
    fake_cluster.run("", "BEGIN", "INSERT INTO t VALUES (2)", "PREPARE TRANSACTION 'of a user'")
    for id_ in ("", "w"):
        prepared_us = fake_cluster.run(
            id_, "BEGIN", "INSERT INTO t VALUES (1)", f"PREPARE TRANSACTION '{name}'"
        )
    decision = f"INSERT INTO group_decisions (id, is_committed) VALUES ('{name}', true)"
    decided_us = fake_cluster.run("e", "BEGIN", "INSERT INTO t VALUES (1)", decision, "COMMIT")
    fake_cluster.flush()
    for time_us, rows in ((prepared_us, 0), (decided_us, 1)):
        done = restore(fake_cluster.archive, tmp_path / str(time_us), to=to_datetime(time_us), threads=1)
        assert (done.groups, rows_in(done.path)) == (("East", "west"), [(rows, 1), (rows, 0), (rows, 0)])


@pytest.mark.slow
def test_a_user_prepared_distributed_transaction_stays_prepared(
    fake_cluster: FakeCluster, tmp_path: Path
) -> None:
    name = name_for("1", "East", ["", "west"], "mine")
    for id_ in ("", "w", "e"):
        time_us = fake_cluster.run(id_, "BEGIN", "INSERT INTO t VALUES (1)", f"PREPARE TRANSACTION '{name}'")
    fake_cluster.flush()
    assert (
        rows_in(restore(fake_cluster.archive, tmp_path / "new", to=to_datetime(time_us), threads=1).path)
        == [(0, 1)] * 3
    )


@pytest.mark.slow
def test_the_latest_restore_point_is_the_last_that_all_groups_reached(
    fake_cluster: FakeCluster, tmp_path: Path
) -> None:
    fake_cluster.run("e", "INSERT INTO t VALUES (1)")
    fake_cluster.flush()
    fake_cluster.parts.pop("w").close()
    fake_cluster.run("e", "INSERT INTO t VALUES (2)")
    add_outline(fake_cluster.timeline, now_us(), Outline({"cluster_name": "second"}, GROUPS))
    fake_cluster.flush()
    done = restore(fake_cluster.archive, tmp_path / "copy", threads=1)
    assert (done.held_back_by, rows_in(done.path)) == ("west", [(0, 0), (1, 0), (0, 0)])
    assert Outline.in_directory(done.path) == Outline({"cluster_name": "first"}, GROUPS)
    ends = {one.group: one.until_us for one in list_backups(fake_cluster.archive)}
    assert done.time_us == ends["west"] < min(ends[""], ends["East"])


@pytest.mark.slow
def test_groups_restore_to_a_transaction_despite_an_idle_metadata_group(
    fake_cluster: FakeCluster, tmp_path: Path
) -> None:
    fake_cluster.run("e", "INSERT INTO t VALUES (1)")
    fake_cluster.run("", "BEGIN", "INSERT INTO t VALUES (1)", "COMMIT")
    fake_cluster.run("w", "INSERT INTO t VALUES (1)")
    fake_cluster.flush()
    with Changes(fake_cluster.timeline, fake_cluster.timeline.bases()[0].start) as changes:
        *_, mistake = (one.transaction for one in changes.read() if isinstance(one, Commit))
    done = restore(fake_cluster.archive, tmp_path / "copy", before=mistake, threads=1)
    assert rows_in(done.path) == [(0, 0), (1, 0), (0, 0)]


def test_a_dropped_group_expires_with_the_last_base_backup_that_may_need_it(
    fake_cluster: FakeCluster,
) -> None:
    fake_cluster.parts.pop("w").close()
    timeline, later = fake_cluster.timeline, Outline({}, GROUPS[:1])
    add_outline(timeline, now_us(), later)
    fake_cluster.archiver("").back_up()
    expire_outlines(timeline)
    assert {one.group for one in list_backups(fake_cluster.archive)} == {"", "East", "west"}
    timeline.objects.delete([f"{timeline.name}/bases/{timeline.base_ids()[0]}"])
    expire_outlines(timeline)
    assert {one.group for one in list_backups(fake_cluster.archive)} == {"", "East"}
    assert (timeline.objects.names(f"{timeline.name}/groups/w"), outlines_from(timeline, 0)) == ([], [later])


def test_a_group_archives_below_the_timeline_with_the_options_of_the_store() -> None:
    assert (
        group_location("s3://b/p/?endpoint=http://h/", "t", "e") == "s3://b/p/t/groups/e?endpoint=http://h/"
    )
    assert group_location("/why?", "t", "e") == "/why?/t/groups/e"
