"""Reading an incremental view returns the rows of its query, for every user and access path."""

from __future__ import annotations

import os
import subprocess
import sys

import pytest

import duckraft
from duckraft.engine.commands import jobs
from duckraft.engine.errors import Error
from duckraft.engine.gateway.services.sessions import Client

from .model import assert_current, create, is_stored, rows

TOTALS = "SELECT k, count(*) AS n, min(v) AS least, sum(f) AS f FROM t GROUP BY k"
TABLE = (
    "CREATE TABLE t (id INT PRIMARY KEY, k INT, v INT, f DOUBLE)",
    "INSERT INTO t VALUES (1, 1, 10, 1e300), (2, 1, 20, 1), (3, NULL, 30, 'nan')",
)


@pytest.fixture(autouse=True)
def _no_compaction(monkeypatch):
    monkeypatch.setattr(jobs, "_MAINTENANCE_S", 60.0)


@pytest.fixture
def session(database):
    session = database.session()
    rows(session, *TABLE)
    create(session, "m", TOTALS)
    return session


@pytest.mark.slow
@pytest.mark.sql
def test_a_lost_minimum_or_floating_point_term_is_computed_again(session):
    rows(session, "DELETE FROM t WHERE id = 1", "UPDATE t SET f = 2 WHERE id = 3")
    assert rows(session, "FROM m WHERE least > 15 ORDER BY k") == [(1, 1, 20, 1), (None, 1, 30, 2)]
    assert rows(
        session, "SELECT sum(a) FROM (SELECT 0 AS a FROM range(5000) UNION ALL SELECT least FROM m)"
    ) == [(50,)]
    assert_current(session, "m", TOTALS)


@pytest.mark.sql
def test_a_views_name_resolves_as_it_would_without_stored_rows(session):
    rows(session, "CREATE SCHEMA s", "CREATE TABLE s.m AS SELECT 7 AS n", "CREATE VIEW above AS FROM m")
    for sql, wanted in {
        "WITH RECURSIVE c AS (FROM memory.main.m) SELECT sum(n) FROM c": 3,
        "WITH m AS (SELECT 5 AS n) SELECT sum(a.n * b.n) FROM m a, main.m b": 15,
        "SELECT sum(a.n * b.n) FROM m a, s.m b": 21,
        "SELECT sum(main.m.n) FROM main.m": 3,
        "(SELECT (SELECT sum(n) FROM M) + sum(n) FROM above)": 6,
    }.items():
        assert rows(session, sql) == [(wanted,)], sql
    with pytest.raises(Error) as raised:
        rows(session, "SELECT missing FROM m")
    assert raised.value.position == 8


@pytest.mark.sql
def test_an_expression_that_fails_only_for_a_deleted_row_causes_no_error(session):
    sql = "SELECT sum(CAST(v AS TINYINT)) AS total FROM t WHERE CAST(v AS TINYINT) > 0"
    create(session, "small", sql)
    rows(session, "INSERT INTO t VALUES (4, 1, 1000, 0)")
    with pytest.raises(Error, match="1000"):
        rows(session, "FROM small")
    assert rows(session, "DELETE FROM t WHERE id = 4", "FROM small") == [(60,)]
    assert rows(session, "BEGIN ISOLATION LEVEL REPEATABLE READ", "FROM t", "FROM small") == [(60,)]
    rows(session, "COMMIT", "REFRESH MATERIALIZED VIEW small")
    assert_current(session, "small", sql)


@pytest.mark.sql
@pytest.mark.parametrize("time", ["created", "to_timestamp(seconds)"])
def test_each_time_zone_gets_its_own_days(session, time):
    days = f"SELECT CAST(date_trunc('day', {time}) AS DATE)::VARCHAR AS day, count(*) AS n FROM e GROUP BY 1"
    rows(session, "SET TimeZone = 'Asia/Tokyo'", "CREATE TABLE e (created TIMESTAMPTZ, seconds BIGINT)")
    rows(session, "INSERT INTO e VALUES ('2026-01-01 20:00:00+00', 1767297600)")
    create(session, "days", days)
    assert (rows(session, "FROM days"), is_stored(session, "days")) == ([("2026-01-02", 1)], True)
    assert rows(session, "SET TimeZone = 'UTC'", "FROM days") == [("2026-01-01", 1)]


