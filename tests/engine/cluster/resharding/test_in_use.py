"""Reads, writes and DDL continue during resharding, and tasks can be controlled and interrupted."""

from __future__ import annotations

import random
import threading

import pytest

from duckraft.engine.cluster.resharding import cutover, mover
from duckraft.engine.cluster.resharding.site import routes
from duckraft.engine.cluster.resharding.sites import Sites
from duckraft.engine.database import Database
from duckraft.engine.errors import Error, OperationalError
from duckraft.engine.executor.queries import queries
from duckraft.engine.monitoring.alerts.builtin import BUILT_IN
from duckraft.engine.transactions import watches
from tests.engine.cluster.resharding.support import (
    RANGES,
    check_row_placement,
    expect_error,
    paused_before,
    rows,
    session_with_table,
    shards_with_table,
    state,
)
from tests.engine.gateway.support import create_legacy_table
from tests.support.waiting import until

pytestmark = pytest.mark.slow

CHANGES = [
    "INSERT INTO t VALUES (2000, 1, 'new')",
    "INSERT INTO t SELECT i, 0, 'many' FROM range(3000, 3500) r(i)",
    "INSERT OR REPLACE INTO t VALUES (5, 5, 'again'), (650, 0, NULL)",
    "UPDATE t SET s = 'one' WHERE id = 7",
    "UPDATE t SET v = v + 1 WHERE v = 3",
    "UPDATE t SET id = id + 5000 WHERE id BETWEEN 10 AND 20",
    "DELETE FROM t WHERE id IN (1, 999)",
    "MERGE INTO t USING (SELECT 8 AS id) n ON t.id = n.id WHEN MATCHED THEN DELETE",
    "TRUNCATE t",
    "BEGIN; UPDATE t SET v = 77 WHERE id = 4; INSERT INTO t VALUES (2001, 1, 'b'); COMMIT",
    "BEGIN; DELETE FROM t WHERE id = 4; PREPARE TRANSACTION 'p'; COMMIT PREPARED 'p'",
]


def run(session, script: str) -> None:
    for sql in script.split("; "):
        session.execute(sql)


@pytest.mark.parametrize("change", CHANGES)
@pytest.mark.parametrize(("request_name", "nth"), [("fill", 3), ("take", 2)])
def test_a_write_at_any_stage_survives_the_switch_and_its_reversal(
    database, monkeypatch, change, request_name, nth
):
    session = session_with_table(database)
    with paused_before(monkeypatch, request_name, nth) as reach:
        session.execute(f"ALTER TABLE t SHARD BY {RANGES} NOWAIT")
        reach()
        run(session, change)
        expected = rows(session)
    session.execute("WAIT FOR TASK 1")
    assert rows(session) == expected

    run(
        session,
        "INSERT INTO t VALUES (-1, 0, 'later'); UPDATE t SET v = 9 WHERE v = 8; DELETE FROM t WHERE id = 3",
    )
    expected = rows(session)
    session.execute("REVERSE TASK 1")

    assert (rows(session), shards_with_table(database), state(session)) == (expected, {0, 1}, "reversed")
    check_row_placement(database)


@pytest.mark.parametrize(("request_name", "nth", "is_batch"), [("fill", 3, True), ("take", 2, False)])
def test_batches_are_throttled_only_when_the_task_falls_behind_after_its_backfill(
    database, monkeypatch, request_name, nth, is_batch
):
    session = session_with_table(database)
    monkeypatch.setattr(watches, "BATCH_BACKLOG", 500)

    def upsert(value):
        session.execute(
            f"INSERT OR REPLACE INTO t SELECT unnest($1::INT[]), {value}, 'new'", [[*range(700, 1300)]]
        )
        return session.context.execution.is_batch

    with paused_before(monkeypatch, request_name, nth) as reach:
        session.execute(f"ALTER TABLE t SHARD BY {RANGES} NOWAIT")
        reach()
        assert upsert(66)
        assert upsert(77) == is_batch
    session.execute("WAIT FOR TASK 1")
    assert rows(session, "SELECT count(*) FROM t WHERE v = 77") == [(600,)]
    assert upsert(88)
    session.execute("REVERSE TASK 1")
    assert rows(session, "SELECT count(*), count(*) FILTER (v = 88) FROM t") == [(1300, 600)]


