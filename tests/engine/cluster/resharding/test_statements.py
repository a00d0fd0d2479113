"""Resharding statements change the layout of local tables, and reject invalid requests."""

from __future__ import annotations

import itertools

import pytest

from duckraft.engine.cluster.resharding import planner
from duckraft.engine.database import Database
from duckraft.engine.gateway.services.sessions import Client
from tests.engine.cluster.distributed.in_process import InProcess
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

LAYOUTS = [
    "SHARD BY HASH (id) SHARDS 3",
    "SHARD BY CONSISTENT HASH (s, id) SHARDS 2",
    f"SHARD BY {RANGES}",
    "SHARD BY DIRECTORY (v) (SHARD 0 VALUES (1, 2, NULL), SHARD 1 VALUES (3), DEFAULT SHARD 2)",
    "SHARD BY EVENLY SHARDS 3",
    "REFERENCE",
]
DIRECTORY = "SHARD BY DIRECTORY (id) (SHARD 0 VALUES (1, 2, 3, 4), SHARD 1 VALUES (5), DEFAULT SHARD 2)"


def shard_contents(session) -> list[tuple]:
    return rows(session, "SELECT holds, rows FROM duckraft.shards WHERE table_name = 't' ORDER BY shard")


@pytest.mark.slow
@pytest.mark.parametrize(("before", "after"), list(itertools.permutations(LAYOUTS, 2)))
def test_any_strategy_becomes_any_other(database, before, after):
    session = database.session()
    session.execute(f"CREATE TABLE t (id BIGINT, v INTEGER, s VARCHAR) {before}")
    session.execute("INSERT INTO t SELECT i % 700, nullif(i % 7, 0), 'x' || i % 700 FROM range(1000) r(i)")
    expected = rows(session)
    session.execute(f"CREATE TABLE like_it (id BIGINT, v INTEGER, s VARCHAR) {after}")
    clause = database.sharding.table("like_it").clause

    session.execute(f"ALTER TABLE t {after} REVERSIBLE FOR '0'")

    assert (rows(session), database.sharding.table("t").clause) == (expected, clause)
    check_row_placement(database)
    assert shards_with_table(database) == set(database.catalog.table("main", "t").placements)


@pytest.mark.slow
def test_texts_and_blobs_inside_of_other_values_move_too(database):
    session = database.session()
    values = "[range::VARCHAR] AS l, {'b': 'x'::BLOB} AS s, range::JSON AS j, '01'::BIT AS b, 1.5 AS d"
    session.execute(
        f"CREATE TABLE t SHARD BY HASH (k) SHARDS 2 AS SELECT range AS k, {values} FROM range(50)"
    )
    before = session.execute("FROM t ORDER BY k").fetchall()
    session.execute("ALTER TABLE t SHARDS 3")
    assert session.execute("FROM t ORDER BY k").fetchall() == before


