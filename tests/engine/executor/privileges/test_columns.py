"""A role with column privileges can use those columns, and no others."""

from __future__ import annotations

import pytest

from tests.engine.row_security.support import SETUP, error_of, run

pytestmark = pytest.mark.sql

LIMITED = (*SETUP[:3], "GRANT SELECT (tenant, id), UPDATE (body), INSERT (tenant, id) ON t TO app")


def test_only_the_granted_columns_can_be_used(session):
    run(
        session,
        *LIMITED,
        "CREATE MACRO pick(c) AS TABLE SELECT c FROM t",
        "CREATE TEMP TABLE mine AS FROM t LIMIT 0",
        "SET ROLE app",
    )
    run(session, "UPDATE t SET body = '' WHERE id = 1", "INSERT INTO t (tenant, id) VALUES (3, 4)")
    for sql in (
        "SELECT * EXCLUDE (body) FROM t ORDER BY ALL",
        "SELECT * FROM (SELECT id FROM t)",
        "SELECT o.body FROM t, (SELECT 1 AS body) AS o",
    ):
        assert len(run(session, sql)) == 4
    for sql in (
        *("FROM t", "SELECT t FROM t", "SELECT #3 FROM t", "SELECT (SELECT body) FROM t", "FROM pick(body)"),
        *("SELECT body.upper() FROM t", "SELECT c FROM t AS x(a, b, c)", "SELECT COLUMNS('b.*') FROM t"),
        *("SELECT 1 FROM t NATURAL JOIN t AS u", "SELECT 1 FROM t JOIN t AS u USING (body)", "SUMMARIZE t"),
        *("UPDATE t SET id = 9", "UPDATE t SET body = body", "UPDATE t SET body = '' RETURNING *"),
        *("UPDATE t SET body = body.upper()", "INSERT INTO t VALUES (5, 5, '')", "DELETE FROM t"),
        "MERGE INTO mine USING t ON false WHEN NOT MATCHED THEN INSERT",
    ):
        assert error_of(session, sql).sqlstate == "42501", sql


def test_a_grant_follows_its_column(session):
    run(session, *SETUP[:3], "GRANT SELECT (body) ON t TO app", "ALTER TABLE t RENAME body TO note")
    assert len(run(session, "ALTER TABLE t RENAME TO u", "SET ROLE app", "SELECT note FROM u")) == 3
    run(session, "RESET ROLE", "ALTER TABLE u DROP note", "ALTER TABLE u ADD note TEXT", "SET ROLE app")
    assert error_of(session, "SELECT note FROM u").sqlstate == "42501"


def test_a_grant_needs_a_column_and_one_of_its_privileges(session):
    run(session, *LIMITED)
    assert error_of(session, "GRANT SELECT (nosuch) ON t TO app").sqlstate == "42703"
    assert error_of(session, "GRANT DELETE (id) ON t TO app").sqlstate == "0LP01"
    assert run(session, "REVOKE ALL ON t FROM app", "SHOW GRANTS WHERE grantee = 'app'") == []
