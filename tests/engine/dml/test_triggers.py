"""Triggers fire once and atomically with their statement on every path. Writing CTEs share one transaction."""

from __future__ import annotations

import shutil
import threading
from pathlib import Path

import pytest

import duckraft
from duckraft.engine.commands.describe import describe
from duckraft.engine.database import Database
from duckraft.engine.session import Session
from tests.engine.cluster.replication.in_process import Members
from tests.engine.gateway.support import contents, error_of, rows

pytestmark = pytest.mark.sql

TABLES = (
    "CREATE TABLE t (id INTEGER PRIMARY KEY, v INTEGER)",
    "CREATE TABLE log (what VARCHAR, id INTEGER, v INTEGER)",
)
COUNTING = "CREATE TRIGGER counting AFTER INSERT ON t INSERT INTO log SELECT 'count', NULL, count(*) FROM t"
COPYING = "CREATE TRIGGER copying AFTER INSERT ON t REFERENCING NEW TABLE AS n INSERT INTO log SELECT 'new', * FROM n"
LOG = "SELECT * FROM log ORDER BY ALL"


def run(session: Session, *statements: str) -> None:
    for sql in statements:
        session.execute(sql).close()


def fill(session: Session) -> None:
    run(session, *TABLES)


@pytest.fixture
def database(database_with) -> Database:
    return database_with(fill)


@pytest.mark.parametrize(
    ("sql", "count"),
    [
        ("INSERT INTO t VALUES (1, 1)", 1),
        ("INSERT INTO t VALUES (1, 1), (2, 2), (3, 3), (4, 4)", 4),
        ("INSERT INTO t VALUES " + ", ".join(f"({number}, 100000)" for number in range(3000)), 3000),
        ("INSERT INTO t SELECT range, 1 FROM range(5000)", 5000),
        ("INSERT INTO t SELECT 1, 1 WHERE false", 0),
        ("INSERT INTO t VALUES (1, 1), (2, 2) ON CONFLICT DO NOTHING", 2),
        ("COPY t FROM '{file}'", 3),
        ("EXPLAIN ANALYZE INSERT INTO t VALUES (1, 1)", 1),
        ("WITH one AS (INSERT INTO t VALUES (1, 1), (2, 2)) SELECT 1", 2),
    ],
    ids=lambda value: str(value)[:45],
)
def test_triggers_fire_once_on_every_path(session: Session, tmp_path: Path, sql: str, count: int) -> None:
    (tmp_path / "rows.csv").write_text("1,1\n2,2\n3,3\n")
    sql = sql.format(file=tmp_path / "rows.csv")
    run(session, sql, "DELETE FROM t", COUNTING, COPYING)  # Its shape is known before there are triggers.
    for begin, end in (("SELECT 1", "SELECT 1"), ("BEGIN", "COMMIT")):
        run(session, begin, sql, end)
        assert rows(session, "SELECT v FROM log WHERE what = 'count'") == [(count,)]
        assert rows(session, "SELECT id, v FROM log WHERE what = 'new' ORDER BY id") == rows(
            session, "FROM t ORDER BY id"
        )
        run(session, "DELETE FROM t", "DELETE FROM log")


@pytest.mark.slow
@pytest.mark.internals
def test_executemany_fires_for_each_set() -> None:
    with duckraft.connect() as connection:
        for sql in (*TABLES, COUNTING):
            connection.execute(sql)
        connection.executemany("INSERT INTO t VALUES (?, ?)", [(1, 1), (2, 2), (3, 3)])
        assert connection.execute("SELECT v FROM log ORDER BY v").fetchall() == [(1,), (2,), (3,)]


@pytest.mark.slow
def test_triggers_see_earlier_triggers_in_timing_and_name_order(session: Session) -> None:
    for name, timing in (("b", "AFTER"), ("A", "AFTER"), ("c", "BEFORE")):
        body = f"INSERT INTO log SELECT '{name}', (SELECT count(*) FROM log), count(*) FROM t"
        run(session, f"CREATE TRIGGER {name} {timing} INSERT ON t {body}")
    assert session.execute("INSERT INTO t VALUES (1, 1), (2, 2)").tag == "INSERT 0 2"
    assert rows(session, "FROM log ORDER BY id") == [("c", 0, 0), ("A", 1, 2), ("b", 2, 2)]