@pytest.mark.slow
def test_the_full_table_definition_is_preserved(database):
    session = database.session()
    for sql in (
        'CREATE SCHEMA "my s"',
        "CREATE TYPE mood AS ENUM ('sad', 'ok')",
        "CREATE SEQUENCE ids",
        "CREATE TABLE \"my s\".\"T t\" (id BIGINT DEFAULT nextval('ids') PRIMARY KEY, m mood DEFAULT 'ok',"
        " s VARCHAR COLLATE NOCASE NOT NULL, twice BIGINT AS (id * 2),"
        " CONSTRAINT small CHECK (id < 9), UNIQUE (id, s))",
        'CREATE INDEX by_s ON "my s"."T t" (lower(s))',
        'CREATE UNIQUE INDEX by_m ON "my s"."T t" (m, id)',
        "COMMENT ON TABLE \"my s\".\"T t\" IS 'it''s'",
        'COMMENT ON COLUMN "my s"."T t".s IS \'text\'',
        "COMMENT ON INDEX \"my s\".by_s IS 'index'",
        'CREATE VIEW seen AS FROM "my s"."T t"',
        "CREATE USER ann",
        'GRANT SELECT ON "my s"."T t" TO ann',
        "INSERT INTO \"my s\".\"T t\" (s) VALUES ('a'), ('B')",
    ):
        session.execute(sql)
    lists = [
        "SELECT sql, comment FROM duckdb_tables()",
        "SELECT sql, comment FROM duckdb_indexes()",
        "SELECT column_name, comment, column_default FROM duckdb_columns() WHERE NOT internal",
        "SELECT constraint_name, constraint_text FROM duckdb_constraints()",
        "FROM duckraft.grants",
        "FROM seen WHERE s IN ('A', 'b')",
    ]
    expected = [rows(session, f"{sql} ORDER BY ALL") for sql in lists]

    session.execute('ALTER TABLE "my s"."T t" SHARD BY RANGE (id) (VALUES LESS THAN (2), MAXVALUE)')

    assert [rows(session, f"{sql} ORDER BY ALL") for sql in lists] == expected
    assert rows(session, 'INSERT INTO "my s"."T t" (s) VALUES (\'c\') RETURNING id, m') == [(3, "ok")]
    assert expect_error(session, 'INSERT INTO "my s"."T t" (id, s) VALUES (1, \'d\')').sqlstate == "23505"
    assert expect_error(session, 'INSERT INTO "my s"."T t" (id, s) VALUES (9, \'d\')').sqlstate == "23514"


@pytest.mark.slow
@pytest.mark.usefixtures("legacy")
def test_tables_with_foreign_keys_move_together(database, monkeypatch):
    session = session_with_table(database)
    create_legacy_table(
        session,
        "CREATE TABLE child (parent BIGINT REFERENCES t (id), n INTEGER) SHARD BY HASH (parent) SHARDS 2",
    )
    session.execute("INSERT INTO child SELECT i // 2, i FROM range(1000) r(i)")
    with paused_before(monkeypatch, "digests") as reach:
        session.execute("ALTER TABLE child SHARDS 3 NOWAIT")
        reach()
        session.execute("UPDATE t SET v = -1 WHERE id < 100")
        session.execute("DELETE FROM child WHERE parent = 7")
        session.execute("DELETE FROM t WHERE id = 7")
    expected = [rows(session), rows(session, "FROM child ORDER BY ALL")]

    assert rows(session, "WAIT FOR TASK 1")[0][1] == "t, child"

    assert [rows(session), rows(session, "FROM child ORDER BY ALL")] == expected
    assert database.sharding.table("t").colocated_with == ("child",)
    assert expect_error(session, "INSERT INTO child VALUES (7, 0)").sqlstate == "23503"


@pytest.mark.slow
def test_colocated_tables_move_by_cascade_or_follow_later(database):
    session = session_with_table(database)
    session_with_table(database, name="u")
    session.execute("ALTER TABLE t SHARDS 3 CASCADE")
    assert database.sharding.table("t").colocated_with == ("u",)

    session.execute("ALTER TABLE t SHARDS 4")
    assert "no longer be co-located with u" in session.take_notices()[0].message
    session.execute("ALTER TABLE u COLOCATE WITH t")

    assert database.sharding.table("t").colocated_with == ("u",)
    assert rows(session, "SELECT count(*) FROM t JOIN u USING (id, v, s)") == [(1000,)]


@pytest.mark.slow
def test_a_table_can_move_onto_shards_that_it_already_uses(database):
    session = session_with_table(database)
    session_with_table(database, "SHARD BY HASH (id) SHARDS 3", "u")
    expected = rows(session)

    session.execute("ALTER TABLE t COLOCATE WITH u")

    assert (rows(session), shards_with_table(database)) == (expected, {0, 1, 2})
    assert database.sharding.table("t").colocated_with == ("u",)


