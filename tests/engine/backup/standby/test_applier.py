"""A standby is consistent with its source whenever it is read, closed or killed."""

from __future__ import annotations

import os
import signal
import sys
import threading
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from contextlib import closing
from dataclasses import replace

import pytest

from duckraft.engine import crashpoints
from duckraft.engine.archive.changes import CatalogChange, Change, Changes, Commit, TransactionBuffer
from duckraft.engine.backup.standby import standby
from duckraft.engine.backup.standby.applier import BATCH_BYTES, Applier
from duckraft.engine.catalog.objects import DistributedTable
from duckraft.engine.catalog.store import encode
from duckraft.engine.errors import NotSupportedError, SerializationError
from duckraft.engine.storage import operations
from tests.engine.backup.standby import workload
from tests.engine.backup.standby.pair import DEFINED, SAVED, Pair, contents, run
from tests.support import zygote

pytestmark = pytest.mark.slow

CRASHES = (
    f"{SAVED}:2",
    "decision-appended:2",
    DEFINED,
    "decision-synced:2",
    f"{SAVED}:5",
    "checkpoint-written",
)

_FOLLOW = "import sys, duckraft.engine.database as d; d.Database.open(sys.argv[1]).gateway.standby.promote()"


def test_every_read_is_consistent_and_the_standby_converges(pair: Pair) -> None:
    pair.follow(*workload.TABLES)
    is_over, sums = threading.Event(), []

    def read() -> None:
        with pair.standby.session() as session:
            while not is_over.wait(0.002):
                sums.extend(session.execute(workload.SUM).fetchall())

    pair.change()
    with ThreadPoolExecutor(1) as pool:
        reading = pool.submit(read)
        try:
            for step in workload.statements(seed=2):
                run(pair.source, *step)
                pair.archiver.flush()
            pair.source.close_tasks()
            pair.change()
        finally:
            is_over.set()
        reading.result()
    assert set(sums) == {(workload.TOTAL,)}
    assert contents(pair.standby) == contents(pair.source)


def test_a_repeatedly_killed_standby_applies_each_change_exactly_once(
    pair: Pair,
) -> None:
    pair.follow(*workload.TABLES)
    for step in workload.statements(seed=1):
        run(pair.source, *step)
    run(pair.source, "CREATE MACRO late() AS 1", "DROP MACRO late")
    pair.source.close_tasks()
    pair.archiver.flush()
    for armed in CRASHES:
        child = zygote.run(
            [sys.executable, "-c", _FOLLOW, str(pair.path)],
            env={**os.environ, crashpoints.VARIABLE: armed},
            capture_output=True,
            timeout=120,
            check=False,
        )
        assert child.returncode == -signal.SIGKILL, (armed, child.stderr)
    pair.change()
    assert contents(pair.standby) == contents(pair.source)


class ManualStandby:
    """This standby's thread reads nothing, so that the test can apply the pending changes itself."""

    def __init__(self, pair: Pair) -> None:
        self.pair = pair

    def changes(self) -> list[Change]:
        self.pair.archiver.flush()
        with (
            closing(self.applier()) as applier,
            Changes(self.pair.archiver.timeline(), applier.place.resume) as log,
        ):
            return list(log.read())

    def applier(self) -> Applier:
        gateway = self.pair.standby.gateway
        assert gateway.catalog.standby is not None
        return Applier(gateway, gateway.catalog.standby, threading.RLock(), lambda: None)

    def apply(self, changes: list[Change]) -> None:
        with closing(self.applier()) as applier:
            applier.apply(changes)


@pytest.fixture
def by_hand(pair: Pair, monkeypatch: pytest.MonkeyPatch) -> ManualStandby:
    monkeypatch.setattr(standby.Standby, "_follow", lambda *_: None)
    pair.follow(
        "CREATE TABLE t SHARD BY HASH (id) AS SELECT range AS id, 0 AS n FROM range(9)",
    )
    return ManualStandby(pair)


def test_a_standby_can_be_closed_after_any_change(pair: Pair, by_hand: ManualStandby) -> None:
    run(pair.source, "ALTER TABLE t ADD COLUMN r DOUBLE DEFAULT random()", "UPDATE t SET n = n + 1")
    run(pair.source, "BEGIN", "ALTER TABLE t RENAME n TO m", "UPDATE t SET m = m + 1", "COMMIT")
    for last in by_hand.changes():
        by_hand.apply([one for one in by_hand.changes() if one.position <= last.position])
        pair.standby.close()
    assert contents(pair.standby) == contents(pair.source)


