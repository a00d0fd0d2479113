"""Stored rows are used wherever a view is read or provably answers a query, and nowhere else."""

from __future__ import annotations

import json
from datetime import datetime

import pytest

from duckraft.engine.commands import jobs
from duckraft.engine.errors import Error
from duckraft.engine.gateway.services.sessions import Client

from .model import assert_current, create, is_stored, rows, rows_as_text, without_rewrite

pytestmark = pytest.mark.sql


def fill(session):
    rows(
        session,
        "CREATE TABLE t AS SELECT range AS id, range % 3 AS k, range % 7 AS v,"
        " TIMESTAMP '2026-01-30' + to_minutes(range * 25) AS ts FROM range(200)",
        "CREATE VIEW positive AS SELECT k AS kind, v, ts FROM t WHERE v > 0",
    )
    create(
        session,
        "m",
        "SELECT k, date_trunc('hour', ts) AS hour, sum(v) AS total FROM t WHERE v > 0 GROUP BY ALL",
    )


@pytest.fixture
def database(database_with, monkeypatch):
    monkeypatch.setattr(jobs, "_MAINTENANCE_S", 60.0)
    return database_with(fill)


@pytest.mark.parametrize(
    ("sql", "is_answered"),
    [
        ("SELECT x.K, avg(x.v), count(*), count(*) FROM main.t AS x WHERE x.v > 0 GROUP BY 1", True),
        ("SELECT kind % 2, sum(v) FILTER (kind > 0) FROM positive WHERE kind < 2 GROUP BY CUBE (1)", True),
        (
            "SELECT date_trunc('month', ts), dayname(ts), count(DISTINCT kind) FROM positive GROUP BY ALL",
            True,
        ),
        ("SELECT DISTINCT ts::DATE FROM positive ORDER BY 1 DESC LIMIT 2", True),
        ("SELECT sum(v) FROM positive WHERE ts >= '2026-01-31 04:00' AND DATE '2026-02-02' > ts", True),
        ("SELECT sum(v) FROM positive WHERE ts < current_date - INTERVAL '2 days'", True),
        ("SELECT sum(v) AS kind FROM positive HAVING kind > 5", True),
        ("SELECT id, (SELECT sum(v) FROM positive) FROM t WHERE id < 2", True),
        ("SELECT count(*), sum(v) FROM positive WHERE kind = 9", True),
        ("SELECT kind * 10 AS kind, count(*) FROM positive GROUP BY 1 HAVING kind * 10 > 10", True),
        ("SELECT 1 = kind, count(*) FROM positive GROUP BY GROUPING SETS ((kind = 1), (kind))", False),
        ("SELECT kind, count(*) FROM positive GROUP BY ROLLUP (1, kind)", False),
        (
            "SELECT (SELECT kind AS z FROM positive WHERE z = 1 GROUP BY 1 ORDER BY 1 LIMIT 1) FROM (SELECT 1 z)",
            False,
        ),
        ("SELECT kind AS a, sum(v) FROM positive WHERE " + "a + " * 100 + "1 > 0 GROUP BY 1", False),
        ("SELECT sum(CASE kind WHEN 0 THEN 0.5 WHEN 1 THEN '1.5' ELSE v END) FROM positive", True),
        ("SELECT count(*) -- it's\n FROM positive WHERE kind = 1 AND ts > '2026-01-31 04:30'", True),
        ("SELECT sum(v) FROM t", False),
        ("SELECT sum(v) FROM positive WHERE v > 1", False),
        ("SELECT max(v) FROM positive", False),
        ("SELECT max(ts) FROM positive", False),
        ("SELECT sum(kind) FROM positive", True),
        ("SELECT minute(ts), sum(v) FROM positive GROUP BY 1", False),
        ("SELECT sum(v) FROM positive WHERE ts >= '2026-01-31 04:30'", True),
        ("SELECT sum(v) FROM positive WHERE ts <= '2026-01-31 01:00'", True),
        ("SELECT sum(v) FROM positive WHERE ts < current_date - INTERVAL '90 minutes'", True),
        ("SELECT count(*) FROM positive WHERE random() < 2", False),
        ("SELECT count(*) FROM positive, range(2)", False),
        ("SELECT count(*) FROM (FROM positive LIMIT 3)", False),
        ("WITH t AS (SELECT 1 AS v) SELECT sum(v) FROM t WHERE v > 0", False),
        ("SELECT (SELECT sum(v) FROM positive WHERE kind = id) FROM t", False),
    ],
)
def test_a_query_uses_a_view_only_if_its_groups_answer_it(session, sql, is_answered):
    with without_rewrite(session):
        wanted = session.execute(sql).columns, rows_as_text(session, f"({sql})")
        assert not is_stored(session, f"({sql})")
    assert (session.execute(sql).columns, rows_as_text(session, f"({sql})")) == wanted
    assert is_stored(session, f"({sql})") == is_answered