def test_the_rows_of_a_late_batch_are_copied_by_their_keys(database, monkeypatch):
    session = session_with_table(database)
    with paused_before(monkeypatch, "take", 2) as reach:
        session.execute(f"ALTER TABLE t SHARD BY {RANGES} NOWAIT")
        reach()
        session.execute("DELETE FROM t WHERE id = ANY($1::INT[])", [[*range(700, 1000)]])
        session.execute("INSERT INTO t (id) SELECT unnest($1::INT[])", [[*range(2000, 2300)]])
        expected = rows(session)
        assert [watch.backlog for watch in database.gateway.transactions.watches.all] == [600]
    session.execute("WAIT FOR TASK 1")
    assert rows(session) == expected


KEYS = [
    ("BOOLEAN", "true"),
    ("TINYINT", "-128"),
    ("UHUGEINT", "340282366920938463463374607431768211455"),
    ("DECIMAL(20, 3)", "-1.250"),
    ("DOUBLE", "-2.5"),
    ("FLOAT", "0.5"),
    ("VARCHAR", "'it''s ü'"),
    ("BLOB", "'abc'"),
    ("UUID", "'ffffffff-0000-4000-8000-00000000000a'"),
    ("DATE", "'1969-12-31'"),
    ("DATE", "'0001-01-01'"),
    ("TIMESTAMP_NS", "'2026-01-01 10:00:00.000001'"),
    ("TIMESTAMPTZ", "'2026-01-01 10:00:00+02'"),
    ("TIME", "'10:11:12'"),
    ("TIME", "'24:00:00'"),
    ("TIMETZ", "'10:11:12-03:30'"),
    ("INTERVAL", "INTERVAL 30 DAY"),
    ("ENUM('a', 'b')", "'b'"),
    ("INTEGER", "NULL"),
]


@pytest.mark.slow_except(5)
@pytest.mark.not_slow
@pytest.mark.parametrize(("kind", "value"), KEYS)
@pytest.mark.parametrize(("key", "listed_keys"), [("k", 9), ("k", 0), ("n, k", 9)])
def test_the_rows_of_a_key_are_found_whatever_its_type(database, monkeypatch, kind, value, key, listed_keys):
    monkeypatch.setattr(routes, "_MAX_IN_LIST_KEYS", listed_keys)
    session = database.session()
    session.execute(f"CREATE TABLE t (k {kind}, n INTEGER) SHARD BY HASH ({key}) SHARDS 2")
    with paused_before(monkeypatch, "take", 2) as reach:
        session.execute("ALTER TABLE t SHARDS 3 NOWAIT")
        reach()
        session.execute(f"INSERT INTO t VALUES ({value}, 1)")
    session.execute("WAIT FOR TASK 1")
    assert rows(session, f"SELECT k IS NOT DISTINCT FROM CAST({value} AS {kind}) FROM t") == [(True,)]


