"""A standby rejects writes, reports its status, and can be promoted."""

from __future__ import annotations

import os
import signal
import sys
import threading
from pathlib import Path

import pytest

from duckraft.engine import crashpoints
from duckraft.engine.archive.timeline import Timeline
from duckraft.engine.backup.service import archiver_of
from duckraft.engine.backup.standby import standby
from duckraft.engine.backup.standby.bootstrap import make_standby
from duckraft.engine.database import Database
from duckraft.engine.errors import Error, LockTimeoutError
from duckraft.engine.gateway.services.sessions import Client
from tests.engine.backup.standby.pair import PROMOTED, TIMEOUT_S, Pair, contents, run
from tests.support import zygote

pytestmark = pytest.mark.slow

TABLE = (
    "CREATE TABLE t (id INTEGER PRIMARY KEY, n INTEGER) SHARD BY HASH (id)",
    "INSERT INTO t VALUES (1, 1), (2, 2)",
)

CHANGES = (
    *(
        "INSERT INTO t VALUES (3, 3)",
        "INSERT INTO t VALUES (3, 3), (4, 4), (5, 5)",
        "INSERT INTO t SELECT 9, 9",
    ),
    *("UPDATE t SET n = 0 WHERE id = 1", "UPDATE t SET id = id + 10", "DELETE FROM t", "TRUNCATE t"),
    *("INSERT INTO spread VALUES (1)", "INSERT INTO spread FROM range(9)", "UPDATE shared SET n = 2"),
    "MERGE INTO t USING spread ON id = i WHEN NOT MATCHED THEN INSERT VALUES (i, i)",
    "WITH gone AS (DELETE FROM t RETURNING id) FROM gone",
    *(
        "SELECT n FROM t FOR UPDATE",
        "SELECT n FROM t FOR SHARE",
        "EXPLAIN ANALYZE DELETE FROM t",
        "PREPARE p AS DELETE FROM t; EXECUTE p",
    ),
    *("CREATE TABLE u (i INTEGER)", "CREATE OR REPLACE TABLE t SHARD BY HASH (id) AS FROM t", "DROP TABLE t"),
    *("ALTER TABLE t ADD m INTEGER", "CREATE INDEX i ON t (n)", "COMMENT ON TABLE t IS 'x'"),
    *("CREATE VIEW w AS SELECT 1", "DROP VIEW v", "CREATE MACRO m() AS 1", "CREATE SCHEMA other"),
    *("CREATE SEQUENCE q", "ALTER SEQUENCE s RESTART WITH 5", "DROP SEQUENCE s CASCADE"),
    *("SELECT nextval('s')", "SELECT setval('s', 5000)", "FROM drawing"),
    *("CREATE ROLE bob", "DROP ROLE ann", "GRANT SELECT ON t TO ann"),
    *("ALTER TABLE t SHARDS 3", "CREATE ALERT a WHEN true", "COMMIT PREPARED 'p'"),
)
"""Statements, or two with a semicolon between them."""


def refusal(database: Database, *statements: str) -> str:
    try:
        run(database, *statements)
    except Error as error:
        return error.sqlstate
    return "none"


@pytest.mark.not_slow
def test_every_write_is_rejected_without_effect(pair: Pair) -> None:
    pair.follow(
        *TABLE,
        *(
            "CREATE TABLE spread (i INTEGER)",
            "CREATE TABLE shared REFERENCE AS SELECT 1 AS n",
            "CREATE ROLE ann",
        ),
        *("CREATE VIEW v AS FROM t", "CREATE SEQUENCE s", "CREATE VIEW drawing AS SELECT nextval('s')"),
    )
    alone = {sql: refusal(pair.standby, *sql.split("; ")) for sql in CHANGES}
    assert alone == dict.fromkeys(CHANGES, "25006")
    within = {sql: refusal(pair.standby, "BEGIN", *sql.split("; ")) for sql in CHANGES}
    assert {sql: state for sql, state in within.items() if state not in ("25006", "25001")} == {}
    assert refusal(pair.standby, "BEGIN", "LOCK TABLE t IN SHARE MODE") == "25006"
    assert refusal(pair.standby, "BEGIN", "PREPARE TRANSACTION 'p'") == "25006"
    assert run(pair.standby, "SELECT count(*) FROM v") == [(2,)]
    assert refusal(pair.standby, "FROM w") == "42P01"
    assert contents(pair.standby) == contents(pair.source)


def test_session_local_objects_can_be_modified(pair: Pair, tmp_path: Path) -> None:
    pair.follow(*TABLE, "CREATE SEQUENCE s")
    pair.change("SELECT nextval('s')")
    pair.change("ALTER SEQUENCE s RESTART WITH 5000")
    found = run(
        pair.standby,
        *("CREATE TEMP TABLE mine AS FROM t", "CREATE TEMP SEQUENCE own", "ALTER TABLE mine ADD m INTEGER"),
        *("BEGIN", "INSERT INTO mine VALUES (3, 3, nextval('own'))", "UPDATE mine SET n = 2 * n", "COMMIT"),
        *(f"ATTACH '{tmp_path}/other.duckdb'", "CREATE TABLE other.copied AS FROM mine", "DROP TABLE mine"),
        *(f"EXPORT DATABASE '{tmp_path}/exported'", "CHECKPOINT", "SELECT sum(n) FROM other.copied"),
    )
    assert found == [(12,)]


