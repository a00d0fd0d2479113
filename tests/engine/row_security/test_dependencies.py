"""DDL cannot change what a policy means."""

from __future__ import annotations

import pytest

from .support import AS_TENANT, SETUP, error_of, run

pytestmark = pytest.mark.sql


def test_objects_that_a_policy_references_cannot_change(session):
    run(session, *SETUP, "CREATE TABLE m (a TEXT, b TEXT)")
    run(session, "CREATE POLICY listed ON t TO app USING (EXISTS (FROM m WHERE a = body))")
    for sql in (
        *("DROP TABLE m CASCADE", "ALTER TABLE m RENAME TO n", "ALTER TABLE m ADD COLUMN body TEXT"),
        *("ALTER TABLE m RENAME b TO body", "ALTER TABLE t DROP body", "ALTER TABLE t ALTER body TYPE BLOB"),
        *("CREATE OR REPLACE TABLE t (a INTEGER)", "DROP ROLE app"),
    ):
        assert error_of(session, sql).sqlstate == "2BP01", sql
    assert (
        run(session, "ALTER TABLE m DROP b", "DROP TABLE t", "DROP TABLE m", "FROM duckraft.policies") == []
    )


def test_policies_follow_their_table_and_roles(session):
    run(session, *SETUP, "ALTER POLICY own ON t TO app", "ALTER TABLE t ADD COLUMN more INTEGER")
    run(
        session,
        "ALTER TABLE t RENAME TO u",
        "ALTER ROLE app RENAME TO web",
        "BEGIN",
        "DROP TABLE u",
        "ROLLBACK",
    )
    run(
        session,
        "CREATE POLICY p ON u AS RESTRICTIVE USING (more IS NULL)",
        "ALTER TABLE u RENAME more TO most",
    )
    assert run(session, "SET ROLE web", AS_TENANT[1], "SELECT id FROM u") == [(1,), (2,)]
