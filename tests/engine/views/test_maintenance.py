"""The stored rows of a view are built, compacted and dropped while its tables are in use."""

from __future__ import annotations

import threading
from concurrent.futures import ThreadPoolExecutor
from contextlib import nullcontext
from functools import partial

import pytest

from duckraft.engine import crashpoints
from duckraft.engine.catalog.objects import SCHEMA
from duckraft.engine.cluster.distributed.ddl import schema_changes
from duckraft.engine.commands import jobs
from duckraft.engine.database import Database
from duckraft.engine.errors import Error, OperationalError, ProgrammingError
from duckraft.engine.restore import restore
from duckraft.engine.views import maintenance, storage
from duckraft.engine.views.definition import Core
from duckraft.engine.views.storage import IncrementalViews, incremental_views
from tests.support.waiting import until

from .model import assert_current, assert_equal, create, is_stored, rows

TOTALS = "SELECT k, count(*) AS n, sum(v) AS total, max(v) AS most FROM t GROUP BY k"


def fill(session):
    rows(session, "CREATE TABLE t (id INT PRIMARY KEY, k INT, v INT) SHARD BY HASH (id)")
    rows(session, "INSERT INTO t SELECT range, range % 2, range FROM range(20)")
    create(session, "m", TOTALS)
    return session


def stored(database, kind=""):
    tables = database.catalog.listed_tables()
    return [f"{SCHEMA}.{one.name}" for one in tables if one.schema == SCHEMA and one.name.startswith(kind)]


@pytest.fixture
def session(database, monkeypatch):
    monkeypatch.setattr(jobs, "_WAIT_MAX_S", 0.05)
    monkeypatch.setattr(jobs, "_IDLE_MAINTENANCE_S", 0.2)
    monkeypatch.setattr(jobs, "_MAINTENANCE_S", 0.2)
    session = fill(database.session())
    rows(session, "SET view_rewrite = off")
    return session


@pytest.mark.slow
@pytest.mark.sql
def test_writers_of_one_group_wait_neither_for_each_other_nor_for_a_compaction(database, session):
    other, (delta,) = database.session(), stored(database, "delta")
    rows(other, "SET lock_timeout = '60s'")  # A wait for the open transaction would never end.
    rows(
        session,
        "BEGIN",
        "UPDATE t SET v = v + 100 WHERE id = 2",
        "INSERT INTO t VALUES (30, 0, 1), (32, 0, 1)",
    )
    rows(other, "UPDATE t SET v = v + 200 WHERE id = 4", "REFRESH MATERIALIZED VIEW m")
    assert rows(other, "SELECT total FROM m WHERE k = 0") == [(290,)]
    assert rows(session, "SELECT total FROM m WHERE k = 0") == [(392,)]
    rows(session, "COMMIT")
    until(lambda: rows(other, f"FROM {delta}") == [])
    assert_current(other, "m", TOTALS)
    assert rows(other, "SELECT table_name, kind, error FROM duckraft.jobs") == [("m", "compaction", None)]


@pytest.mark.sql
@pytest.mark.slow
def test_a_join_equals_its_query_while_both_sides_change(database, session):
    sql = "SELECT u.w, count(*) AS n, max(t.v) AS most FROM t JOIN u USING (k) GROUP BY ALL"
    rows(
        session, "CREATE TABLE u (k INT PRIMARY KEY, w INT) REFERENCE", "INSERT INTO u VALUES (0, 0), (1, 1)"
    )
    create(session, "j", sql)
    is_over = threading.Event()

    def write(change):
        own, turn = database.session(), 0
        while not is_over.wait(0.01):
            own.execute(change.format(turn := turn + 1))

    changes = (
        "UPDATE t SET k = 1 - k, v = {0} % 7 WHERE id = {0} % 20",
        "UPDATE u SET w = {0} % 3 WHERE k = {0} % 2",
    )
    with ThreadPoolExecutor() as pool:
        writers = [pool.submit(write, one) for one in changes]
        try:
            for _ in range(10):
                assert (
                    rows(session, f"(FROM j EXCEPT ALL ({sql})) UNION ALL (({sql}) EXCEPT ALL FROM j)") == []
                )
        finally:
            is_over.set()
        for writer in writers:
            writer.result()
    assert_current(session, "j", sql)