def test_users_are_replicated_and_only_superusers_promote(pair: Pair) -> None:
    pair.follow(*TABLE)
    pair.change("CREATE USER root SUPERUSER PASSWORD 'a long one'", "CREATE USER ann PASSWORD 'a long one'")
    with pair.standby.session(Client("ann", "lines")) as session:
        with pytest.raises(Error, match="permission denied"):
            session.execute("FROM t")
        pair.change("GRANT SELECT ON t TO ann")
        assert session.execute("SELECT count(*) FROM t").fetchall() == [(2,)]
        with pytest.raises(Error) as raised:
            session.execute("PROMOTE")
        assert raised.value.sqlstate == "42501"


@pytest.mark.not_slow
def test_promote_applies_all_changes_and_is_durable(pair: Pair) -> None:
    pair.follow(*TABLE, "CREATE SEQUENCE s")
    ((drawn,),) = run(pair.source, "INSERT INTO t VALUES (3, 3)", "SELECT nextval('s')")
    pair.archiver.flush()
    assert run(pair.standby, "SELECT source FROM duckraft.standby") == [(str(pair.archive),)]
    assert len(run(pair.standby, "PROMOTE")) == 1
    assert run(pair.standby, "INSERT INTO t VALUES (4, 4)", "SELECT nextval('s')")[0][0] > drawn
    assert run(pair.standby, "SHOW STANDBY") == []
    assert refusal(pair.standby, "PROMOTE") == "55000"
    run(pair.source, "DELETE FROM t")
    pair.archiver.flush()
    pair.standby.close()
    assert run(pair.standby, "INSERT INTO t VALUES (5, 5)", "SELECT count(*) FROM t") == [(5,)]
    assert refusal(pair.source, "PROMOTE NOWAIT") == "55000"


def promote_and_die(pair: Pair) -> None:
    pair.standby.close()
    program = "import sys, duckraft; duckraft.connect(sys.argv[1]).execute('PROMOTE')"
    environment = {**os.environ, crashpoints.VARIABLE: PROMOTED}
    child = zygote.run(
        [sys.executable, "-c", program, str(pair.path)], env=environment, timeout=120, check=False
    )
    assert child.returncode == -signal.SIGKILL


@pytest.mark.parametrize("dies", [False, True])
def test_uncommitted_source_ddl_is_rolled_back_only_by_promotion(pair: Pair, dies: bool) -> None:
    pair.follow(*TABLE)
    with pair.source.session() as session:
        for sql in ("BEGIN", "DELETE FROM t", "ALTER TABLE t DROP n", "CREATE TABLE u (i INTEGER)"):
            session.execute(sql)
        pair.change()
        pair.standby.close()
        assert pair.standby.catalog.uncommitted == pair.source.catalog.uncommitted
        assert refusal(pair.standby, "SET lock_timeout = '10ms'", "FROM t") == LockTimeoutError.sqlstate
        if dies:
            promote_and_die(pair)
        else:
            run(pair.standby, "PROMOTE")
    assert run(pair.standby, "CREATE TABLE u (i INTEGER)", "FROM t ORDER BY id") == [(1, 1), (2, 2)]


def test_a_prepared_transaction_holds_its_locks_after_promotion(pair: Pair) -> None:
    pair.follow(*TABLE, "BEGIN", "UPDATE t SET n = 7 WHERE id = 1", "PREPARE TRANSACTION 'p'")
    pair.change("UPDATE t SET n = 8 WHERE id = 2")
    run(pair.standby, "PROMOTE")
    assert refusal(pair.standby, "SET lock_timeout = '10ms'", "DELETE FROM t") == LockTimeoutError.sqlstate
    assert run(pair.standby, "COMMIT PREPARED 'p'", "SELECT n FROM t ORDER BY id") == [(7,), (8,)]


def test_a_source_task_resumes_after_promotion(pair: Pair) -> None:
    pair.follow(*TABLE)
    run(pair.source, "ALTER TABLE t SHARDS 3 REVERSIBLE FOR '1h'")
    pair.source.close_tasks()
    pair.change()
    assert refusal(pair.standby, "REVERSE TASK 1") == "25006"
    run(pair.standby, "PROMOTE", "INSERT INTO t VALUES (3, 3)", "REVERSE TASK 1")
    assert len(pair.standby.catalog.tables["main", "t"].placements) == 2
    assert run(pair.standby, "SELECT sum(n) FROM t") == [(6,)]


