"""Statistics are refused to a role that may see only a part of their table."""

from __future__ import annotations

import pytest

from tests.engine.row_security.support import SETUP, error_of, run

pytestmark = pytest.mark.sql


def test_statistics_are_refused_through_a_view_until_the_table_is_granted(session):
    run(session, *SETUP[:3], "CREATE VIEW v AS FROM t WHERE tenant = 1", "GRANT SELECT ON v TO app")
    run(session, "CREATE MACRO bounds(x) AS stats(x)", "GRANT MONITOR ON SYSTEM TO app", "SET ROLE app")
    calls = ("stats(body)", "(body).stats()", "bounds(body)", "vector_type(id)", "bitstring_agg(id)")
    for sql in (*(f"SELECT {call} FROM v" for call in calls), "SHOW STATISTICS", "PRAGMA storage_info('t')"):
        assert error_of(session, sql).sqlstate == "42501", sql
    assert run(session, "SELECT bitstring_agg(id, 1, 3)::TEXT FROM v") == [("110",)]
    assert run(
        session, "RESET ROLE", "GRANT SELECT ON t TO app", "SET ROLE app", "SELECT stats(id) FROM v LIMIT 1"
    )
    run(session, "RESET ROLE", *SETUP[4:], "SET ROLE app")
    assert error_of(session, "SELECT stats(id) FROM v").sqlstate == "42501"