@pytest.mark.slow
def test_a_reference_table_is_not_hidden_by_its_shadow(database, monkeypatch):
    session = session_with_table(database, "REFERENCE")
    session_with_table(database, name="u")
    with paused_before(monkeypatch, "fill") as reach:
        session.execute("ALTER TABLE t SHARD BY HASH (id) SHARDS 2 NOWAIT")
        reach()
        session_with_table(database, "SHARD BY HASH (id) SHARDS 6", "w")
        for other, key in itertools.product("uw", range(12)):
            assert rows(session, f"SELECT t.s FROM {other} o JOIN t ON t.id = o.v WHERE o.id = {key}") == [
                (f"x{key % 10}",)
            ]
    session.execute("WAIT FOR TASK 1")
    assert database.sharding.table("t").colocated_with == ("u",)


@pytest.mark.slow
def test_consistent_hash_copies_only_the_rows_that_move(database):
    session = session_with_table(database, "SHARD BY CONSISTENT HASH (id) SHARDS 4")
    expected = rows(session)

    ((*_, copied, moved, _, _),) = rows(session, "ALTER TABLE t SHARDS 5")

    assert copied == moved == shard_contents(session)[4][1] < 250
    assert (rows(session), database.catalog.table("main", "t").placements) == (expected, (0, 1, 2, 3, 4))
    check_row_placement(database)


@pytest.mark.slow
def test_shards_that_would_take_long_to_trim_are_written_again(database, monkeypatch):
    monkeypatch.setattr(planner, "TRIM_S", 0)
    session = session_with_table(database, f"SHARD BY {RANGES}")
    assert rows(session, "SPLIT SHARD 1 OF t AT (500)")[0][3:5] == (300, 100)
    assert database.catalog.table("main", "t").placements == (0, 3, 4, 2)
    assert shards_with_table(database) == {0, 2, 3, 4}


@pytest.mark.slow_except(4)
@pytest.mark.parametrize(
    ("clause", "sql", "expected"),
    [
        (f"SHARD BY {RANGES}", "SPLIT SHARD 2 OF t", [300, 300, 200, 200]),
        (f"SHARD BY {RANGES}", "SPLIT SHARD 0 OF t AT (50 * 2)", [100, 200, 300, 400]),
        (f"SHARD BY {RANGES}", "MERGE SHARDS 2, 1 OF t", [300, 700]),
        (f"SHARD BY {RANGES}", "ALTER TABLE t ADD BOUND (5000)", [300, 300, 400, 0]),
        (f"SHARD BY {RANGES}", "ALTER TABLE t DROP BOUND (300)", [600, 400]),
        (f"SHARD BY {RANGES}", "ALTER TABLE t MOVE BOUND (600) TO (650);", [300, 350, 350]),
        ("SHARD BY RANGE (id) (VALUES LESS THAN (1000))", "ALTER TABLE t ADD BOUND (2000)", [1000, 0]),
        (DIRECTORY, "ALTER TABLE t MOVE VALUES (1, 2) TO SHARD 1", [2, 3, 995]),
        (DIRECTORY, "ALTER TABLE t ADD VALUES (7, NULL) TO SHARD 3", [4, 1, 994, 1]),
        (DIRECTORY, "SPLIT SHARD 0 OF t", [2, 1, 995, 2]),
        (DIRECTORY, "MERGE SHARDS 2, 0 OF t", [1, 999]),
    ],
)
def test_parts_change(database, clause, sql, expected):
    session = session_with_table(database, clause)
    before = rows(session)
    session.execute(sql)
    assert ([count for _, count in shard_contents(session)], rows(session)) == (expected, before)
    check_row_placement(database)


@pytest.mark.slow
def test_a_bound_beyond_all_rows_copies_none(database):
    session = session_with_table(database, f"SHARD BY {RANGES}")
    assert rows(session, "ALTER TABLE t ADD BOUND (5000)")[0][3] == 0
    assert database.catalog.table("main", "t").placements == (0, 1, 2, 3)


def test_check_reports_and_changes_nothing(database):
    session = session_with_table(database, f"SHARD BY {RANGES}")
    before = database.catalog
    ((task, tables, layout, copied, moved, size, seconds),) = rows(session, "MERGE SHARDS 0, 1 OF t CHECK")
    assert (task, tables, copied, moved) == (None, "t", 600, 300)
    assert layout == "SHARD BY RANGE (id) (VALUES LESS THAN (600), MAXVALUE)"
    assert size > 600 * 12
    assert seconds > 0
    assert database.catalog is before


