"""Point-in-time recovery restores any time that the archive covers, and rejects any other."""

from __future__ import annotations

import random
import threading
from dataclasses import dataclass
from pathlib import Path

import pytest

from duckraft.engine.archive.changes import Changes, Commit
from duckraft.engine.archive.objects import Objects
from duckraft.engine.backup.point_in_time import LATEST, Target, choose_base_backup, position_of, restore
from duckraft.engine.database import Database
from duckraft.engine.errors import Error
from duckraft.engine.wal.log_clock import now_us
from tests.engine.backup.archive_support import archiver_of, contents, open_archived, restored, rows

TABLE = "CREATE TABLE t (k INTEGER PRIMARY KEY, v VARCHAR) SHARD BY HASH (k)"
_LOAD = "SELECT range, md5(CAST(random() AS VARCHAR)) FROM range({}, {})"

STORY = [
    ["INSERT INTO t VALUES (1, 'a'), (2, 'b'), (3, 'c')", "UPDATE t SET v = uuid() WHERE k > 1"],
    [
        "BEGIN",
        f"INSERT INTO t {_LOAD.format(10, 40_000)}",
        "BACKUP",
        "DELETE FROM t WHERE k % 7 = 0",
        "COMMIT",
    ],
    ["BEGIN", f"INSERT INTO t {_LOAD.format(50_000, 90_000)}", "ROLLBACK"],
    [
        "CREATE TYPE mood AS ENUM ('sad', 'glad')",
        "CREATE MACRO twice(x) AS 2 * x",
        "CREATE SEQUENCE numbers",
        "CREATE TABLE u (k INTEGER DEFAULT nextval('numbers'), m mood, n INTEGER DEFAULT twice(2))"
        " SHARD BY HASH (k) SHARDS 3",
        "INSERT INTO u (m) SELECT 'glad' FROM range(20)",
    ],
    ["ALTER TABLE t ADD COLUMN w DOUBLE DEFAULT random()", "CREATE INDEX by_w ON t (w)", "BACKUP"],
    [
        "DROP TABLE u",
        "DROP MACRO twice",
        "DROP TYPE mood",
        "CREATE USER ann",
        "CREATE VIEW few AS FROM t LIMIT 3",
    ],
    [
        "BEGIN",
        "CREATE TABLE gone (k INTEGER)",
        "ALTER TABLE t ADD COLUMN x INTEGER",
        "DELETE FROM t",
        "ROLLBACK",
    ],
    ["BEGIN", "DELETE FROM t WHERE k > 500", "PREPARE TRANSACTION 'p'", "BACKUP", "COMMIT PREPARED 'p'"],
    ["BEGIN", "DELETE FROM t WHERE k < 100", "SAVEPOINT s", "DELETE FROM t", "ROLLBACK TO s", "COMMIT"],
    ["REOPEN", "CREATE OR REPLACE TABLE r REFERENCE AS SELECT k, now() AS at FROM t", "TRUNCATE t"],
]


@pytest.mark.slow
def test_each_point_in_a_history_is_restored_exactly(tmp_path: Path) -> None:
    database = open_archived(tmp_path, TABLE)
    session, moments = database.session(), []
    for chapter in STORY:
        for sql in chapter:
            if sql == "BACKUP":
                archiver_of(database).back_up()
            elif sql == "REOPEN":
                database.close()
                database = Database.open(tmp_path / "database", threads=1)
                session = database.session()
            else:
                session.execute(sql)
        moments.append((now_us(), contents(session)))
    database.close()
    for time_us, expected in moments:
        with restored(tmp_path, Target(time_us)) as session:
            assert contents(session) == expected


