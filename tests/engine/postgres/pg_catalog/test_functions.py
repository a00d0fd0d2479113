"""The system functions answer as PostgreSQL's do."""

from __future__ import annotations

import pytest

from tests.engine.row_security.support import run

ANSWERS = {
    "pg_index_column_has_property(indexrelid, 1, 'asc')": True,
    "pg_index_column_has_property(indexrelid, 1, 'NULLS_FIRST')": False,
    "pg_index_column_has_property(indexrelid, 2, 'asc')": None,
    "pg_index_column_has_property(indrelid, 1, 'asc')": None,
    "pg_index_has_property(indexrelid, 'index_scan')": True,
    "pg_index_has_property(indexrelid, 'asc')": None,
    "pg_indexam_has_property(403, 'can_unique')": True,
    "pg_relation_is_updatable(indrelid, true)::bit(8)::text": "00011100",
    "(SELECT row_to_json(x) FROM (SELECT 11::oid AS o, 2 AS n) AS x)": '{"o":"11","n":2}',
}


@pytest.mark.sql
def test_properties_of_indexes_and_relations(session):
    run(session, "CREATE TABLE t (i INTEGER PRIMARY KEY)", "SET dialect = 'postgresql'")
    (row,) = run(session, f"SELECT {', '.join(ANSWERS)} FROM pg_index")
    assert dict(zip(ANSWERS, row, strict=True)) == ANSWERS


def test_a_case_guards_the_lookup_of_a_missing_relation(session):
    run(session, "SET dialect = 'postgresql'")
    guarded = "CASE WHEN n IS NULL OR to_regclass(n) IS NOT NULL THEN n::regclass::oid END"
    names = "(VALUES (1, 'pg_class'), (2, 'missing'), (3, NULL)) AS v(i, n)"
    assert run(session, f"SELECT i, {guarded} FROM {names}") == [(1, 1259), (2, None), (3, None)]
