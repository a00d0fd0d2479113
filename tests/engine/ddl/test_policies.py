"""Policies are checked when they are defined, and stored."""

from __future__ import annotations

import pytest

from duckraft.engine.catalog.store import FORMAT_WITH_BARE_SHARDS, FORMAT_WITH_BARRIERS, _format_of
from duckraft.engine.database import Database
from duckraft.engine.gateway.schema.table_format import track_formats
from tests.engine.row_security.support import AS_TENANT, SETUP, error_of, run

pytestmark = pytest.mark.sql

BAD = {
    "CREATE POLICY own ON t": "42710",
    "CREATE POLICY p ON nosuch USING (true)": "42P01",
    "CREATE POLICY p ON v": "42809",
    "CREATE POLICY p ON t TO nobody": "42704",
    "CREATE POLICY p ON t USING (nosuch)": "42703",
    "CREATE POLICY p ON t USING (id)": "42804",
    "CREATE POLICY p ON t USING ()": "42601",
    "CREATE POLICY p ON t USING (id = $1)": "42P02",
    "CREATE POLICY p ON t USING (body.lower() = '')": "0A000",
    "CREATE POLICY p ON t USING (#1 = 1)": "0A000",
    "CREATE POLICY p ON t FOR INSERT USING (true)": "42601",
    "CREATE POLICY p ON t FOR DELETE WITH CHECK (true)": "42601",
    "ALTER POLICY p ON t RENAME TO q": "42704",
    "ALTER TABLE t ADD x INTEGER, ENABLE ROW LEVEL SECURITY": "42601",
    "ALTER TABLE t SET (security_invoker = on)": "42809",
}


def test_bad_statements_change_nothing(session):
    before = run(session, *SETUP, "CREATE VIEW v AS FROM t", "FROM duckraft.policies")
    assert {sql: error_of(session, sql).sqlstate for sql in BAD} == BAD
    run(session, "DROP POLICY IF EXISTS p ON t", "DROP POLICY IF EXISTS p ON nosuch", *AS_TENANT)
    for sql in ("DROP POLICY own ON t", "CREATE POLICY p ON t", "ALTER TABLE t DISABLE ROW LEVEL SECURITY"):
        assert error_of(session, sql).sqlstate == "42501"
    assert run(session, "FROM duckraft.policies") == before


def test_a_policy_keeps_the_search_path_and_dialect_of_its_creation(session):
    run(session, "CREATE SCHEMA s", "SET search_path = 's'", *SETUP, "CREATE TABLE m AS SELECT 1 AS n")
    run(session, "GRANT SELECT ON m TO app", "SET dialect = 'postgresql'")
    run(session, "ALTER POLICY own ON t USING (t.id / 2 IN (SELECT n FROM m) AND current_user = 'app')")
    run(session, "RESET dialect", "RESET search_path", "SET ROLE app")
    assert run(session, "SELECT id FROM s.t") == [(2,), (3,)]


@pytest.mark.usefixtures("legacy")
def test_policies_survive_a_restart_in_a_format_that_earlier_releases_reject(tmp_path):
    with Database.open(tmp_path, shards=2) as database, database.session() as session:
        run(session, *SETUP[:4])
        assert _format_of(database.catalog) < FORMAT_WITH_BARE_SHARDS
        run(session, *SETUP[4:])
        assert _format_of(database.catalog) == FORMAT_WITH_BARE_SHARDS
        run(
            session,
            "CREATE ROLE r BYPASSRLS NOINHERIT",
            "ALTER ROLE r SET a.b = 1 LOCKED",
            "GRANT SELECT (id) ON t TO r",
        )
        run(session, "CREATE VIEW v WITH (security_barrier) AS FROM t")
        assert _format_of(database.catalog) == FORMAT_WITH_BARRIERS
        access = database.catalog.access
    with Database.open(tmp_path) as database:
        assert database.catalog.access == access


@pytest.mark.parametrize("dialect", ["duckdb", "postgresql"])
@pytest.mark.parametrize(
    "head",
    [
        "SECURE VIEW v",
        "OR REPLACE SECURE VIEW v WITH (security_invoker = off)",
        "SECURE RECURSIVE VIEW v (id)",
    ],
)
def test_a_secure_view_has_a_barrier(session, head, dialect):
    run(session, *SETUP[:3], f"SET dialect = '{dialect}'", f"CREATE {head} AS SELECT id FROM t WHERE id < 3")
    run(session, "RESET dialect", "GRANT SELECT ON v TO app", "SET ROLE app")
    assert run(session, "FROM v ORDER BY id") == [(1,), (2,)]
    assert "OFFSET 0" in str(run(session, "EXPLAIN FROM v"))


def test_a_secure_view_survives_a_restart(tmp_path):
    with Database.open(tmp_path, shards=1) as database, database.session() as session:
        run(session, "CREATE TEMP SECURE VIEW v AS SELECT 2", "CREATE SECURE VIEW v AS SELECT 1")
        assert run(session, "FROM v") == [(2,)]
    with Database.open(tmp_path) as database, database.session() as session:
        assert run(session, "FROM v") == [(1,)]
        assert database.catalog.access.has_barriers


@pytest.mark.parametrize(
    "head", ["SECURE VIEW IF NOT EXISTS v", "VIEW IF NOT EXISTS v WITH (security_barrier)"]
)
def test_if_not_exists_leaves_the_options_of_a_view_alone(session, head):
    run(session, *SETUP[:3], "CREATE VIEW v AS FROM t", f"CREATE {head} AS SELECT 1")
    assert "OFFSET 0" not in str(run(session, "GRANT SELECT ON v TO app", "SET ROLE app", "EXPLAIN FROM v"))


@pytest.mark.internals
def test_policies_need_all_nodes_to_be_upgraded(database, session, monkeypatch):
    run(session, *SETUP[:4])
    monkeypatch.setattr(database.gateway, "node_formats", lambda: {"n2": 14})
    for sql in (*SETUP[4:], "GRANT SELECT (id) ON t TO app", "ALTER ROLE app NOINHERIT"):
        assert error_of(session, sql).sqlstate == "55000"


@pytest.mark.parametrize("reported", [None, FORMAT_WITH_BARRIERS - 1])
def test_a_barrier_is_refused_while_a_node_may_not_enforce_it(reported):
    with Database.open(shards=1) as database, database.session() as session:
        run(session, SETUP[0])
        track_formats(database.gateway, lambda: {"n2": reported})
        assert error_of(session, "CREATE VIEW v WITH (security_barrier) AS FROM t").sqlstate == "55000"
        assert error_of(session, "FROM v").sqlstate == "42P01"
