"""A name that cannot be a file is reported as a missing table."""

from __future__ import annotations

import pytest

from tests.engine.row_security.support import error_of, run

pytestmark = pytest.mark.sql


def test_a_table_of_a_missing_schema_is_undefined(session):
    run(session, "CREATE ROLE app", "SET ROLE app")
    for sql in ("FROM s.loads", 'FROM memory.s."a-b"', 'FROM "a b"', "DELETE FROM s.loads"):
        assert error_of(session, sql).sqlstate == "42P01", sql
    assert error_of(session, "FROM loads.csv").sqlstate == "42501"


def test_an_unknown_function_is_reported_without_asking_for_a_privilege(session):
    run(session, "CREATE ROLE app", "SET ROLE app")
    for sql in ("SELECT nosuch(1)", "FROM nosuch(1)", "SELECT s.nosuch(1)"):
        error = error_of(session, sql)
        assert (error.sqlstate, "LOAD EXTENSIONS" in f"{error.message} {error.hint}") == ("42883", False), sql
    error = error_of(session, "SELECT read_text('a')")
    assert "FROM" in f"{error.message} {error.hint}"