@pytest.mark.parametrize(
    ("kind", "before", "after"),
    [
        ("HUGEINT", "0", "-1"),
        ("VARCHAR COLLATE NOCASE", "'a'", "'A'"),
        ("VARCHAR", "''", "NULL"),
        ("INTERVAL", "INTERVAL 30 DAY", "INTERVAL 1 MONTH"),
        ("DOUBLE", "0.0", "'-0.0'"),
        ("VARCHAR[]", "[NULL]", "['NULL']"),
        ("UNION(a INT, b VARCHAR)", "union_value(a := 1)", "union_value(b := '1')"),
        ("STRUCT(e ENUM('x', 'y'))", "{'e': 'x'}", "{'e': 'y'}"),
        ("VARIANT", "1", "[2]"),
    ],
)
def test_comparing_finds_values_that_are_nearly_the_same(database, monkeypatch, kind, before, after):
    session = database.session()
    session.execute(f"CREATE TABLE t (rowid {kind}) SHARD BY EVENLY SHARDS 1")
    session.execute(f"INSERT INTO t VALUES ({before}), ({before})")
    told = (
        "SELECT rowid::VARCHAR" + (", union_tag(rowid)" if "UNION" in kind else "") + " FROM t ORDER BY ALL"
    )
    with paused_before(monkeypatch, "digests") as reach:
        session.execute("ALTER TABLE t SHARDS 2 NOWAIT")
        reach()
        run(session, f"DELETE FROM t; INSERT INTO t VALUES ({after}); INSERT INTO t VALUES ({before})")
        expected = rows(session, told)
    session.execute("WAIT FOR TASK 1")
    assert rows(session, told) == expected


def test_only_the_changed_rows_of_a_large_key_are_transferred(database, monkeypatch):
    session = database.session()
    session.execute("CREATE TABLE t (k INT, id INT, PRIMARY KEY (k, id)) SHARD BY HASH (k) SHARDS 2")
    session.execute("INSERT INTO t SELECT 1, i FROM range(5000) r(i)")
    written, ask = [], Sites.ask

    def asking(sites, site, name, *arguments):
        written.extend(piece[2] for piece in (arguments[1] if name == "write" else ()))
        return ask(sites, site, name, *arguments)

    monkeypatch.setattr(Sites, "ask", asking)
    with paused_before(monkeypatch, "take", 2) as reach:
        session.execute("ALTER TABLE t SHARDS 3 NOWAIT")
        reach()
        session.execute("INSERT INTO t VALUES (1, -1)")
    session.execute("WAIT FOR TASK 1")
    assert rows(session, "SELECT count(*) FROM t") == [(5001,)]
    assert 0 < sum(written) < 100


def test_rows_that_exchange_a_unique_value_arrive(database, monkeypatch):
    session = database.session()
    session.execute(
        "CREATE TABLE t (k INT, id INT, u INT, PRIMARY KEY (k, id), UNIQUE (k, u)) SHARD BY HASH (k) SHARDS 2"
    )
    session.execute("INSERT INTO t SELECT i % 2, i, i FROM range(1000) r(i)")
    with paused_before(monkeypatch, "digests") as reach:
        session.execute("ALTER TABLE t SHARDS 3 NOWAIT")
        reach()
        run(session, "DELETE FROM t; INSERT INTO t SELECT i % 2, i, (i + 2) % 1000 FROM range(1000) r(i)")
        expected = rows(session)
    session.execute("WAIT FOR TASK 1")
    assert rows(session) == expected


@pytest.mark.parametrize("sql", ["ALTER TABLE t ADD BOUND (5000)", "ALTER TABLE t MOVE BOUND (600) TO (601)"])
def test_a_row_in_a_range_planned_as_empty_causes_replanning(database, monkeypatch, sql):
    session = session_with_table(database, f"SHARD BY {RANGES}")
    session.execute("DELETE FROM t WHERE id = 600")
    with paused_before(monkeypatch, "take", 2) as reach:
        session.execute(f"{sql} NOWAIT")
        reach()
        session.execute("INSERT INTO t VALUES (600, 0, ''), (6000, 0, '')")
        expected = rows(session)
    session.execute("WAIT FOR TASK 1")
    assert rows(session) == expected
    check_row_placement(database)


@pytest.mark.not_slow
def test_a_row_without_a_target_shard_fails_the_task(database, monkeypatch):
    session = session_with_table(database)
    with paused_before(monkeypatch, "take", 2) as reach:
        session.execute("ALTER TABLE t SHARD BY RANGE (id) (VALUES LESS THAN (1000)) NOWAIT")
        reach()
        session.execute("INSERT INTO t VALUES (1000, 0, '')")
    assert expect_error(session, "WAIT FOR TASK 1").sqlstate == "23514"
    assert (state(session), shards_with_table(database), len(rows(session))) == ("failed", {0, 1}, 1001)