@pytest.mark.slow
def test_moved_rows_fire_only_update_triggers(session: Session) -> None:
    run(
        session,
        "INSERT INTO t SELECT range, range FROM range(6)",
        COPYING,
        "CREATE TRIGGER g AFTER UPDATE ON t REFERENCING OLD TABLE AS o NEW TABLE AS n"
        " INSERT INTO log SELECT 'moved', o.id, n.id FROM o JOIN n USING (v)",
        "CREATE TRIGGER of_v AFTER UPDATE OF v ON t INSERT INTO log VALUES ('v', 0, 0)",
    )
    returned = rows(session, "UPDATE t AS x SET id = id + ? WHERE v < 3 RETURNING x.id * 2", [10])
    assert sorted(returned) == [(20,), (22,), (24,)]
    assert rows(session, LOG) == [("moved", 0, 10), ("moved", 1, 11), ("moved", 2, 12)]


def test_truncate_fires_delete_triggers(session: Session) -> None:
    run(
        session,
        "CREATE TABLE u AS SELECT 1 AS id",
        "INSERT INTO t VALUES (1, 5), (2, 6)",
        "CREATE TRIGGER g AFTER DELETE ON t FOR EACH ROW INSERT INTO log VALUES ('gone', old.id, old.v)",
        "CREATE TRIGGER g AFTER DELETE ON u INSERT INTO log VALUES ('u', 0, 0)",
    )
    assert session.execute("TRUNCATE t, u").rowcount == 3
    assert rows(session, LOG) == [("gone", 1, 5), ("gone", 2, 6), ("u", 0, 0)]


def test_identical_rows_each_fire_a_row_trigger(session: Session) -> None:
    run(
        session,
        "CREATE SEQUENCE s",
        "CREATE TABLE numbered (n BIGINT DEFAULT nextval('s'), what VARCHAR)",
        "CREATE TRIGGER g AFTER INSERT ON log FOR EACH ROW INSERT INTO numbered VALUES (DEFAULT, new.what)",
        "CREATE TRIGGER h AFTER INSERT ON log FOR EACH ROW DELETE FROM t WHERE id = new.id AND what = 'a'",
        "INSERT INTO t VALUES (1, 1), (2, 2)",
        "INSERT INTO log VALUES ('a', 1, 1), ('a', 1, 1), ('a', 1, 1)",
    )
    assert rows(session, "FROM numbered ORDER BY n") == [(1, "a"), (2, "a"), (3, "a")]
    assert rows(session, "FROM t") == [(2, 2)]


@pytest.mark.slow
def test_values_of_every_type_reach_the_body_as_they_are(session: Session) -> None:
    run(
        session,
        "CREATE TABLE one AS FROM test_all_types() LIMIT 0",
        "CREATE TABLE other AS FROM one",
        "CREATE TRIGGER g AFTER INSERT ON one REFERENCING NEW TABLE AS n INSERT INTO other FROM n",
        "INSERT INTO one FROM test_all_types()",
    )
    texts = "SELECT COLUMNS(*)::VARCHAR FROM {} ORDER BY ALL"
    assert rows(session, texts.format("other")) == rows(session, texts.format("one")) != []