@pytest.mark.sql
@pytest.mark.slow_except(2)
@pytest.mark.parametrize(
    "statements",
    [
        ["ALTER TABLE t ALTER v TYPE INT USING v + 1"],
        ["ALTER TABLE t ALTER v TYPE BIGINT"],
        ["ALTER TABLE t ADD w INT DEFAULT 3", "ALTER TABLE t RENAME v TO x", "ALTER TABLE t RENAME w TO v"],
        ["BEGIN", "DELETE FROM t WHERE id < 9", "ALTER TABLE t ADD w INT", "DELETE FROM t", "ROLLBACK"],
        [
            "BEGIN",
            "DELETE FROM t WHERE id > 9",
            "ALTER TABLE t ADD CHECK (v < 99)",
            "UPDATE t SET v = 2",
            "COMMIT",
        ],
        ["CREATE OR REPLACE TABLE t AS SELECT 1 AS id, 5 AS k, 7 AS v"],
        ["ALTER TABLE t RENAME TO u", "DELETE FROM u WHERE id = 3", "ALTER TABLE u RENAME TO t"],
        ["BEGIN", "DELETE FROM t WHERE id < 9", "CREATE TABLE other (a INT)", "DELETE FROM t", "ROLLBACK"],
        ["BEGIN", "ALTER TABLE t DROP v", "DELETE FROM t WHERE id < 9", "ROLLBACK"],
        ["BEGIN", "DELETE FROM t WHERE id < 9", "CREATE TABLE other (a INT)", "COMMIT"],
        ["BEGIN", "DELETE FROM t WHERE id < 9", "PREPARE TRANSACTION 'p'", "COMMIT PREPARED 'p'"],
        ["ALTER TABLE t SHARD BY HASH (id) SHARDS 6"],
        [f"DROP SCHEMA {SCHEMA} CASCADE"],
    ],
    ids="; ".join,
)
def test_a_view_is_correct_immediately_and_its_state_is_rebuilt_soon_after(database, session, statements):
    rows(session, "UPDATE t SET v = 50 WHERE id = 1", *statements, "UPDATE t SET v = v + 1 WHERE id = 1")
    assert rows(session, "FROM m ORDER BY k") == rows(session, f"{TOTALS} ORDER BY k")
    until(lambda: is_stored(session, "m") and len(stored(database)) == 2)
    assert_current(session, "m", TOTALS)


@pytest.mark.slow
@pytest.mark.sql
def test_it_is_created_in_a_transaction_renamed_listed_and_dropped_without_a_trace(database, session):
    rows(session, "BEGIN", "CREATE INCREMENTAL MATERIALIZED VIEW n (a) AS SELECT v FROM t WHERE v > 18")
    assert rows(session, "FROM n") == [(19,)]
    rows(
        session,
        "COMMIT",
        "ALTER MATERIALIZED VIEW n RENAME TO o",
        "COMMENT ON MATERIALIZED VIEW o IS 'large'",
    )
    until(lambda: is_stored(session, "o"))
    dump = "\n".join(sql for (sql,) in rows(session, "SELECT sql FROM duckraft.definitions"))
    assert ("""ALTER VIEW "main"."o" SET (incremental = 'true')""" in dump, SCHEMA in dump) == (True, False)
    listed = "SELECT matviewname, ispopulated FROM pg_matviews ORDER BY 1"
    assert rows(session, "SET dialect = 'postgresql'", listed) == [("m", True), ("o", True)]
    rows(session, "DROP MATERIALIZED VIEW m, o")
    until(lambda: not stored(database))