def test_a_row_without_a_shard_in_the_old_layout_prevents_reversal(database):
    session = session_with_table(database, "SHARD BY RANGE (id) (VALUES LESS THAN (1000))")
    session.execute("ALTER TABLE t SHARD BY HASH (id) SHARDS 2")
    session.execute("INSERT INTO t VALUES (1000, 0, '')")
    assert expect_error(session, "REVERSE TASK 1").sqlstate == "23514"
    session.execute("DELETE FROM t WHERE id = 1000")
    session.execute("REVERSE TASK 1")
    assert (database.sharding.table("t").strategy, len(rows(session))) == ("range", 1000)


def write_and_read(database: Database, first: int, ledger: dict, stop: threading.Event, wrong: list) -> None:
    """Write and read the keys from `first` on, which no other session uses."""
    session, chance, own = database.session(), random.Random(first), {}
    try:
        while not stop.is_set():
            key, value = first + chance.randrange(40), chance.randrange(1000)
            is_explicit = chance.random() < 0.3
            if is_explicit:
                session.execute("BEGIN")
            if key not in own:
                session.execute("INSERT INTO t VALUES (?, ?, '')", [key, value])
                own[key] = value
            elif chance.random() < 0.3:
                assert session.execute("DELETE FROM t WHERE id = ?", [key]).rowcount == 1
                del own[key]
            else:
                assert session.execute("UPDATE t SET v = ? WHERE id = ?", [value, key]).rowcount == 1
                own[key] = value
            if is_explicit:
                session.execute("COMMIT")
            found = session.execute("SELECT v FROM t WHERE id = ?", [key]).fetchall()
            assert found == ([(own[key],)] if key in own else [])
            assert rows(session, "SELECT count(*) FROM t WHERE s <> ''") == [(1000,)]
    except (Error, AssertionError) as error:
        wrong.append(error)
    ledger.update(own)


def under_load(database: Database, statements: list[str]) -> None:
    ledger, wrong, stop = {}, [], threading.Event()
    session = database.session()
    threads = [
        threading.Thread(target=write_and_read, args=(database, first, ledger, stop, wrong))
        for first in (-100, 1000, 5000)
    ]
    for thread in threads:
        thread.start()
    try:
        for sql in statements:
            session.execute(sql)
    finally:
        stop.set()
        for thread in threads:
            thread.join()
    assert wrong == []
    assert rows(session, "SELECT id, v FROM t WHERE s = '' ORDER BY id") == sorted(ledger.items())
    check_row_placement(database)


def test_resharding_is_transparent_to_sessions(database):
    session_with_table(database)
    under_load(
        database,
        [
            "ALTER TABLE t SHARDS 5",
            f"ALTER TABLE t SHARD BY {RANGES}",
            "SPLIT SHARD 2 OF t AT (1020)",
            "ALTER TABLE t REFERENCE",
            "ALTER TABLE t SHARD BY CONSISTENT HASH (id) SHARDS 2",
            "ALTER TABLE t SHARDS 3",
            "ALTER TABLE t SHARD BY HASH (id)",
            "REVERSE TASK 7",
        ],
    )


def test_resharding_across_groups_is_transparent_to_sessions(home):
    session_with_table(home)
    under_load(
        home,
        [
            "ALTER TABLE t ON GROUPS (east, west)",
            "SPLIT SHARD 0 OF t TO GROUP north",
            f"ALTER TABLE t SHARD BY {RANGES}",
            "REVERSE TASK 3",
            "MERGE SHARDS 0, 1 OF t",
            "ALTER TABLE t ON ALL NODES",
        ],
    )


