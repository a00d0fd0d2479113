"""The types of operands come from the binder, once for each shape of statement."""

from __future__ import annotations

import pytest

from duckraft.engine.postgres.dialect.operators import operand_types
from duckraft.engine.session import Session
from tests.engine.gateway.support import rows

pytestmark = pytest.mark.sql


@pytest.fixture(autouse=True)
def alerts(session: Session) -> None:
    session.execute("SET dialect = 'postgresql'")
    session.execute("CREATE TYPE level AS ENUM ('low', 'ok', 'high')")
    session.execute("CREATE TABLE alerts (id INTEGER PRIMARY KEY, l level)")
    session.execute("INSERT INTO alerts VALUES (1, 'low'), (2, 'ok'), (3, 'high')")


@pytest.mark.slow
def test_a_parameter_has_the_type_of_its_value(session: Session) -> None:
    sql = """SELECT ('["1", "b"]'::jsonb - ?)::text, id FROM alerts WHERE l > ? ORDER BY id LIMIT ?"""
    assert session.execute(sql, [1, "low", 1]).fetchall() == [('["1"]', 2)]
    assert session.execute(sql, ["1", "ok", 1]).fetchall() == [('["b"]', 3)]


def test_a_name_has_the_type_that_it_has_now(session: Session) -> None:
    sql = "SELECT count(*) FROM alerts WHERE l > 'low'"
    assert rows(session, sql) == [(2,)]
    session.execute("CREATE TEMP TABLE alerts AS SELECT 'high' AS l")
    assert rows(session, sql) == [(0,)]
    session.execute("DROP TABLE temp.alerts")
    session.execute("ALTER TABLE alerts ALTER l TYPE VARCHAR")
    assert rows(session, sql) == [(1,)]


def test_names_follow_the_search_path(session: Session) -> None:
    session.execute("CREATE SCHEMA other")
    session.execute("CREATE TABLE other.alerts AS SELECT id, l::text AS l FROM alerts")
    sql = "SELECT count(*) FROM alerts WHERE l > 'low'"
    assert rows(session, sql) == [(2,)]
    session.execute("SET search_path = 'other'")
    assert rows(session, sql) == [(1,)]


@pytest.mark.internals
def test_a_shape_is_bound_once_and_an_operand_once_in_it(session: Session, monkeypatch) -> None:
    asked = []
    bind = operand_types.binder_errors
    monkeypatch.setattr(operand_types, "binder_errors", lambda *given: asked.append(given) or bind(*given))
    for label, count in (("low", 2), ("ok", 1)):
        sql = f"SELECT count(*) FROM alerts WHERE id > 0 AND l > '{label}' AND l <= 'high'"
        assert rows(session, sql) == [(count,)]
    assert len(asked) == 1


def test_an_operand_that_cannot_be_probed_leaves_the_others_typed(session: Session) -> None:
    unused = "WITH unused AS (SELECT nothing || 'a')"
    assert rows(session, f"{unused} SELECT count(*) FROM alerts WHERE l > 'low'") == [(2,)]
    sampled = "SELECT 1 FROM range(1) AS r(i) WHERE COLUMNS('i') > '-1'"
    assert rows(session, f"SELECT count(*) FROM ({sampled}), alerts WHERE l > 'low'") == [(2,)]


@pytest.mark.slow
@pytest.mark.internals
def test_a_query_may_mix_catalog_and_user_tables(session: Session) -> None:
    assert rows(session, "SELECT count(*) FROM alerts WHERE l > 'low' AND EXISTS (FROM pg_class)") == [(2,)]


@pytest.mark.internals
def test_columns_of_ordinary_types_need_no_probe(session: Session, monkeypatch) -> None:
    monkeypatch.setattr(operand_types, "binder_errors", None)
    conditions = " OR ".join(f"(a.id = ${number}::integer AND id <> '2')" for number in (1, 2, 3))
    assert session.execute(f"SELECT count(*) FROM alerts a WHERE {conditions}", [1, 2, 3]).fetchall() == [
        (2,)
    ]