@pytest.mark.parametrize(
    ("trigger", "sql", "sqlstate"),
    [
        ("AFTER INSERT ON t INSERT INTO log VALUES ('a', 'no number', 1)", "INSERT INTO t VALUES (7, 7)", "22P02"),
        ("BEFORE INSERT ON t INSERT INTO log VALUES ('a', 1, 1)", "INSERT INTO t VALUES (1, 1)", "23505"),
        ("BEFORE INSERT ON t DELETE FROM log", "MERGE INTO t USING log USING (id) WHEN MATCHED THEN DELETE", "0A000"),
        ("AFTER INSERT ON t REFERENCING NEW TABLE AS n DELETE FROM log",
         "INSERT OR REPLACE INTO t VALUES (1, 2)", "0A000"),
        ("AFTER DELETE ON t REFERENCING OLD TABLE AS o DELETE FROM log", "DELETE FROM t RETURNING count(*)", "42803"),
        ("AFTER DELETE ON t FOR EACH ROW DELETE FROM log WHERE id = old.id", "DELETE FROM t RETURNING id", "0A000"),
        ("AFTER DELETE ON t DELETE FROM log",
         "WITH a AS (DELETE FROM t RETURNING v) SELECT (v || 'x')::INT FROM a", "22P02"),
        ("AFTER DELETE ON t DELETE FROM log", "FROM (WITH a AS (DELETE FROM t RETURNING v) FROM a)", "42000"),
    ],
)  # fmt: skip
def test_a_step_that_fails_leaves_nothing(
    database: Database, session: Session, trigger: str, sql: str, sqlstate: str
) -> None:
    run(
        session,
        "INSERT INTO t VALUES (1, 1)",
        "INSERT INTO log VALUES ('b', 1, 1)",
        f"CREATE TRIGGER g {trigger}",
    )
    before = contents(database)
    assert error_of(session, sql).sqlstate == sqlstate
    assert not session.in_transaction
    assert contents(database) == before
    assert rows(session, "SELECT table_name FROM system.main.duckdb_tables() WHERE temporary") == []


@pytest.mark.slow
def test_referential_actions_fire_triggers(session: Session) -> None:
    run(
        session,
        "CREATE TABLE child (id INTEGER, v INTEGER REFERENCES t ON DELETE CASCADE ON UPDATE CASCADE)",
        "INSERT INTO t VALUES (1, 1), (2, 2)",
        "INSERT INTO child VALUES (7, 1), (8, 2)",
        "CREATE TRIGGER d AFTER DELETE ON child FOR EACH ROW INSERT INTO log VALUES ('gone', old.id, old.v)",
        "CREATE TRIGGER u AFTER UPDATE ON child REFERENCING NEW TABLE AS n INSERT INTO log SELECT 'new', * FROM n",
        "DELETE FROM t WHERE id = 1",
        "UPDATE t SET id = 5",
    )
    assert rows(session, LOG) == [("gone", 7, 1), ("new", 8, 5)]


@pytest.mark.slow
def test_a_chain_may_come_back_to_a_table_for_another_event(session: Session) -> None:
    run(session, "CREATE TRIGGER g AFTER DELETE ON t INSERT INTO log VALUES ('a', 1, 1)")
    run(session, "CREATE TRIGGER g AFTER INSERT ON log INSERT INTO t VALUES (7, 7)", "DELETE FROM t")
    assert rows(session, "FROM t") == [(7, 7)]
    run(session, "CREATE TABLE u AS SELECT 1 AS id", "CREATE TRIGGER h AFTER INSERT ON t DELETE FROM u")
    run(session, "DELETE FROM t")
    assert rows(session, "FROM u") == [(1,)]  # As in DuckDB.
    assert ['"h"' in notice.message for notice in session.take_notices()] == [True]


def test_rows_inserted_by_triggers_survive_the_truncate(session: Session) -> None:
    run(session, "CREATE TRIGGER g AFTER DELETE ON t REFERENCING OLD TABLE AS o DELETE FROM log USING o")
    run(session, "CREATE TRIGGER g AFTER DELETE ON log INSERT INTO t VALUES (7, 7)", "TRUNCATE t")
    assert rows(session, "FROM t") == [(7, 7)]


def test_a_temporary_table_does_not_shadow_a_table_in_a_trigger_body(session: Session) -> None:
    run(session, COUNTING, "CREATE TEMP TABLE log (what VARCHAR, id INTEGER, v INTEGER)")
    assert error_of(session, "INSERT INTO t VALUES (1, 1)").sqlstate == "0A000"


@pytest.mark.slow
def test_concurrent_triggers_lose_no_updates(database: Database, session: Session) -> None:
    run(
        session,
        "INSERT INTO log VALUES ('sum', 0, 0)",
        "CREATE TRIGGER g AFTER INSERT ON t REFERENCING NEW TABLE AS n UPDATE log SET v = v + (SELECT sum(v) FROM n)",
    )

    def insert(first: int) -> None:
        with database.session() as own:
            run(own, *(f"INSERT INTO t VALUES ({first + at}, 1)" for at in range(8)))

    threads = [threading.Thread(target=insert, args=(first,)) for first in (0, 100, 200)]
    for thread in threads:
        thread.start()
    for thread in threads:
        thread.join()
    assert rows(session, "SELECT v FROM log") == [(24,)]


