"""SELECT policies limit an UPDATE or DELETE only if it reads its target."""

from __future__ import annotations

import pytest

from tests.engine.row_security.support import SETUP, run

pytestmark = pytest.mark.sql

DELETED_ROWS = {
    "WHERE EXISTS (SELECT * FROM flag AS f WHERE f.go = 1)": 3,
    "WHERE EXISTS (SELECT 1 FROM flag WHERE id = go)": 3,
    "USING flag WHERE go = 1": 3,
    "WHERE EXISTS (SELECT 1 FROM flag WHERE tenant >= go)": 2,
    "AS x WHERE EXISTS (SELECT 1 FROM flag WHERE x.id >= go)": 2,
    "WHERE EXISTS (SELECT 1 FROM flag AS f(a, b) WHERE id > 0)": 2,
    "WHERE EXISTS (WITH flag AS (SELECT 1) SELECT 1 FROM flag WHERE id > 0)": 2,
    "WHERE t IS NOT NULL": 2,
}


def test_columns_of_other_tables_do_not_count_as_reads(session):
    run(
        session,
        *SETUP[:4],
        "CREATE TABLE flag AS SELECT 1 AS id, 1 AS go",
        "GRANT SELECT ON flag TO app",
        SETUP[5],
    )
    run(session, "CREATE POLICY reads ON t FOR SELECT USING (tenant = 1)")
    run(session, *(f"CREATE POLICY {verb}s ON t FOR {verb} USING (true)" for verb in ("UPDATE", "DELETE")))
    run(session, "SET ROLE app")
    assert session.execute("UPDATE t SET body = go FROM flag").rowcount == 3
    for clauses, count in DELETED_ROWS.items():
        run(session, "BEGIN")
        assert session.execute(f"DELETE FROM t {clauses}").rowcount == count, clauses
        run(session, "ROLLBACK")
