"""TRUNCATE … CASCADE empties the tables that refer to those which it names."""

from __future__ import annotations

import pytest

from duckraft.engine.errors import Error
from duckraft.engine.gateway.services.sessions import Client
from tests.engine.postgres.pg_catalog.support import Asking

pytestmark = pytest.mark.sql("embedded", "distributed")

_COUNTS = "SELECT (SELECT count(*) FROM a), (SELECT count(*) FROM b), (SELECT count(*) FROM c)"


@pytest.fixture
def ask(empty: Asking) -> Asking:
    for name, column in {"a": "", "b": "REFERENCES a", "c": "REFERENCES b"}.items():
        empty(f"CREATE TABLE {name} (id INTEGER PRIMARY KEY, parent INTEGER {column})")
        empty(f"INSERT INTO {name} VALUES (1, 1)")
    return empty


@pytest.mark.parametrize(("names", "left"), [("TABLE ONLY a", (0, 0, 0)), ("c, public.b", (1, 0, 0))])
def test_referencing_tables_are_truncated(ask: Asking, names: str, left: tuple[int, ...]) -> None:
    ask(f"TRUNCATE {names} RESTART IDENTITY CASCADE")
    assert ask(_COUNTS) == [left]


def test_cascade_needs_the_privilege_on_each_table(ask: Asking) -> None:
    ask("CREATE USER bob")
    ask("GRANT TRUNCATE ON a, b TO bob")
    with ask.session.database.session(Client("bob", "postgres")) as session, pytest.raises(Error) as raised:
        Asking(session)("TRUNCATE a CASCADE")
    assert (raised.value.sqlstate, ask(_COUNTS)) == ("42501", [(1, 1, 1)])
