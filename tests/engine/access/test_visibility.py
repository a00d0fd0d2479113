"""A tenant cannot list the other tenants' roles."""

from __future__ import annotations

import pytest

from duckraft.engine.postgres.pg_catalog.layout import relations
from duckraft.engine.postgres.pg_catalog.roles import role_oid
from tests.engine.row_security.support import SETUP, error_of, run

pytestmark = pytest.mark.sql

TENANTS = (
    *SETUP[:4],
    "CREATE ROLE acme IN ROLE app",
    "CREATE ROLE rival IN ROLE app",
    "ALTER ROLE rival SET app.tenant = 'rival' LOCKED",
    "ALTER ROLE rival SET app.theme = 'rival'",
    "GRANT SELECT, UPDATE (body) ON t TO acme, rival",
    "CREATE POLICY theirs ON t TO rival USING (body = 'rival')",
    "CREATE POLICY shared ON t TO acme, rival USING (true)",
)


def test_system_tables_show_a_role_only_what_concerns_it(session):
    run(session, *TENANTS)
    for sql in (
        "SHOW USERS",
        "SHOW GRANTS",
        "FROM duckraft.policies",
        "SELECT user_name FROM duckraft.users, t",
    ):
        assert "rival" in str(run(session, "RESET ROLE", sql))
        shown = str(run(session, "SET ROLE acme", sql))
        assert ("acme" in shown, "rival" in shown) == (True, False), sql
    for sql in (
        "FROM duckraft.source_users",
        "SELECT stats(user_name) FROM duckraft.users",
        "SET pg.visible_roles = ''",
    ):
        assert error_of(session, sql).sqlstate == "42501", sql
    assert "rival" in str(
        run(session, "RESET ROLE", "GRANT MONITOR ON SYSTEM TO app", "SET ROLE acme", "SHOW USERS")
    )


def test_an_owner_sees_the_grantees_of_its_tables(session):
    assert "rival" in str(
        run(session, *TENANTS, "ALTER TABLE t OWNER TO acme", "SET ROLE acme", "SHOW GRANTS")
    )


@pytest.mark.slow
def test_no_relation_of_postgresqls_catalog_names_a_hidden_role(session):
    oid = role_oid("rival")
    run(session, *TENANTS, "SET dialect = 'postgresql'")
    naming = " UNION ".join(
        f"SELECT '{name}' FROM {name} AS r WHERE regexp_matches(concat(r), 'rival|{oid}')"
        for name in relations()
        if not name.startswith(("pg_stat_", "pg_locks"))
    )
    assert ("pg_roles",) in run(session, naming)
    assert run(session, "SET ROLE acme", naming) == []
    assert run(session, f"SELECT pg_get_userbyid({oid})") == [(f"unknown (OID={oid})",)]
    assert run(session, "SELECT rolname FROM pg_roles") == [("acme",), ("app",), ("duckraft",)]