@pytest.mark.slow
@pytest.mark.internals
def test_wal_replay_fires_no_triggers(tmp_path: Path) -> None:
    with Database.open(tmp_path / "a", shards=2) as database:
        run(database.session(), *TABLES, COPYING, "INSERT INTO t VALUES (1, 1)")
        shutil.copytree(tmp_path / "a", tmp_path / "b")
    with Database.open(tmp_path / "b") as database:
        session = database.session()
        run(session, "INSERT INTO t VALUES (2, 2)")
        assert rows(session, LOG) == [("new", 1, 1), ("new", 2, 2)]


@pytest.mark.slow
@pytest.mark.internals
def test_a_replica_fires_triggers_only_after_promotion(tmp_path: Path) -> None:
    with Members(tmp_path) as members:
        primary = members.primary()
        for sql in (*TABLES, COPYING, "INSERT INTO t VALUES (1, 1)"):
            primary.run(sql)
        members.stop(next(number for number, one in members.running.items() if one is primary))
        members.primary().run("INSERT INTO t VALUES (2, 2)")
        for member in members.running.values():
            member.caught_up()
            assert member.run(LOG) == [("new", 1, 1), ("new", 2, 2)]
            assert member.run("SELECT trigger_name FROM duckdb_triggers()") == [("copying",)]


def test_writing_ctes_run_in_order_even_if_unreferenced(session: Session) -> None:
    run(session, "INSERT INTO t SELECT range, range FROM range(6)")
    found = rows(
        session,
        "WITH gone AS (DELETE FROM t WHERE id < ? RETURNING id, v * 10 AS w),"
        " kept AS (INSERT INTO log SELECT 'gone', * FROM gone), unread AS (UPDATE t SET v = ?)"
        " SELECT *, (SELECT sum(v) FROM t) FROM kept",
        [2, 1],
    )
    assert found == [(2, 4)]
    assert rows(session, LOG) == [("gone", 0, 0), ("gone", 1, 10)]


def test_a_shared_cte_is_evaluated_once_and_in_order(session: Session) -> None:
    run(session, "INSERT INTO t SELECT range, range FROM range(6)", "CREATE SEQUENCE s")
    session.execute(
        "WITH chosen (k, w) AS (FROM t WHERE id < ?), gone AS (DELETE FROM t WHERE id IN (SELECT k FROM chosen))"
        " INSERT INTO log SELECT 'moved', * FROM chosen",
        [2],
    )
    assert rows(session, LOG) == [("moved", 0, 0), ("moved", 1, 1)]
    drawn = "WITH x AS (SELECT nextval('s') AS n), new AS (INSERT INTO t SELECT n, 0 FROM x RETURNING id) FROM x, new"
    assert rows(session, drawn) == [(1, 1)]


def test_a_table_can_be_created_from_returning_rows(session: Session) -> None:
    run(session, "INSERT INTO t VALUES (1, 1), (2, 2)")
    run(session, "CREATE TABLE old AS WITH gone AS (DELETE FROM t WHERE id = 1 RETURNING *) FROM gone")
    assert (rows(session, "FROM old"), rows(session, "FROM t")) == ([(1, 1)], [(2, 2)])


@pytest.mark.internals
def test_describing_a_writing_cte_does_not_run_it(session: Session) -> None:
    run(session, "INSERT INTO t VALUES (1, 1)")
    told = describe(
        session.context, "WITH gone AS (DELETE FROM t WHERE id = $1 RETURNING v) FROM gone LIMIT $2"
    )
    assert told.parameters[0] == "INTEGER"
    assert [(column.name, column.type) for column in told.columns] == [("v", "INTEGER")]
    assert rows(session, "FROM t") == [(1, 1)]


def test_a_writing_cte_returns_strings_from_several_shards_in_order(session: Session) -> None:
    run(session, "CREATE TABLE named (id INTEGER PRIMARY KEY, name VARCHAR)")
    inserting = "INSERT INTO named SELECT i, 'n' || i FROM range(9) t(i) RETURNING name"
    assert rows(session, f"WITH one AS ({inserting}) FROM one") == [(f"n{i}",) for i in range(9)]