@pytest.mark.sql
def test_a_query_that_fails_creates_nothing(database, session):
    with pytest.raises(Error, match="convert"):
        create(session, "n", "SELECT CAST(v || 'x' AS INT) FROM t")
    assert list(database.catalog.options) == [("main", "m")]
    until(lambda: len(stored(database)) == 2)


@pytest.mark.slow
def test_it_survives_reopening_and_a_restore(tmp_path):
    with Database.open(tmp_path / "data") as database:
        session = fill(database.session())
        rows(session, f"SET GLOBAL archive = '{tmp_path / 'archive'}'", "DELETE FROM t WHERE id > 15")
        rows(session, "REFRESH MATERIALIZED VIEW m", "UPDATE t SET v = 99 WHERE id = 1")
    restore(str(tmp_path / "archive"), tmp_path / "restored")
    for name in ("data", "restored"):
        with Database.open(tmp_path / name) as database:
            assert rows(database.session(), "SELECT n, most FROM m ORDER BY k") == [(8, 14), (8, 99)]
            assert_current(database.session(), "m", TOTALS)


@pytest.mark.slow
@pytest.mark.parametrize("count", [500, 300_000])
def test_batches_and_loads_reach_all_views_through_the_wal(tmp_path, count):
    views = {"m": TOTALS, "n": "SELECT count(*) FROM t", "o": "SELECT sum(id), count(v) FROM t"}
    with Database.open(tmp_path / "data") as database:
        session = fill(database.session())
        for name in "no":
            create(session, name, views[name])
        rows(session, f"SET GLOBAL archive = '{tmp_path / 'archive'}'")
        rows(session, f"INSERT INTO t (v, id) SELECT range / 3, range + 100 FROM range({count})")
        rows(session, "BEGIN", f"INSERT INTO t (id, k) SELECT -1 - range, '7' FROM range({count})")
        assert rows(session, "FROM n") == [(20 + 2 * count,)]
        rows(session, "COMMIT")
    restore(str(tmp_path / "archive"), tmp_path / "restored")
    for folder in ("data", "restored"):
        with Database.open(tmp_path / folder) as database:
            for name, sql in views.items():
                assert_current(database.session(), name, sql)


@pytest.mark.slow
@pytest.mark.sql
def test_the_state_outlives_ddl_that_leaves_its_columns_alone(database, session, monkeypatch):
    monkeypatch.setattr(jobs, "_WAIT_MAX_S", 60)
    tables = stored(database)
    alterations = [
        *(
            "ADD w INT DEFAULT 1",
            "ALTER w TYPE TEXT",
            "RENAME w TO x",
            "DROP x",
            "ADD r DOUBLE DEFAULT random()",
        ),
        *(
            "ALTER v SET DEFAULT 0",
            "ALTER v SET NOT NULL",
            "ADD CONSTRAINT c CHECK (v >= 0)",
            "DROP CONSTRAINT c",
        ),
        *("ADD UNIQUE (r)", "SET SORTED BY (k)"),
    ]
    others = ["CREATE UNIQUE INDEX i ON t (id, v)", "DROP INDEX i", "COMMENT ON COLUMN t.v IS 'value'"]
    for sql in [*(f"ALTER TABLE t {text}" for text in alterations), *others]:
        rows(session, sql, "UPDATE t SET v = v + 1 WHERE id < 3")
        assert (is_stored(session, "m"), stored(database)) == (True, tables), sql
        assert rows(session, "FROM m ORDER BY k") == rows(session, f"{TOTALS} ORDER BY k"), sql


@pytest.mark.slow
def test_a_view_that_fails_to_bind_during_ddl_keeps_its_tables(database, monkeypatch):
    session, gateway = fill(database.session()), database.gateway
    views = IncrementalViews(gateway)

    def unbindable(*_):
        raise ProgrammingError('column "w" does not exist')

    with gateway.write_lock, monkeypatch.context() as patch:
        patch.setattr(storage, "analyze", unbindable)
        assert views.all() == {}
    assert list(views.all()) == [("main", "m")]
    assert (maintenance.obsolete_tables(gateway), is_stored(session, "m")) == ([], True)


