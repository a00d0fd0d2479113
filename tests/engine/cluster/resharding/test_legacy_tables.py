"""REWRITE converts legacy tables, but tables stay legacy until all nodes are upgraded."""

from __future__ import annotations

import pytest

from duckraft.engine.gateway.schema.table_format import track_formats
from tests.engine.cluster.resharding.support import (
    RANGES,
    check_row_placement,
    expect_error,
    paused_before,
    rows,
    session_with_table,
)
from tests.engine.legacy_tables import legacy_tables

DEFINITIONS = "SELECT sql FROM duckdb_tables() UNION ALL SELECT sql FROM duckdb_indexes() ORDER BY 1"


def index_count(*databases) -> int:
    query = """
        SELECT coalesce(sum(index_count), 0) FROM system.main.duckdb_tables()
        WHERE table_name = 't' AND database_name <> 'duckraft_elsewhere'
    """
    count = 0
    for database in databases:
        with database.gateway.flushed_connection() as connection:
            count += connection.execute(query).fetchone()[0]
    return count


@pytest.mark.slow_except(2)
@pytest.mark.parametrize("place", ["ON ALL NODES", "ON GROUPS (east, west)"])
@pytest.mark.parametrize(
    "strategy", ["SHARD BY HASH (id)", f"SHARD BY {RANGES}", "SHARD BY EVENLY", "REFERENCE"]
)
def test_a_table_loses_only_duckdbs_indexes(home, groups, strategy, place):
    with legacy_tables():
        session = session_with_table(home, f"{strategy} {place}")
    session.execute("CREATE INDEX i ON t (v)")
    session.execute("CREATE UNIQUE INDEX u ON t (lower(s))")
    before = rows(session), rows(session, DEFINITIONS)
    assert [row[3] for row in rows(session, "REWRITE CHECK")] == [1000]
    assert index_count(home, *groups.values())
    assert [row[1] for row in rows(session, "REWRITE")] == ["t"]
    assert not index_count(home, *groups.values())
    assert (rows(session), rows(session, DEFINITIONS)) == before
    check_row_placement(home)
    for values in ("(5, 0, 'new')", "(-1, 0, 'X5')"):
        assert expect_error(session, f"INSERT INTO t VALUES {values}").sqlstate == "23505"
    assert rows(session, "REWRITE t") == []


@pytest.mark.slow
def test_writes_go_on_and_tables_stay_colocated(home, monkeypatch):
    with legacy_tables():
        session = session_with_table(home, "ON ALL NODES")
    session_with_table(home, "ON ALL NODES", "other")
    with paused_before(monkeypatch, "digests") as reach:
        session.execute("REWRITE t NOWAIT")
        reach()
        session.execute("INSERT INTO t VALUES (1, 1, ''), (-1, 1, '') ON CONFLICT DO UPDATE SET v = 77")
        expected = rows(session)
    session.execute("WAIT FOR TASK 1")
    assert (rows(session), index_count(home)) == (expected, 0)
    assert len({table.placements for table in home.catalog.ready_tables()}) == 1


def test_a_legacy_table_that_keeps_a_shard_stays_legacy(home):
    with legacy_tables():
        session = session_with_table(home, f"SHARD BY {RANGES} ON ALL NODES")
    session.execute("SPLIT SHARD 0 OF t")
    assert (home.catalog.table("main", "t").has_bare_shards, index_count(home)) == (False, 4)


def test_tables_are_legacy_until_every_node_was_seen_upgraded(home):
    formats, session = {"n2": 15}, home.session()
    track_formats(home.gateway, lambda: formats)
    for reported, is_bare in [(0, False), (None, False), (15, True), (None, True)]:
        formats["n3"] = reported
        session.execute("CREATE OR REPLACE TABLE t (id INTEGER PRIMARY KEY) ON ALL NODES")
        assert (index_count(home) == 0) == is_bare
        if not is_bare:
            error = expect_error(session, "REWRITE")
            assert (error.sqlstate, error.detail[-5:]) == ("55000", ": n3.")


@pytest.mark.slow
@pytest.mark.parametrize("place", ["ON ALL NODES", "ON GROUPS (east, west)"])
def test_dependent_objects_survive(home, place):
    session = home.session()
    with legacy_tables():
        for sql in (
            "CREATE SEQUENCE s",
            "CREATE TYPE mood AS ENUM ('low', 'high')",
            f"CREATE TABLE p (id INT DEFAULT nextval('s') CONSTRAINT pk PRIMARY KEY, m mood) REFERENCE {place}",
            f"CREATE TABLE t (id INT PRIMARY KEY, p INT REFERENCES p) {place}",
            "INSERT INTO p (m) VALUES ('low')",
            "INSERT INTO t VALUES (1, 1)",
            "CREATE INCREMENTAL MATERIALIZED VIEW v AS SELECT p, count(*) AS n FROM t GROUP BY p",
        ):
            session.execute(sql)
    session.execute("REWRITE")
    assert rows(session, "REWRITE CHECK") == []
    assert rows(session, "INSERT INTO p (m) VALUES ('high') RETURNING id") == [(2,)]
    assert expect_error(session, "INSERT INTO p VALUES (1, 'low')").violated.constraint == "pk"
    assert expect_error(session, "INSERT INTO t VALUES (2, 9)").sqlstate == "23503"
    session.execute("INSERT INTO t VALUES (2, 1)")
    session.execute("REFRESH MATERIALIZED VIEW v")
    assert rows(session, "FROM v") == [(1, 2)]