def test_ddl_becomes_visible_only_at_its_commit(pair: Pair, by_hand: ManualStandby) -> None:
    run(pair.source, "ALTER TABLE t RENAME n TO m")
    noted, commit, _concluded = by_hand.changes()
    by_hand.apply([noted])
    assert run(pair.standby, "SELECT sum(n) FROM t") == [(0,)]
    by_hand.apply([noted, commit])
    assert run(pair.standby, "SELECT sum(m) FROM t") == [(0,)]


@pytest.mark.parametrize("is_promoted", [False, True])
@pytest.mark.parametrize(("point", "column"), [(SAVED, "n"), (DEFINED, "m")])
def test_half_applied_ddl_is_resolved_to_match_the_shards(
    pair: Pair,
    by_hand: ManualStandby,
    monkeypatch: pytest.MonkeyPatch,
    point: str,
    column: str,
    is_promoted: bool,
) -> None:
    run(pair.source, "ALTER TABLE t RENAME n TO m")

    def stop(name: str) -> None:
        if name == point:
            raise SerializationError("stopped")

    with monkeypatch.context() as patched:
        patched.setattr(crashpoints, "reach", stop)
        with pytest.raises(SerializationError, match="stopped"):
            by_hand.apply(by_hand.changes())
    if is_promoted:
        run(pair.standby, "PROMOTE NOWAIT")
    pair.standby.close()
    assert pair.standby.catalog.tables["main", "t"].columns[1].name == column
    assert run(pair.standby, f"SELECT count({column}) FROM t") == [(9,)]
    if not is_promoted:
        by_hand.apply(by_hand.changes())
        assert contents(pair.standby) == contents(pair.source)


def test_a_replaced_table_exists_after_every_change(pair: Pair, by_hand: ManualStandby) -> None:
    run(pair.source, "CREATE OR REPLACE TABLE t AS SELECT range AS id FROM range(99)")
    changes, counts = by_hand.changes(), []
    for end in range(len(changes)):
        by_hand.apply(changes[: end + 1])
        counts += run(pair.standby, "SELECT count(*) FROM t")
    assert counts == [(9,)] * (len(changes) - 2) + [(99,)] * 2
    assert contents(pair.standby) == contents(pair.source)


def test_it_opens_between_the_commit_of_a_replacement_and_its_catalog(
    pair: Pair, by_hand: ManualStandby, monkeypatch: pytest.MonkeyPatch
) -> None:
    run(pair.source, "CREATE OR REPLACE TABLE t AS SELECT range AS id FROM range(99)")
    monkeypatch.setattr(Applier, "_conclude_replacement", lambda _: None)
    by_hand.apply(by_hand.changes()[:-1])
    pair.standby.close()
    assert run(pair.standby, "PROMOTE NOWAIT", "SELECT count(*) FROM t") == [(99,)]


def _shard_by_shard(commit: Commit) -> Iterator[Commit]:
    for offset, (number, data) in enumerate(commit.parts):
        parts = TransactionBuffer(0, None)
        parts.add([(number, data)])
        yield replace(commit, position=commit.position + offset, parts=parts)


@pytest.mark.not_slow
def test_a_change_made_shard_by_shard_appears_atomically(pair: Pair, by_hand: ManualStandby) -> None:
    run(pair.source, "ALTER TABLE t RENAME n TO m")
    noted, commit, _concluded = by_hand.changes()
    assert isinstance(commit, Commit)
    first, second = _shard_by_shard(commit)
    by_hand.apply([noted, first])
    assert run(pair.standby, "SELECT count(n) FROM t") == [(9,)]
    by_hand.apply([noted, first, second])
    assert run(pair.standby, "SELECT count(m) FROM t") == [(9,)]


def test_small_commits_are_batched(pair: Pair, by_hand: ManualStandby) -> None:
    run(pair.source, *(f"UPDATE t SET n = n + 1 WHERE id = {number % 9}" for number in range(30)))
    changes, gate = by_hand.changes(), pair.standby.gateway.transactions.gate
    by_hand.apply(changes[:1])
    before = gate.commits
    by_hand.apply(changes)
    assert gate.commits == before + 1
    assert run(pair.standby, "SELECT sum(n) FROM t") == [(30,)]