@pytest.mark.slow_except(9)
@pytest.mark.parametrize(
    ("sql", "sqlstate"),
    [
        ("ALTER TABLE nothing SHARDS 2", "42P01"),
        ("ALTER TABLE t SHARD BY HASH (nothing)", "42703"),
        ("ALTER TABLE t SHARD BY HASH (v)", "0A000"),
        ("ALTER TABLE t SHARD BY EVENLY", "0A000"),
        ("ALTER TABLE t SHARD BY HASH (id) SHARDS 0", "22023"),
        ("ALTER TABLE t SHARDS 7", "42P17"),
        ("ALTER TABLE t SHARDS 3 REPLICATION SYNC", "42601"),
        ("ALTER TABLE t SHARD BY HASH (id) QUICKLY", "42601"),
        ("ALTER TABLE t SHARD BY HASH (id) REVERSIBLE FOR 'ever'", "22023"),
        ("ALTER TABLE t REFERENCE REVERSIBLE FOR '1h'", "0A000"),
        ("ALTER TABLE t SHARD BY RANGE (id) (VALUES LESS THAN (10))", "23514"),
        ("ALTER TABLE t SHARD BY RANGE (id) (VALUES LESS THAN (10)) CHECK", "23514"),
        ("ALTER TABLE t ON GROUPS (east)", "42704"),
        ("ALTER TABLE t ADD BOUND (300)", "42P17"),
        ("ALTER TABLE t ADD BOUND (1, 2)", "42P17"),
        ("ALTER TABLE t ADD BOUND ('many')", "22P02"),
        ("ALTER TABLE t DROP BOUND (301)", "42704"),
        ("ALTER TABLE t MOVE BOUND (300) TO (700)", "42P17"),
        ("ALTER TABLE t MOVE VALUES (1) TO SHARD 0", "42P17"),
        ("SPLIT SHARD 3 OF t", "22023"),
        ("SPLIT SHARD 0 OF t AT (400)", "22023"),
        ("SPLIT t", "42601"),
        ("MERGE SHARDS 0, 2 OF t", "22023"),
        ("MERGE SHARDS 1, 1 OF t", "22023"),
        ("MOVE SHARD 0 OF t TO n2", "55000"),
        ("CONFIRM TASK 5", "42704"),
        ("WAIT FOR TASK 5", "42704"),
        ("RESHARD STEP", "42501"),
    ],
)
def test_an_invalid_request_leaves_the_table_unchanged(database, sql, sqlstate):
    session = session_with_table(database, f"SHARD BY {RANGES}")
    before = database.catalog.table("main", "t")
    assert expect_error(session, sql).sqlstate == sqlstate
    assert (database.catalog.table("main", "t"), shards_with_table(database)) == (before, {0, 1, 2})
    assert not database.catalog.resharding.unfinished


@pytest.mark.parametrize(
    "defined",
    [
        "CREATE TABLE t (id INT PRIMARY KEY, up INT REFERENCES t (id)) REFERENCE",
        "CREATE TABLE t (id INT, n INT, up INT, PRIMARY KEY (id, n), FOREIGN KEY (id, up) REFERENCES t (id, n))"
        " SHARD BY HASH (id)",
    ],
)
@pytest.mark.usefixtures("legacy")
def test_foreign_keys_that_prevent_the_move_are_named(session, defined):
    create_legacy_table(session, defined)
    assert "foreign key" in expect_error(session, "ALTER TABLE t SHARD BY HASH (id) SHARDS 7").message