@pytest.mark.not_slow
def test_an_open_transaction_delays_only_the_switch(database, monkeypatch):
    monkeypatch.setattr(mover, "FENCE_S", 0.01)
    monkeypatch.setattr(mover.Mover, "_back_off", lambda _: None)
    session, other = session_with_table(database), database.session()
    run(other, "BEGIN; UPDATE t SET s = 'late' WHERE id = 1")
    session.execute("ALTER TABLE t SHARDS 3 NOWAIT")
    until(lambda: rows(session, "SELECT trouble FROM duckraft.tasks")[0][0])
    assert other.transaction.id in rows(session, "SELECT trouble FROM duckraft.tasks")[0][0]
    assert rows(session, "SELECT waits_for = trouble, lag_s > 0 FROM duckraft.tasks") == [(True, True)]
    assert rows(session, "SELECT value > 0 FROM duckraft.metrics WHERE name LIKE '%task_lag%'") == [(True,)]
    assert rows(session, f"SELECT {BUILT_IN['task_stalled'].condition.replace('> 60', '> 0')}") == [(True,)]
    session.execute("UPDATE t SET s = 'early' WHERE id = 2")

    other.execute("COMMIT")
    session.execute("WAIT FOR TASK 1")

    assert rows(session, "SELECT s FROM t WHERE id IN (1, 2) ORDER BY id") == [("late",), ("early",)]


@pytest.mark.not_slow
def test_a_snapshot_from_before_the_switch_cannot_access_the_table(database):
    session = session_with_table(database)
    session_with_table(database, name="u")
    reader = database.session()
    reader.execute("BEGIN")
    reader.context.connections.snapshots.hold_new_snapshot(
        reader.transaction
    )  # As on a replica, which has no locks.
    session.execute("ALTER TABLE t SHARDS 3")
    assert rows(reader, "SELECT count(*) FROM u") == [(1000,)]
    assert expect_error(reader, "SELECT count(*) FROM t").sqlstate == "40001"


@pytest.mark.not_slow
def test_a_query_planned_before_the_switch_is_retried(database, monkeypatch):
    session, plan = session_with_table(database, f"SHARD BY {RANGES}"), queries.plan

    def planned_and_overtaken(*arguments):
        made = plan(*arguments)
        monkeypatch.setattr(queries, "plan", plan)
        database.session().execute("SPLIT SHARD 0 OF t AT (200)")
        return made

    monkeypatch.setattr(queries, "plan", planned_and_overtaken)
    assert rows(session, "SELECT count(*) FROM t WHERE id < 300") == [(300,)]


def test_an_open_result_outlives_the_old_layout(database):
    session = database.session()
    session.execute("CREATE TABLE t SHARD BY HASH (id) SHARDS 2 AS SELECT i AS id FROM range(20000) r(i)")
    result = database.session().execute("FROM t")
    first = result.fetchmany(10)
    session.execute("ALTER TABLE t SHARDS 1")
    assert sorted(first + result.fetchall()) == [(key,) for key in range(20000)]


@pytest.mark.parametrize(
    "sql", ["CREATE INDEX by_v ON t (v)", "ALTER TABLE t ADD n INT DEFAULT 4", "ALTER TABLE t DROP s"]
)
@pytest.mark.parametrize(("request_name", "nth"), [("claim", 1), ("fill", 2), ("take", 2)])
def test_ddl_restarts_the_task(database, monkeypatch, sql, request_name, nth):
    session = session_with_table(database)
    told = ["FROM t ORDER BY ALL", "SELECT sql FROM duckdb_indexes()"]
    with paused_before(monkeypatch, request_name, nth) as reach:
        session.execute("ALTER TABLE t SHARDS 3 NOWAIT")
        reach()
        session.execute(sql)
        expected = [rows(session, query) for query in told]
    session.execute("WAIT FOR TASK 1")
    assert ([rows(session, query) for query in told], database.sharding.table("t").shards) == (expected, 3)