def test_a_load_is_streamed_into_the_wal(
    pair: Pair, by_hand: ManualStandby, monkeypatch: pytest.MonkeyPatch
) -> None:
    part = "INSERT INTO t SELECT 1, (random() * 1e9)::INTEGER FROM range(150000)"
    run(pair.source, "BEGIN", part, part, part, part, "COMMIT")
    (load,) = by_hand.changes()
    assert isinstance(load, Commit)
    assert load.size_bytes > BATCH_BYTES
    (number,) = load.shards
    log, decode, logged = pair.standby.gateway.transactions.stores[number].log, operations.decode, []
    assert log is not None
    monkeypatch.setattr(operations, "decode", lambda data: logged.append(log.last_sequence) or decode(data))
    by_hand.apply([load])
    assert len(set(logged)) > 2
    assert contents(pair.standby) == contents(pair.source)


@pytest.mark.parametrize("change", ["UPDATE t SET n = n + 1", "CREATE VIEW v AS FROM t"])
def test_a_former_primary_does_not_reapply_changes(pair: Pair, by_hand: ManualStandby, change: str) -> None:
    run(pair.source, change)
    changes = by_hand.changes()
    with closing(by_hand.applier()) as outdated:
        by_hand.apply(changes)
        with pytest.raises(SerializationError, match=r"another node .*concurrently"):
            outdated.apply(changes)
    assert contents(pair.standby) == contents(pair.source)


def test_it_stops_before_a_distributed_table(pair: Pair, by_hand: ManualStandby) -> None:
    catalog = pair.source.catalog
    grouped = catalog.with_distributed(
        DistributedTable(replace(catalog.tables["main", "t"], name="far"), ("g1", "g2"))
    )
    with pytest.raises(NotSupportedError, match='distributed tables, such as "far"'):
        by_hand.apply([CatalogChange(1 << 60, 0, 1 << 60, encode(grouped))])
    assert not pair.standby.catalog.grouped


@pytest.mark.not_slow
def test_a_previously_missing_key_is_found_once_applied(pair: Pair) -> None:
    pair.follow("CREATE TABLE users (id INTEGER PRIMARY KEY, mail VARCHAR UNIQUE) SHARD BY HASH (id)")
    find = "SELECT id FROM users WHERE mail = 'ann'"
    for _ in range(3):
        assert run(pair.standby, find) == []
    pair.change("INSERT INTO users VALUES (7, 'ann')")
    assert run(pair.standby, find) == [(7,)]


def test_a_reader_keeps_its_snapshot_while_changes_are_applied(pair: Pair) -> None:
    pair.follow(
        "CREATE TABLE t (id INTEGER PRIMARY KEY, n INTEGER) SHARD BY HASH (id)", "INSERT INTO t VALUES (1, 1)"
    )
    with pair.standby.session() as reader:
        reader.execute("BEGIN ISOLATION LEVEL REPEATABLE READ")
        reader.execute("LOCK TABLE t IN ACCESS SHARE MODE")  # As pg_dump does.
        assert reader.execute("SELECT sum(n) FROM t").fetchall() == [(1,)]
        pair.change("DELETE FROM t")
        pair.change("INSERT INTO t VALUES (1, 2)")
        pair.change("DELETE FROM t", "INSERT INTO t VALUES (1, 3)", "UPDATE t SET n = 4")
        assert reader.execute("SELECT sum(n) FROM t").fetchall() == [(1,)]
    assert run(pair.standby, "FROM t") == [(1, 4)]


def test_waiting_for_a_serializable_reader_is_reported(pair: Pair) -> None:
    pair.follow("CREATE TABLE t AS SELECT 1 AS n")
    with pair.standby.session() as reader:
        reader.execute("BEGIN ISOLATION LEVEL SERIALIZABLE")
        assert reader.execute("FROM t").fetchall() == [(1,)]
        run(pair.source, "UPDATE t SET n = 2")
        pair.archiver.flush()
        assert 'holds a lock on the rows of "t"' in str(pair.wait_for(lambda status: status.trouble).trouble)
        assert reader.execute("FROM t").fetchall() == [(1,)]
    pair.change()
    assert run(pair.standby, "FROM t") == [(2,)]