@pytest.mark.slow
def test_a_restore_under_load_has_all_acknowledged_commits_and_no_later_ones(
    tmp_path: Path,
) -> None:
    database = open_archived(
        tmp_path,
        "CREATE TABLE accounts (k INTEGER PRIMARY KEY, balance INTEGER) SHARD BY HASH (k)",
        "CREATE TABLE transfers (k INTEGER PRIMARY KEY) SHARD BY HASH (k)",
        "INSERT INTO accounts SELECT range, 0 FROM range(20)",
    )
    times: dict[int, tuple[int, int]] = {}

    def transfer(numbers: range) -> None:
        session, chance = database.session(), random.Random(numbers.start)
        for number in numbers:
            first, second = sorted(chance.sample(range(20), 2))
            began_us = now_us()
            session.execute("BEGIN")
            session.execute(f"UPDATE accounts SET balance = balance - {number} WHERE k = {first}")
            session.execute(f"UPDATE accounts SET balance = balance + {number} WHERE k = {second}")
            session.execute(f"INSERT INTO transfers VALUES ({number})")
            session.execute("COMMIT")
            times[number] = began_us, now_us()

    clients = [threading.Thread(target=transfer, args=(range(at, at + 40),)) for at in (100, 200, 300)]
    with database:
        for client in clients:
            client.start()
        ends_us = [archiver_of(database).back_up().end_us for _ in range(3)]
        for client in clients:
            client.join()
    assert len(times) == 120
    for time_us in [*ends_us, *(times[number][1] for number in (110, 220, 330))]:
        with restored(tmp_path, Target(time_us)) as session:
            assert rows(session, "SELECT sum(balance) FROM accounts") == [(0,)]
            found = {number for (number,) in rows(session, "FROM transfers")}
        assert {number for number, (_, ended_us) in times.items() if ended_us <= time_us} <= found
        assert found <= {number for number, (began_us, _) in times.items() if began_us <= time_us}


@dataclass(frozen=True)
class ThreeCommits:
    """This archive has three commits of one row each."""

    path: Path
    objects: Objects
    commits: list[Commit]
    before_us: int


@pytest.fixture(scope="module")
def three(tmp_path_factory: pytest.TempPathFactory) -> ThreeCommits:
    path, before_us = tmp_path_factory.mktemp("three"), now_us()
    with open_archived(path, TABLE) as database:
        for key in range(3):
            database.session().execute(f"INSERT INTO t VALUES ({key}, 'x')")
        timeline = archiver_of(database).timeline()
    with Changes(timeline, timeline.bases()[0].start) as changes:
        commits = [one for one in changes.read() if isinstance(one, Commit)]
    return ThreeCommits(path, timeline.objects, commits, before_us)


@pytest.mark.slow
def test_a_transaction_is_found_and_restored_with_or_without_it(three: ThreeCommits) -> None:
    _, position = position_of(three.objects, three.commits[1].transaction)
    for last, expected in ((position, [(0,), (1,)]), (position - 1, [(0,)])):
        with restored(three.path, Target(position=last)) as session:
            assert rows(session, "SELECT k FROM t ORDER BY k") == expected
    with pytest.raises(Error, match="no commit for transaction"):
        position_of(three.objects, "nonsense")


def test_a_target_outside_the_archive_is_rejected_with_the_available_range(three: ThreeCommits) -> None:
    for target in (Target(three.before_us), Target(now_us()), Target(position=now_us())):
        with pytest.raises(Error, match="does not cover") as raised:
            choose_base_backup(three.objects, target)
        assert (raised.value.sqlstate, (raised.value.detail or "").count("covers")) == ("22023", 1)


@pytest.mark.slow
def test_a_restored_database_accepts_writes_and_does_not_archive_them(three: ThreeCommits) -> None:
    before = sorted((three.path / "archive").rglob("*"))
    with restored(three.path) as session:
        session.execute("INSERT INTO t VALUES (9, 'y')")
        assert rows(session, "SELECT count(*) FROM t") == [(4,)]
    assert sorted((three.path / "archive").rglob("*")) == before


def test_a_restore_never_overwrites_existing_data(three: ThreeCommits, tmp_path: Path) -> None:
    (tmp_path / "mine").write_text("kept")
    with pytest.raises(Error, match="not an empty directory"):
        restore(*choose_base_backup(three.objects, LATEST), tmp_path)
    assert [path.name for path in tmp_path.iterdir()] == ["mine"]


@pytest.mark.parametrize("is_there", [True, False])
def test_a_restore_that_fails_leaves_nothing(three: ThreeCommits, tmp_path: Path, *, is_there: bool) -> None:
    path = tmp_path if is_there else tmp_path / "new"
    with pytest.raises(Error, match="ends at position"):
        restore(*choose_base_backup(three.objects, LATEST), path, Target(now_us()))
    assert list(tmp_path.iterdir()) == []


@pytest.mark.slow
def test_a_shared_archive_requires_naming_the_database(tmp_path: Path) -> None:
    with open_archived(tmp_path, TABLE) as first, Database.open(tmp_path / "other", threads=1) as second:
        archiver_of(second).configure(location=str(tmp_path / "archive"))
        name = archiver_of(first).timeline().name
    with pytest.raises(Error, match="several timelines"):
        choose_base_backup(Objects.open(str(tmp_path / "archive")), LATEST)
    with restored(tmp_path, timeline=name) as session:
        assert rows(session, "FROM t") == []
