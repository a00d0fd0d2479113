"""A column that is GENERATED ALWAYS takes no value unless the statement overrides that."""

from __future__ import annotations

import pytest

from duckraft.engine.errors import Error
from tests.engine.postgres.pg_catalog.support import Asking

pytestmark = pytest.mark.sql("embedded", "distributed")

_MERGE = "MERGE INTO t USING (SELECT 7 AS i) AS s ON t.id = s.i WHEN"


@pytest.fixture
def ask(empty: Asking) -> Asking:
    empty("CREATE SEQUENCE numbers")
    empty("CREATE TABLE t (id INTEGER PRIMARY KEY DEFAULT nextval('numbers'), n INTEGER)")
    empty("ALTER SEQUENCE numbers OWNED BY t GENERATED ALWAYS")
    return empty


def test_a_value_is_refused(ask: Asking) -> None:
    for sql in (
        "INSERT INTO t VALUES (7, 1)",
        'INSERT INTO public.t (n, "ID") VALUES (1, DEFAULT), (2, 7)',
        "WITH s AS (SELECT 7) INSERT INTO t (id) FROM s",
        "INSERT INTO t (n) VALUES (1) ON CONFLICT (id) DO UPDATE SET id = 7",
        "UPDATE t SET n = 1, id = 7",
        f"{_MERGE} NOT MATCHED THEN INSERT (id) VALUES (s.i)",
        f"{_MERGE} MATCHED THEN UPDATE SET id = 8",
    ):
        with pytest.raises(Error) as raised:
            ask(sql)
        assert raised.value.sqlstate == "428C9", sql


@pytest.mark.parametrize(
    ("sql", "number"),
    [
        ("INSERT INTO t VALUES (DEFAULT, 1)", 1),
        ("INSERT INTO t (n) SELECT 5", 1),
        ("INSERT INTO t OVERRIDING SYSTEM VALUE VALUES (7, 1)", 7),
        ("INSERT INTO t (id) OVERRIDING SYSTEM VALUE SELECT 7", 7),
        ("INSERT INTO t (n, id) OVERRIDING USER VALUE VALUES (1, 3 + 4)", 1),
        (f"{_MERGE} NOT MATCHED THEN INSERT (id) OVERRIDING SYSTEM VALUE VALUES (s.i)", 7),
    ],
)
def test_defaults_and_overriding_clauses_are_accepted(ask: Asking, sql: str, number: int) -> None:
    ask(sql)
    assert ask("SELECT id FROM t") == [(number,)]