@pytest.mark.slow
def test_a_second_builder_leaves_the_deltas_to_the_state_of_the_first(database, monkeypatch):
    monkeypatch.setattr(jobs, "_MAINTENANCE_S", 60)
    session, create_table = fill(database.session()), maintenance._create
    rows(session, "SET view_rewrite = off", "ALTER TABLE t ALTER v TYPE BIGINT")

    def overtaken(gateway, builder, name, *more):
        if name.endswith("_new"):
            monkeypatch.setattr(maintenance, "_create", create_table)
            rows(session, "REFRESH MATERIALIZED VIEW m", "DELETE FROM t WHERE id < 5")
        create_table(gateway, builder, name, *more)

    monkeypatch.setattr(maintenance, "_create", overtaken)
    maintenance.maintain(database.gateway, database.session(), ("main", "m"))
    assert_current(session, "m", TOTALS)


@pytest.mark.slow
@pytest.mark.sql("distributed")
@pytest.mark.parametrize("is_interrupted", [False, True])
def test_a_refresh_meets_a_build_whose_last_step_has_reached_only_one_group(
    database, monkeypatch, is_interrupted
):
    monkeypatch.setattr(jobs, "_MAINTENANCE_S", 60)
    sql, session = "SELECT id, sum(v) AS total FROM t GROUP BY id", database.session()
    rows(
        session,
        "CREATE TABLE t SHARD BY HASH (id) AS SELECT range::INT AS id, range::INT AS v FROM range(20)",
    )
    create(session, "m", sql)
    rows(session, "SET view_rewrite = off", "ALTER TABLE t ALTER v TYPE BIGINT")
    refresh, refreshes, is_waiting = (
        partial(rows, session, "REFRESH MATERIALIZED VIEW m"),
        [],
        threading.Event(),
    )
    finish = schema_changes.finish

    def reach(point):
        if point == "ddl-forwarded":
            monkeypatch.setattr(crashpoints, "reach", lambda _: None)
            if is_interrupted:
                raise OperationalError("interrupted")
            monkeypatch.setattr(schema_changes, "finish", lambda context: is_waiting.set() or finish(context))
            refreshes.append(pool.submit(refresh))
            until(lambda: is_waiting.is_set() or refreshes[0].done())

    monkeypatch.setattr(crashpoints, "reach", reach)
    with ThreadPoolExecutor(1) as pool:
        with pytest.raises(OperationalError, match="interrupted") if is_interrupted else nullcontext():
            maintenance.maintain(database.gateway, database.session(), ("main", "m"))
        (pool.submit(refresh) if is_interrupted else refreshes[0]).result()
    assert_current(session, "m", sql)


@pytest.mark.slow
@pytest.mark.sql
@pytest.mark.parametrize("step", ["fold", "build"])
def test_a_refresh_starts_again_if_ddl_has_made_its_tables_obsolete(database, monkeypatch, step):
    monkeypatch.setattr(jobs, "_MAINTENANCE_S", 60)
    session, other, fold = fill(database.session()), database.session(), maintenance._fold
    change = "DELETE FROM t WHERE id < 5" if step == "fold" else "ALTER TABLE t ALTER k TYPE BIGINT"
    rows(session, "SET view_rewrite = off", change)

    def overtaken(*arguments, **options):
        monkeypatch.setattr(maintenance, "_fold", fold)
        rows(other, "ALTER TABLE t ALTER v TYPE BIGINT")
        maintenance.drop(other, maintenance.obsolete_tables(database.gateway))
        return fold(*arguments, **options)

    monkeypatch.setattr(maintenance, "_fold", overtaken)
    rows(session, "REFRESH MATERIALIZED VIEW m")
    assert maintenance._fold is fold
    assert_current(session, "m", TOTALS)