@pytest.mark.sql
def test_a_snapshot_outlasts_writes_and_compactions(database, session):
    other = database.session()
    before = rows(session, "BEGIN ISOLATION LEVEL REPEATABLE READ", "FROM m ORDER BY k")
    rows(other, "DELETE FROM t WHERE id = 1", "REFRESH MATERIALIZED VIEW m")
    assert rows(session, "FROM m ORDER BY k")[0] == before[0]
    assert rows(session, "INSERT INTO t VALUES (4, 1, 5, 0)", "SELECT n, least FROM m WHERE k = 1") == [
        (3, 5)
    ]
    rows(session, "COMMIT")
    assert_current(session, "m", TOTALS)


def test_arrow_and_prepared_statements_get_a_dirty_group_right():
    with duckraft.connect(shards=2) as connection:
        for sql in (
            *TABLE,
            f"CREATE INCREMENTAL MATERIALIZED VIEW m AS {TOTALS}",
            "DELETE FROM t WHERE id = 1",
        ):
            connection.execute(sql)
        assert connection.execute("SELECT least FROM m WHERE k = ?", [1]).fetch_arrow_table()[
            "least"
        ].to_pylist() == [20]
        connection.execute("PREPARE p AS SELECT least FROM m WHERE k = $1")
        assert connection.execute("EXECUTE p(1)").fetchall() == [(20,)]


@pytest.mark.sql
@pytest.mark.internals
def test_view_privileges_apply_and_internal_tables_are_inaccessible(database, session):
    rows(session, "CREATE USER ada PASSWORD 'x'", "GRANT DEFINE ON SYSTEM TO ada")
    ada = database.session(Client("ada", "lines"))
    delta = next(table.name for table in database.catalog.listed_tables() if table.name.startswith("delta"))
    for sql in (
        "FROM m",
        "REFRESH MATERIALIZED VIEW m",
        "CREATE INCREMENTAL MATERIALIZED VIEW mine AS FROM t",
        f"FROM pg_incremental.{delta}",
        "CREATE SCHEMA IF NOT EXISTS 'pg_incremental'",
        f"CREATE TABLE pg_incremental.my{delta} (a BIGINT, b BIGINT, v INT)",
    ):
        with pytest.raises(Error) as raised:
            rows(ada, sql)
        assert raised.value.sqlstate == "42501", sql
    rows(session, "GRANT SELECT ON m TO ada", "GRANT INSERT ON t TO ada")
    rows(ada, "INSERT INTO t VALUES (4, 2, 1, 0)")
    assert (rows(ada, "SELECT sum(n) FROM m"), is_stored(ada, "m")) == ([(4,)], True)


@pytest.mark.sql
def test_a_temporary_table_does_not_stand_in_for_the_views(session):
    rows(session, "DELETE FROM t WHERE id = 1", "CREATE TEMP TABLE t AS SELECT 1 AS k, 0 AS v, 0.0 AS f")
    assert rows(session, "SELECT least FROM m WHERE k = 1") == [(20,)]


@pytest.mark.slow
def test_a_program_that_never_closes_its_connection_exits_cleanly():
    program = f"""if True:
        import duckraft
        from duckraft.engine.commands import jobs
        jobs._MAINTENANCE_S = jobs._IDLE_MAINTENANCE_S = jobs._MAINTENANCE_REST = 0
        connection = duckraft.connect()
        for sql in {(*TABLE, f"CREATE INCREMENTAL MATERIALIZED VIEW m AS {TOTALS}")}:
            connection.execute(sql)
        connection.execute("DELETE FROM t")
    """
    environment = {**os.environ, "PYTHONPATH": os.pathsep.join(sys.path)}
    assert subprocess.run([sys.executable, "-c", program], env=environment, timeout=60).returncode == 0


@pytest.mark.sql
@pytest.mark.parametrize(
    "begin", [["BEGIN ISOLATION LEVEL REPEATABLE READ"], ["BEGIN", "INSERT INTO u VALUES (3)"]]
)
def test_a_dirty_group_does_not_abort_a_transaction(session, begin):
    rows(session, "CREATE TABLE u (a INT PRIMARY KEY)")
    create(session, "counted", "SELECT count(*) AS n FROM u")
    rows(session, "INSERT INTO u VALUES (1)", "INSERT INTO u VALUES (2)", "DELETE FROM t WHERE id = 1")
    assert rows(session, *begin, "SELECT least FROM m WHERE k = 1") == [(20,)]
    assert rows(session, "COMMIT", "FROM counted") == [(1 + len(begin),)]
