"""SET ROLE and custom settings give a session no more than the catalog allows."""

from __future__ import annotations

import pytest

from duckraft.engine.gateway.services.sessions import Client
from tests.engine.row_security.support import SETUP, error_of, run

pytestmark = pytest.mark.sql


@pytest.fixture
def pool(database, session):
    run(session, *SETUP, "CREATE USER pool NOINHERIT IN ROLE app")
    with database.session(Client("pool", "lines")) as opened:
        yield opened


@pytest.mark.parametrize("end", ["COMMIT", "ROLLBACK"])
def test_set_local_ends_with_its_transaction(session, end):
    run(session, *SETUP, "SET app.tenant = 1")
    assert error_of(session, "SET LOCAL ROLE app").sqlstate == "25P01"
    assert run(session, "BEGIN", "SET LOCAL ROLE app", "SET LOCAL app.tenant = 2", "SELECT id FROM t") == [
        (3,)
    ]
    assert run(session, end, "SHOW role") + run(session, "SHOW app.tenant") == [("none",), ("1",)]
    assert len(run(session, "FROM t")) == 3


def test_defaults_and_views_read_the_values_of_their_reader(session):
    run(
        session,
        "SET dialect = 'postgresql'",
        "CREATE TABLE n (id INTEGER, author TEXT DEFAULT current_user, tag TEXT DEFAULT current_setting('a.b', true))",
    )
    for role in ("ann", "bob"):
        run(
            session,
            f"CREATE ROLE {role}",
            f"GRANT INSERT ON n TO {role}",
            f"SET ROLE {role}",
            f"SET a.b = {role}",
        )
        run(session, "INSERT INTO n (id) VALUES (1)", "RESET ROLE")
    run(
        session,
        "CREATE VIEW mine AS SELECT tag FROM n WHERE author = current_user",
        "GRANT SELECT ON mine TO PUBLIC",
    )
    for role in ("ann", "bob"):
        assert run(session, f"SET ROLE {role}", "SELECT * FROM mine") == [(role,)]


@pytest.mark.internals
def test_a_role_needs_membership_at_each_statement(session, pool):
    run(session, "CREATE ROLE other", "CREATE ROLE root SUPERUSER", "GRANT root TO pool")
    refused = ("FROM t", "SET ROLE other", "SET ROLE root", "SET ROLE nosuch")
    assert [error_of(pool, sql).sqlstate for sql in refused] == ["42501", "42501", "42501", "22023"]
    assert len(run(pool, "SET ROLE app", "SET app.tenant = 1", "FROM t")) == 2
    assert error_of(pool, "ALTER ROLE app PASSWORD 'mine'").sqlstate == "42501"
    run(session, "REVOKE app FROM pool")
    assert error_of(pool, "FROM t").sqlstate == "42501"
    assert run(pool, "RESET ROLE", "SELECT 1") == [(1,)]


@pytest.mark.internals
def test_a_locked_setting_cannot_be_changed(session, pool):
    run(pool, "SET app.tenant = 2")
    run(session, "ALTER USER pool SET app.tenant = 1 LOCKED", "ALTER ROLE app SET app.tenant = 2 LOCKED")
    for sql in ("SET app.tenant = 2", 'SET VARIABLE "APP.tenant" = 2', "ALTER USER pool RESET ALL"):
        assert error_of(pool, sql).sqlstate == "42501"
    assert run(pool, "SET ROLE app", "SELECT DISTINCT tenant, getvariable('app.tenant') FROM t") == [(1, "1")]


@pytest.mark.internals
def test_a_role_adds_its_limits_to_the_users(session, pool):
    run(
        session,
        "ALTER USER pool STATEMENT LIMIT '50s'",
        "ALTER ROLE app STATEMENT LIMIT '90s' CONCURRENCY LIMIT 2",
    )
    run(pool, "SET ROLE app")
    assert (pool.context.timeout_s, pool.context.gateway.access.quota(pool.context.client).limit) == (50, 2)


@pytest.mark.internals
def test_a_manager_of_users_cannot_reach_bypassrls(session, pool):
    run(session, "GRANT MANAGE USERS ON SYSTEM TO pool", "CREATE ROLE etl BYPASSRLS")
    for sql in ("ALTER USER pool BYPASSRLS", "GRANT etl TO pool", "ALTER ROLE etl LOGIN PASSWORD 'x'"):
        assert error_of(pool, sql).sqlstate == "42501"