@pytest.mark.not_slow
def test_a_store_outage_is_reported_and_replication_resumes(pair: Pair) -> None:
    pair.follow(*TABLE)
    pair.change()
    pair.source.close()
    away = pair.archive.rename(pair.folder / "away")
    pair.wait_for(lambda status: status.trouble)
    failing = "SELECT value FROM duckraft.metrics WHERE name = 'duckraft_standby_failing'"
    assert run(pair.standby, failing) == [(1,)]
    assert run(
        pair.standby, f"SELECT {pair.standby.gateway.alerts.rules()['standby_failing'].condition}"
    ) == [(True,)]
    with pytest.raises(Error, match="could not promote") as raised:
        run(pair.standby, "PROMOTE")
    assert "PROMOTE NOWAIT" in str(raised.value.hint)
    away.rename(pair.archive)
    pair.wait_for(lambda status: status.trouble is None)
    assert run(pair.standby, failing) == [(0,)]


def test_nowait_does_not_wait_for_a_store_that_hangs(pair: Pair, monkeypatch: pytest.MonkeyPatch) -> None:
    pair.follow(*TABLE)
    run(pair.source, "DELETE FROM t")
    pair.source.close()
    hangs, goes_on, segments = threading.Event(), threading.Event(), Timeline.segments

    def hanging(timeline: Timeline, after: int) -> object:
        hangs.set()
        goes_on.wait(TIMEOUT_S)
        return segments(timeline, after)

    monkeypatch.setattr(Timeline, "segments", hanging)
    control = pair.standby.gateway.standby
    assert isinstance(control, standby.Standby)
    assert hangs.wait(TIMEOUT_S)
    run(pair.standby, "PROMOTE NOWAIT", "INSERT INTO t VALUES (3, 3)")
    goes_on.set()
    control._thread.join()
    assert run(pair.standby, "SELECT count(*) FROM t") == [(3,)]


def test_a_standby_applies_everything_up_to_a_gap_and_stops(pair: Pair) -> None:
    pair.follow(*TABLE)
    timeline, ends = pair.archiver.timeline(), []
    for number in (3, 4, 5):
        run(pair.source, f"INSERT INTO t VALUES ({number}, 0)")
        ends.append(pair.archiver.flush().last)
    timeline.objects.delete(timeline.key(one) for one in timeline.segments() if ends[0] < one.last <= ends[1])
    trouble = pair.wait_for(lambda status: status.trouble).trouble
    assert trouble is not None
    assert "gap" in trouble.message
    assert "new standby" in str(trouble.hint)
    assert refusal(pair.standby, "PROMOTE") == "XX001"
    assert run(pair.standby, "PROMOTE NOWAIT", "SELECT max(id) FROM t") == [(3,)]


def test_the_wal_of_an_idle_period_may_expire(pair: Pair, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(standby, "IDLE_SAVE_US", 0)
    pair.follow(*TABLE)
    pair.change("INSERT INTO t VALUES (3, 3)")
    idle = pair.archiver.flush()
    pair.wait_for(
        lambda _: (source := pair.standby.catalog.standby) and source.place.time_us >= idle.until_us
    )
    pair.standby.close()
    timeline = pair.archiver.timeline()
    timeline.objects.delete(timeline.key(one) for one in timeline.segments() if one.until_us <= idle.until_us)
    pair.change("INSERT INTO t VALUES (4, 4)")
    assert run(pair.standby, "SELECT count(*) FROM t") == [(4,)]


@pytest.mark.not_slow
def test_a_newer_timeline_is_reported(pair: Pair) -> None:
    pair.follow(*TABLE)
    pair.archiver.configure(location="")
    pair.archiver.configure(location=str(pair.archive))
    pair.archiver.flush()
    assert "newer than the one" in str(pair.wait_for(lambda status: status.trouble).trouble)
    assert refusal(pair.standby, "PROMOTE") == "55000"


@pytest.mark.not_slow
def test_the_sources_alert_rules_are_inactive_until_promotion(pair: Pair) -> None:
    pair.follow("CREATE ALERT always WHEN true", "ALTER ALERT lock_wait FOR '1min'")
    rules = pair.standby.gateway.alerts.rules()
    assert rules["lock_wait"].for_ms == 60_000
    assert not {"always", "shard_skew"} & rules.keys()
    run(pair.standby, "PROMOTE")
    assert {"always", "shard_skew"} <= pair.standby.gateway.alerts.rules().keys()


def test_a_standby_has_its_own_archive_which_allows_failback(pair: Pair, tmp_path: Path) -> None:
    pair.follow(*TABLE)
    pair.change("INSERT INTO t VALUES (3, 3)")
    run(pair.standby, f"SET GLOBAL archive = '{tmp_path}/second'", "BACKUP")
    make_standby(f"{tmp_path}/second", tmp_path / "back", threads=1)
    with Database.open(tmp_path / "back", threads=1) as back:
        pair.change("UPDATE t SET n = n + 1", "ALTER TABLE t ADD m INTEGER DEFAULT 1")
        assert run(pair.standby, "VERIFY BACKUP")[0][1] == "same"
        assert refusal(pair.standby, "RESTORE TABLE t AS OF 'now' AS before") == "25006"
        run(pair.standby, "PROMOTE", "UPDATE t SET n = n + m")
        archiver_of(pair.standby.gateway).flush()
        assert run(back, "PROMOTE", "SELECT sum(n) FROM t") == [(12,)]