def test_a_table_that_is_dropped_leaves_no_shadow(database, monkeypatch):
    session = session_with_table(database)
    with paused_before(monkeypatch, "fill", 2) as reach:
        session.execute("ALTER TABLE t SHARDS 3 NOWAIT")
        reach()
        session.execute("DROP TABLE t")
    assert expect_error(session, "WAIT FOR TASK 1").sqlstate == "42P01"
    assert shards_with_table(database) == set()


@pytest.mark.not_slow
def test_another_table_of_that_name_is_left_alone(database, monkeypatch):
    session = session_with_table(database)
    with paused_before(monkeypatch, "fill", 2) as reach:
        session.execute("ALTER TABLE t SHARDS 3 NOWAIT")
        reach()
        session.execute("DROP TABLE t")
        session.execute("CREATE TABLE t SHARD BY HASH (k) SHARDS 6 AS SELECT i AS k FROM range(50) r(i)")
    assert expect_error(session, "WAIT FOR TASK 1").sqlstate == "0A000"
    assert (len(rows(session)), len(shards_with_table(database))) == (50, 6)


@pytest.mark.usefixtures("legacy")
def test_a_new_referencing_table_ends_the_task(database, monkeypatch):
    session = session_with_table(database)
    with paused_before(monkeypatch, "take", 2) as reach:
        session.execute("ALTER TABLE t SHARDS 3 NOWAIT")
        reach()
        create_legacy_table(session, "CREATE TABLE child (id BIGINT REFERENCES t (id)) COLOCATE WITH t")
    assert '"child"' in expect_error(session, "WAIT FOR TASK 1").message
    assert database.sharding.table("t").colocated_with == ("child",)


@pytest.mark.not_slow
def test_ddl_discards_the_old_layout(database):
    session = session_with_table(database)
    session.execute(f"ALTER TABLE t SHARD BY {RANGES}")
    session.execute("CREATE INDEX by_v ON t (v)")
    until(lambda: state(session) == "done")
    assert expect_error(session, "REVERSE TASK 1").sqlstate == "55000"
    assert len(shards_with_table(database)) == 3


def test_the_old_layout_is_dropped_on_confirmation_or_expiry(database):
    session = session_with_table(database)
    session.execute(f"ALTER TABLE t SHARD BY {RANGES}")
    assert (state(session), len(shards_with_table(database))) == ("reversible", 5)
    assert expect_error(session, "CANCEL TASK 1").sqlstate == "55000"
    session.execute("CONFIRM TASK 1")
    assert (state(session), len(shards_with_table(database))) == ("done", 3)

    session.execute("ALTER TABLE t SHARD BY HASH (id) SHARDS 2 REVERSIBLE FOR '50ms'")
    until(lambda: state(session, 2) == "done")
    assert shards_with_table(database) == {0, 1}


@pytest.mark.parametrize("request_name", ["describe", "make", "fill", "digests"])
def test_cancel_leaves_the_table_as_it_was(database, monkeypatch, request_name):
    session = session_with_table(database)
    before = database.catalog.table("main", "t")
    with paused_before(monkeypatch, request_name) as reach:
        session.execute("ALTER TABLE t SHARDS 3 NOWAIT")
        reach()
        assert expect_error(session, "ALTER TABLE t SHARDS 4").sqlstate == "55006"
        session.execute("CANCEL TASK 1 NOWAIT")
    assert expect_error(session, "WAIT FOR TASK 1").sqlstate == "57014"
    assert (database.catalog.table("main", "t"), shards_with_table(database)) == (before, {0, 1})
    assert not database.catalog.resharding.shadows


def test_a_cancelled_statement_leaves_its_task_running(database, monkeypatch):
    session = session_with_table(database)
    with paused_before(monkeypatch, "fill"):
        session.execute("SET statement_timeout = '1s'")
        error = expect_error(session, "ALTER TABLE t SHARDS 3")
    assert (error.sqlstate, error.hint[:23]) == ("57014", "Task 1 is still running")
    database.session().execute("WAIT FOR TASK 1")
    assert database.sharding.table("t").shards == 3