@pytest.mark.parametrize(
    "sql",
    [
        "SELECT kind, count(*), sum(v), avg(v) FROM positive GROUP BY 1",
        "SELECT kind, sum(v) FROM positive GROUP BY 1 HAVING count(*) < 10 OR kind = 2",
        "SELECT count(*), sum(v) FROM positive WHERE kind = 0",
        "SELECT DISTINCT kind FROM positive",
        "SELECT 'all', count(*) FROM positive WHERE kind = 0 GROUP BY 1",
        "SELECT kind, count(*) FROM positive WHERE kind = 0 GROUP BY ROLLUP (kind)",
        "SELECT min(kind), count(DISTINCT kind), sum(kind) FROM positive",
        "SELECT CAST(6 / kind AS INTEGER), count(*) FROM positive GROUP BY 1",
    ],
)
def test_a_group_that_has_lost_all_its_rows_is_in_no_result(session, sql):
    rows(session, "UPDATE t SET v = 0 WHERE k = 0", "DELETE FROM t WHERE k = 1 AND id > 9")
    with without_rewrite(session):
        wanted = rows_as_text(session, f"({sql})")
    assert rows_as_text(session, f"({sql})") == wanted
    assert is_stored(session, f"({sql})")


def test_one_match_serves_all_values_of_a_parameter(session):
    sql = "SELECT count(*) FROM positive WHERE ts < ? AND kind <> ?"
    rows(session, "SET view_rewrite = always")
    for minute, count in ((0, 2), (30, 3)):
        values = [datetime(2026, 1, 30, 1, minute), 9]
        ((plan,),) = session.execute(f"EXPLAIN (FORMAT json) {sql}", values).fetchall()
        assert (json.loads(plan)["incremental_views"], session.execute(sql, values).fetchall()) == (
            ["m"],
            [(count,)],
        )


def test_a_match_does_not_keep_what_shapes_the_result(session):
    rows(session, "SET view_rewrite = always")
    for kind, unit, count in ((1, "month", 2), (2, "month", 2), (2, "day", 4)):
        sql = f"SELECT date_trunc(?, ts), 1 IS DISTINCT FROM 2, sum(v) FILTER (WHERE kind = {kind}) FROM positive"
        result = session.execute(f"{sql} GROUP BY 1", [unit])
        assert (f"= {kind}" in result.columns[2].name, len(result.fetchall())) == (True, count)
    assert "incremental views" in str(session.execute(f"EXPLAIN {sql} GROUP BY 1", [unit]).fetchall())


def test_a_left_join_to_a_lookup_table_without_the_key_keeps_its_rows(session):
    rows(
        session, "CREATE TABLE names REFERENCE AS SELECT 0 AS kind, 'a' AS name", "SET view_rewrite = always"
    )
    sql = "SELECT sum(coalesce(v, 0)), ts::DATE FROM positive LEFT JOIN names USING (kind)"
    sql += " WHERE kind = 2 GROUP BY 2, name"
    assert_current(session, f"({sql})", sql)
    assert len(rows(session, f"{sql} LIMIT 1")) == 1
    rows(
        session,
        "CREATE TABLE cased (kind INT, name TEXT COLLATE NOCASE) REFERENCE",
        "INSERT INTO cased VALUES (2, 'A')",
    )
    sql = "SELECT name = 'a', count(*) FROM positive LEFT JOIN cased USING (kind) GROUP BY 1"
    assert_current(session, f"({sql})", sql)


def test_equal_keys_that_a_query_can_tell_apart_do_not_answer_it(session):
    rows(session, "CREATE TABLE z (i INTERVAL)", "INSERT INTO z VALUES ('1 month'), ('30 days')")
    create(session, "lengths", "SELECT i, count(*) FROM z GROUP BY 1")
    assert rows(session, "SELECT day(i), count(*) FROM z GROUP BY 1 ORDER BY 1") == [(0, 1), (30, 1)]


@pytest.mark.slow_except(1)
@pytest.mark.parametrize("zone", ["Asia/Kolkata", "UTC"])
def test_postgresql_clients_get_the_days_of_their_zone(session, zone):
    rows(session, f"SET TimeZone = '{zone}'", "CREATE TABLE z AS SELECT v, ts::TIMESTAMPTZ AS ts FROM t")
    rows(session, "SET dialect = 'postgresql'")
    create(
        session, "hours", "SELECT date_trunc('hour', ts) AS h, avg(v), count(DISTINCT v) FROM z GROUP BY 1"
    )
    sql = "SELECT date_trunc('day', ts), sum(v) / count(*), count(DISTINCT v) FROM z GROUP BY 1 ORDER BY 1"
    for reader in (zone, "America/Lima"):
        with without_rewrite(session):
            wanted = rows(session, f"SET TimeZone = '{reader}'", sql)
        assert (rows(session, sql), is_stored(session, f"({sql})")) == (wanted, zone in (reader, "UTC"))