@pytest.mark.slow
@pytest.mark.sql("distributed")
def test_each_group_stores_and_answers_its_own_part_of_a_view_by_the_shard_key(database, session):
    sql = "SELECT tenant, count(*) AS n, max(v) FROM orders GROUP BY 1"
    rows(
        session,
        "CREATE TABLE orders SHARD BY HASH (tenant) AS SELECT range % 20 AS tenant, range AS v FROM range(99)",
    )
    create(session, "totals", sql)
    for change in (
        "DELETE FROM orders WHERE v > 90",
        "ALTER TABLE orders SHARD BY RANGE (tenant) (VALUES LESS THAN (7), VALUES LESS THAN (11), MAXVALUE)",
    ):
        rows(
            session,
            change,
            "UPDATE orders SET tenant = tenant + 1 WHERE v < 30",
            "REFRESH MATERIALIZED VIEW totals",
        )
        (storage,) = incremental_views(database.gateway).get(("main", "totals")).cores
        assert len(storage.groups) > 1
        for group in storage.groups:
            there = database.gateway.groups.databases[group].session()
            assert sorted(rows(there, f"SELECT k0, n, s0 FROM pg_incremental.{storage.state}")) == sorted(
                rows(there, sql)
            )
        assert_current(session, "totals", sql)
        for tenant, *totals in rows(session, "FROM totals LIMIT 4"):
            assert rows(session, f"SELECT count(*), max(v) FROM orders WHERE tenant = {tenant}") == [
                tuple(totals)
            ]
            assert storage.state in session.context.execution.routed_sql


@pytest.mark.sql("distributed")
@pytest.mark.parametrize(
    ("sql", "is_routed"),
    [
        ("SELECT tenant AS k, max(v) FROM orders GROUP BY 1 HAVING count(*) > 1", True),
        ("SELECT v AS k, tenant, count(*) FROM orders GROUP BY ALL", False),
        ("SELECT tenant + 1 AS k, count(*) FROM orders GROUP BY tenant", False),
        ("SELECT tenant AS k, sum(count(*)) OVER () FROM orders GROUP BY 1", False),
        ("SELECT tenant AS k, count(*) FROM orders GROUP BY 1 ORDER BY 1 LIMIT 2", False),
    ],
)
@pytest.mark.slow_except(1)
def test_a_read_of_a_view_by_its_shard_key_goes_to_one_group(session, sql, is_routed):
    rows(
        session,
        "CREATE TABLE orders SHARD BY HASH (tenant) AS SELECT range % 20 AS tenant, range AS v FROM range(99)",
    )
    create(session, "totals", sql)
    rows(session, "DELETE FROM orders WHERE v > 82")
    expected = rows(session, sql)
    for key in range(5):
        assert rows(session, f"FROM totals WHERE k = {key}") == [row for row in expected if row[0] == key]
        assert bool(session.context.execution.routed_sql) == is_routed
    rows(session, "BEGIN ISOLATION LEVEL SERIALIZABLE")  # It cannot read the stored rows.
    assert rows(session, "FROM totals WHERE k = 1") == [row for row in expected if row[0] == 1]


@pytest.mark.sql("distributed")
def test_a_state_from_before_co_location_is_replaced(database, session, monkeypatch):
    sql = "SELECT tenant, count(*) FROM orders GROUP BY 1"
    rows(session, "CREATE TABLE orders SHARD BY HASH (tenant) AS SELECT range % 20 AS tenant FROM range(99)")
    with monkeypatch.context() as earlier:
        earlier.setattr(Core, "is_by_shard_key", False)
        create(session, "totals", sql)
        (old,) = incremental_views(database.gateway).get(("main", "totals")).cores
    rows(
        session,
        "INSERT INTO orders VALUES (1)",
        "CREATE SCHEMA next_version",
        "DELETE FROM orders WHERE tenant = 2",
    )
    assert_equal(session, "totals", sql)
    rows(session, "REFRESH MATERIALIZED VIEW totals")
    assert_current(session, "totals", sql)
    assert old.state not in str(rows(session, "EXPLAIN FROM totals"))
