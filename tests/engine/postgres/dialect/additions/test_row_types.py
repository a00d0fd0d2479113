"""A value is expanded into the columns of a table."""

from __future__ import annotations

import pytest

from tests.engine.row_security.support import SETUP, error_of, run

pytestmark = pytest.mark.sql


def test_a_row_is_read_back_from_its_text(session):
    run(session, *SETUP[:2], "SET dialect = 'postgresql'")
    assert run(session, "SELECT (s::t).* FROM (SELECT t::text AS s FROM t WHERE id = 1) AS x") == [
        (1, 1, "10")
    ]
    assert "ROW(" in error_of(session, "SELECT ('(1,1,)'::public.t).*").message


def test_an_array_type_is_named_after_its_element(session):
    run(session, "CREATE TYPE mood AS ENUM ('sad')", "SET dialect = 'postgresql'")
    assert run(session, "SELECT ARRAY['1']::pg_catalog._int8, ARRAY['sad']::public._mood") == [([1], ["sad"])]
