"""Sequence functions accept `pg_get_serial_sequence()` as a name, even for a client subject to privilege checks."""

from __future__ import annotations

from collections.abc import Iterator

import pytest

from duckraft.engine.database import Database
from duckraft.engine.errors import Error
from duckraft.engine.gateway.services.sessions import Client
from tests.engine.postgres.pg_catalog.support import Asking


@pytest.fixture
def ask() -> Iterator[Asking]:
    with Database.open(shards=2) as database, database.session(Client("", "postgres")) as session:
        session.execute("CREATE SEQUENCE numbers")
        session.execute("CREATE TABLE t (id BIGINT PRIMARY KEY DEFAULT nextval('numbers'), n INTEGER)")
        session.execute("INSERT INTO t VALUES (7, 1), (41, 2)")
        yield Asking(session)


@pytest.mark.slow
def test_a_sequence_is_set_past_the_existing_rows(ask: Asking) -> None:
    sql = """SELECT setval(pg_get_serial_sequence('"t"', 'id'), coalesce(max(id), 1), max(id) IS NOT NULL) FROM t"""
    assert ask(sql) == [(41,)]
    assert ask("INSERT INTO t (n) VALUES (3) RETURNING id") == [(42,)]
    assert ask("SELECT pg_catalog.nextval(pg_catalog.pg_get_serial_sequence('public.t'::text, 'id'))") == [
        (43,)
    ]


def test_a_non_serial_column_gives_null_and_an_unknown_column_an_error(ask: Asking) -> None:
    assert ask("SELECT setval(pg_get_serial_sequence('t', 'n'), max(n)) FROM t") == [(None,)]
    for names, sqlstate in {"'t', 'x'": "42703", "'u', 'id'": "42P01"}.items():
        with pytest.raises(Error) as raised:
            ask(f"SELECT nextval(pg_get_serial_sequence({names}))")
        assert raised.value.sqlstate == sqlstate