def falsify(database):
    """Set each group's stored total to 1000, to distinguish stored rows from the result of the view's query."""
    (state,) = (one.name for one in database.catalog.listed_tables() if one.name.startswith("state"))
    rows(database.session(), f"UPDATE pg_incremental.{state} SET s1 = 1000")


@pytest.mark.sql("embedded", "distributed")
@pytest.mark.parametrize("begin", ["SELECT 1", "BEGIN"])
def test_every_way_of_reading_a_view_uses_its_stored_rows(database, session, tmp_path, begin):
    falsify(database)
    rows(
        session, "CREATE SCHEMA s", "CREATE VIEW s.a (x) AS SELECT total FROM m", "CREATE VIEW b AS FROM s.a"
    )
    rows(
        session,
        "CREATE TABLE inserted (x INT)",
        "CREATE USER ada PASSWORD 'x'",
        "GRANT DEFINE ON SYSTEM TO ada",
    )
    rows(
        session,
        "GRANT SELECT ON b TO ada",
        "GRANT INSERT ON inserted TO ada",
        f"COPY b TO '{tmp_path}/b.csv'",
    )
    ada = database.session(Client("ada", "lines"))
    rows(
        ada,
        begin,
        "INSERT INTO inserted FROM b",
        "CREATE TABLE created AS FROM b",
        begin.replace("BEGIN", "COMMIT"),
    )
    for relation in ("b", f"'{tmp_path}/b.csv'", "inserted", "created"):
        assert rows(session, f"SELECT DISTINCT x FROM {relation}") == [(1000,)], relation


@pytest.mark.sql("embedded", "distributed")
def test_privileges_and_policies_are_those_of_the_query_as_written(database, session):
    sql = "SELECT count(*) FROM t WHERE v > 0"
    rows(session, "CREATE USER ada PASSWORD 'x'", "GRANT SELECT ON m TO ada")
    ada = database.session(Client("ada", "lines"))
    with pytest.raises(Error, match="permission denied"):
        rows(ada, sql)
    rows(session, "REVOKE SELECT ON m FROM ada", "GRANT SELECT ON t TO ada")
    assert (rows(ada, "SET view_rewrite = always", sql), is_stored(ada, f"({sql})")) == ([(171,)], True)
    rows(session, "ALTER TABLE t ENABLE ROW LEVEL SECURITY", "CREATE POLICY p ON t USING (id < 3)")
    assert rows(ada, sql) == [(2,)]
    rows(session, "ALTER POLICY p ON t USING (k = 1)")
    assert rows(ada, sql) == [(57,)]


def test_a_failing_view_does_not_fail_a_query_that_does_not_name_it(session):
    create(session, "small", "SELECT CAST(v AS TINYINT), count(*) FROM t GROUP BY 1")
    rows(session, "INSERT INTO t (v) VALUES (1000)")
    assert rows(session, "BEGIN", "SELECT count(*) FROM t") == [(201,)]
    assert rows(session, "INSERT INTO t (v) VALUES (1)", "SELECT count(*) FROM t") == [(202,)]


def test_state_and_delta_tables_are_listed_only_on_request(session):
    assert [row[1] for row in rows(session, "SHOW TABLES")] == ["m", "positive", "t"]
    assert rows(session, "SELECT table_name FROM duckraft.tables") == [("t",)]
    assert len(rows(session, "SHOW TABLES WHERE table_schema = 'pg_incremental'")) == 2


def test_a_view_may_test_whether_a_list_has_a_value(session):
    rows(session, "CREATE TABLE z (x INT, tags INT[])")
    create(session, "tagged", sql := "SELECT x = ANY(tags) AS has, count(*) FROM z GROUP BY 1")
    rows(
        session,
        "INSERT INTO z FROM unnest([1, NULL]) a, unnest([[1], [2], [], NULL, [NULL], [1, NULL], [2, NULL]]) b",
    )
    assert_current(session, "tagged", sql)
    assert_current(session, f"({sql})", sql)


@pytest.mark.sql("embedded", "distributed")
def test_column_privileges_apply_to_a_view(database, session):
    rows(session, "CREATE USER ada PASSWORD 'x'", "GRANT SELECT (k, hour) ON m TO ada")
    ada, allowed = database.session(Client("ada", "lines")), "SELECT DISTINCT k FROM m ORDER BY k"
    assert (rows(ada, allowed), is_stored(ada, f"({allowed})")) == ([(0,), (1,), (2,)], True)
    for sql in (
        "FROM m",
        "SELECT k FROM m WHERE total > 1",
        "SELECT m FROM m",
        "SELECT c FROM m AS _(a, b, c)",
    ):
        with pytest.raises(Error, match="permission denied"):
            rows(ada, sql)
    with pytest.raises(Error, match='column "nope"'):
        rows(session, "GRANT SELECT (nope) ON m TO ada")
    rows(session, "REVOKE SELECT (k) ON m FROM ada")
    with pytest.raises(Error, match="permission denied"):
        rows(ada, allowed)