@pytest.mark.not_slow
def test_a_paused_task_keeps_its_progress_after_reopening(tmp_path, monkeypatch):
    monkeypatch.setattr(mover, "_SAVE_S", 0)
    with Database.open(tmp_path) as database:
        session = session_with_table(database)
        with paused_before(monkeypatch, "fill", 3) as reach:
            session.execute("ALTER TABLE t SHARDS 3 NOWAIT")
            reach()
            session.execute("PAUSE TASK 1")
        ((told, percent),) = rows(session, "SELECT state, percent FROM duckraft.tasks")
        assert (told, percent) == ("paused", 40)
        session.execute("UPDATE t SET v = -1 WHERE id = 0")
        expected = rows(session)
    with Database.open(tmp_path) as database:
        session = database.session()
        assert state(session) == "paused"
        session.execute("RESUME TASK 1")
        session.execute("WAIT FOR TASK 1")
        assert (rows(session), database.sharding.table("t").shards) == (expected, 3)


def test_resharding_can_be_reversed_after_reopening(tmp_path):
    with Database.open(tmp_path) as database:
        session = session_with_table(database)
        session.execute(f"ALTER TABLE t SHARD BY {RANGES}")
        session.execute("DELETE FROM t WHERE id = 5")
    with Database.open(tmp_path) as database:
        session = database.session()
        session.execute("REVERSE TASK 1")
        assert (len(rows(session)), database.sharding.table("t").strategy) == (999, "hash")


@pytest.mark.parametrize(
    ("sqlstates", "expected"), [(["57P03"] * 7 + ["23505"], "done"), (["XX000"] * 7, "failed")]
)
def test_only_permanent_errors_count_against_a_task(database, monkeypatch, sqlstates, expected):
    session, ask, left = session_with_table(database), Sites.ask, list(sqlstates)

    def asking(sites, site, name, *arguments):
        if name == "take" and left:
            raise OperationalError("planted", sqlstate=left.pop(0))
        return ask(sites, site, name, *arguments)

    monkeypatch.setattr(Sites, "ask", asking)
    session.execute("ALTER TABLE t SHARDS 3 NOWAIT")
    until(lambda: state(session) in ("done", "failed"))
    assert state(session) == expected


@pytest.mark.not_slow
def test_writes_are_blocked_while_the_decision_is_in_doubt(database, monkeypatch):
    session, decide, closed = session_with_table(database), cutover.decide, []

    def unknown(_catalog):
        raise OperationalError("the disk is gone", sqlstate="58030", outcome_known=False)

    def deciding(*arguments):
        monkeypatch.setattr(cutover, "decide", decide)
        with pytest.MonkeyPatch.context() as patch:
            patch.setattr(database.gateway.catalogs, "publish", unknown)
            try:
                return decide(*arguments)
            finally:
                closed.append(database.catalog.resharding.closed)

    monkeypatch.setattr(cutover, "decide", deciding)
    session.execute("ALTER TABLE t SHARDS 3")
    assert closed == [{("main", "t")}]


@pytest.mark.parametrize("target", [f"SHARD BY {RANGES}", "ON GROUPS (east, west)"])
def test_a_sorted_table_is_written_and_optimized_while_it_moves(home, monkeypatch, target):
    session = session_with_table(home, "SHARD BY HASH (id) SHARDS 2 SORTED BY (v)")
    with paused_before(monkeypatch, "fill", 3) as reach:
        session.execute(f"ALTER TABLE t {target} NOWAIT")
        reach()
        run(session, "UPDATE t SET v = -v WHERE id % 7 = 0; DELETE FROM t WHERE v = 2")
        session.execute("OPTIMIZE TABLE t")
        assert "resharding" in session.context.notices[-1].detail
        expected = rows(session)
    run(session, "WAIT FOR TASK 1; OPTIMIZE TABLE t")
    assert rows(session) == expected
    assert rows(session, "SELECT sorted_rows, runs FROM duckraft.sort_keys") == [(len(expected), 1)]
    check_row_placement(home)