@pytest.mark.slow
def test_cross_shard_keys_carry_over_as_of_the_switch(database, monkeypatch):
    session = session_with_table(database)
    session.execute("CREATE TABLE child (id BIGINT PRIMARY KEY, t BIGINT REFERENCES t ON DELETE CASCADE)")
    session.execute("INSERT INTO child SELECT i, i // 2 FROM range(100) r(i)")
    with paused_before(monkeypatch, "digests") as reach:
        session.execute("ALTER TABLE child SHARDS 2 NOWAIT")
        reach()
        session.execute("DELETE FROM t WHERE id < 10")
        session.execute("ALTER TABLE t RENAME TO parent")
        session.execute("ALTER TABLE child ADD UNIQUE (t, id) DEFERRABLE")
    session.execute("WAIT FOR TASK 1")
    assert len(database.catalog.table("main", "child").global_keys) == 1
    session.execute("ALTER TABLE parent ADD UNIQUE (s)")
    session.execute("ALTER TABLE parent SHARD BY RANGE (id) (VALUES LESS THAN (20), MAXVALUE)")
    assert expect_error(session, "INSERT INTO parent VALUES (-1, 0, 'x999')").sqlstate == "23505"
    assert expect_error(session, "INSERT INTO child VALUES (0, 0)").sqlstate == "23503"
    session.execute("DELETE FROM parent WHERE s = 'x10'")
    assert rows(session, "SELECT count(*), min(t) FROM child") == [(78, 11)]


def test_a_no_op_starts_no_task(database):
    session = session_with_table(database)
    assert rows(session, "ALTER TABLE t SHARDS 2") == rows(session, "ALTER TABLE IF EXISTS u SHARDS 2") == []
    assert rows(session, "REBALANCE") == rows(session, "SHOW TASKS") == []


def test_resharding_is_rejected_in_a_transaction(database):
    session = session_with_table(database)
    session.execute("BEGIN")
    assert expect_error(session, "ALTER TABLE t SHARDS 3").sqlstate == "25001"


def test_columns_may_be_named_like_resharding_keywords(session):
    session.execute("CREATE TABLE t (id INT)")
    session.execute("ALTER TABLE t ADD bound INT")
    session.execute("ALTER TABLE t DROP bound")
    assert rows(session, "SHOW TASKS") == []


def test_owners_reshard_their_own_tables_and_operators_any_table(database):
    session = database.session()
    for sql in ("CREATE USER ann", "CREATE USER bob", "CREATE USER op", "GRANT DEFINE ON SYSTEM TO ann"):
        session.execute(sql)
    session.execute("GRANT OPERATE ON SYSTEM TO op")
    ann, bob, op = (database.session(Client(name, "postgres")) for name in ("ann", "bob", "op"))
    ann.execute(f"CREATE TABLE t (id BIGINT) SHARD BY {RANGES}")
    session.execute("CREATE TABLE secret AS SELECT 7 AS k")

    assert expect_error(bob, "ALTER TABLE t ADD BOUND (5)").sqlstate == "42501"
    assert expect_error(ann, "ALTER TABLE t ADD BOUND ((FROM secret))").sqlstate == "42501"
    assert expect_error(ann, "SPLIT SHARD 0 OF t AT (5)").sqlstate == "42501"
    with pytest.raises(Exception, match="RESHARD STEP is reserved for internal use"):
        op.execute("RESHARD STEP ?", [b""])
    op.execute("SPLIT SHARD 0 OF t AT (5)")
    ann.execute("ALTER TABLE t SHARD BY HASH (id)")
    assert expect_error(bob, "REVERSE TASK 2").sqlstate == "42501"
    ann.execute("REVERSE TASK 2")
    assert state(session, 2) == "reversed"


@pytest.mark.slow
def test_groups_with_different_shards_report_that_the_old_layout_is_not_retained(home, groups):
    groups["west"].close()
    groups["west"] = Database.open(None, shards=3)
    home.gateway.groups = InProcess(groups)
    session = session_with_table(home, "SHARD BY HASH (id) ON GROUPS (east, west)")
    assert expect_error(session, "ALTER TABLE t SHARDS 4 REVERSIBLE FOR '1h'").sqlstate == "0A000"
    session.execute("ALTER TABLE t SHARD BY CONSISTENT HASH (id) SHARDS 2")
    assert "cannot keep the old layout" in session.take_notices()[0].message
    assert state(session) == "done"
    session.execute("ALTER TABLE t SHARD BY HASH (id)")
    assert state(session, 2) == "reversible"
