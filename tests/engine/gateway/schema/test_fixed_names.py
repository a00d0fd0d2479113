"""Names in views and macros are bound at creation, so a session's temporary objects cannot shadow them."""

from __future__ import annotations

from pathlib import Path

import pytest

from duckraft.engine.database import Database
from duckraft.engine.gateway.schema import fixed_names
from duckraft.engine.session import Session
from tests.engine.gateway.support import error_of, rows

pytestmark = pytest.mark.sql

SETUP = (
    "CREATE TYPE mood AS ENUM ('low', 'high')",
    "CREATE TABLE t (k INTEGER, how VARCHAR) SHARD BY HASH (k)",
    "INSERT INTO t VALUES (1, 'low'), (2, 'high')",
    "CREATE MACRO twice(x) AS 2 * x",
    "CREATE VIEW plain AS SELECT k FROM t",
)
TWINS = (
    "CREATE TEMP TABLE t AS SELECT 9 AS k, 'x' AS how",
    "CREATE TEMP VIEW plain AS SELECT 9 AS k",
    "CREATE TEMP MACRO twice(x) AS 'another'",
    "CREATE TEMP TYPE mood AS ENUM ('x')",
)
DEFINITIONS = [
    ("VIEW {} AS SELECT max(k) FROM t", "FROM {}", [(2,)]),
    ("VIEW {} AS SELECT max(k) FROM main.t", "FROM {}", [(2,)]),
    ("VIEW {} AS SELECT sum(k) FROM plain WHERE k IN (SELECT k FROM t)", "FROM {}", [(3,)]),
    ("VIEW {} AS WITH t AS (SELECT k + 1 AS k FROM t) SELECT max(k) FROM t", "FROM {}", [(3,)]),
    ("VIEW {} AS WITH RECURSIVE t AS (SELECT max(k) AS k FROM t UNION ALL SELECT k + 1 FROM t WHERE k < 4)"
     " SELECT max(k) FROM t", "FROM {}", [(4,)]),
    ("VIEW {} AS SELECT twice(max(k)) FROM t", 'SELECT "twice(max(k))" FROM {}', [(4,)]),
    ("VIEW {} AS SELECT how::mood::VARCHAR AS ü FROM t WHERE k = 1 -- the first", "SELECT ü FROM {}", [("low",)]),
    ("VIEW {} (a, b) AS SELECT k, k FROM t WHERE k = 1;", "SELECT a, b FROM {}", [(1, 1)]),
    ("VIEW {} AS SELECT k, k + 1 AS k FROM t WHERE k = 1", "FROM {}", [(1, 2)]),
    ("VIEW {} AS SELECT 'it''s' AS said, t.k FROM t ORDER BY k DESC LIMIT 1", "FROM {}", [("it's", 2)]),
    ("VIEW {} AS PIVOT t ON how IN ('low', 'high') USING max(k)", "SELECT low, high FROM {}", [(1, 2)]),
    ("MACRO {}() AS (SELECT max(k) FROM t)", "SELECT {}()", [(2,)]),
    ("MACRO {}(x) AS (SELECT max(k) + x FROM t), (x, y) AS (SELECT min(k) + x + y FROM t)", "SELECT {0}(1), {0}(1, 1)",
     [(3, 3)]),
    ("MACRO {}(x) AS [x].list_transform(lambda y: twice(y))", "SELECT {}(1)", [([2],)]),
    ("MACRO {}(x) AS TABLE SELECT how::mood::VARCHAR AS how FROM t WHERE k = x", "FROM {}(2)", [("high",)]),
]  # fmt: skip


@pytest.mark.slow
@pytest.mark.internals
@pytest.mark.parametrize("reopen", [False, True])
def test_temporary_objects_of_the_same_name_change_nothing(tmp_path: Path, reopen: bool) -> None:
    with Database.open(tmp_path, shards=2) as database:
        session = database.session()
        for sql in SETUP:
            session.execute(sql)
        for number, (definition, _, _) in enumerate(DEFINITIONS):
            session.execute(f"CREATE {definition.format(f'd{number}')}")
        if not reopen:
            check_with_twins(session)
    if reopen:
        with Database.open(tmp_path) as database:
            check_with_twins(database.session())


def check_with_twins(session: Session) -> None:
    """Compare the answers in a session with a temporary twin of everything."""
    for sql in TWINS:
        session.execute(sql)
    for number, (definition, query, expected) in enumerate(DEFINITIONS):
        assert rows(session, query.format(f"d{number}")) == expected, definition


@pytest.fixture
def session(database: Database) -> Session:
    """Provide a session on a database where the setup has run."""
    session = database.session()
    for sql in SETUP:
        session.execute(sql)
    return session


def test_a_view_shows_its_original_sql(session: Session) -> None:
    session.execute("CREATE VIEW v (a) AS SELECT how || '''s' FROM t")
    text = "CREATE VIEW v (a) AS SELECT (how || '''s') FROM t;"
    assert rows(session, "SELECT sql FROM duckdb_views() WHERE view_name = 'v'") == [(text,)]
    assert rows(session, "SELECT view_definition FROM information_schema.views WHERE table_name = 'v'") == [
        (text,)
    ]


def test_a_renamed_view_keeps_its_query(session: Session) -> None:
    session.execute("ALTER VIEW plain RENAME TO renamed")
    session.execute("CREATE VIEW plain AS SELECT 5 AS k FROM t")
    assert rows(session, "SELECT max(k) FROM renamed") == [(2,)]
    assert rows(session, "SELECT sql FROM duckdb_views() WHERE view_name = 'renamed'") == [
        ("CREATE VIEW renamed AS SELECT k FROM t;",)
    ]


@pytest.mark.parametrize(
    "what", ["VIEW v AS FROM t", "MACRO m() AS TABLE FROM main.t", "MACRO m() AS (SELECT k FROM plain)"]
)
def test_persistent_ddl_cannot_name_a_shadowed_relation(session: Session, what: str) -> None:
    for sql in TWINS:
        session.execute(sql)
    assert error_of(session, f"CREATE {what}").sqlstate == "0A000"
    session.execute("CREATE VIEW v AS SELECT k AS t FROM memory.main.t")
    session.execute("CREATE TEMP VIEW w AS FROM t")
    assert rows(session, "SELECT k FROM w") == [(9,)]


def test_a_table_keeps_the_macros_that_it_calls(session: Session) -> None:
    session.execute("CREATE TABLE u (k INTEGER, x INTEGER DEFAULT twice(4), CHECK (twice(x) < 100))")
    refusal = error_of(session, "CREATE TEMP MACRO twice(x) AS 1000")
    assert (refusal.sqlstate, '"u" calls macro "twice"' in str(refusal)) == ("0A000", True)
    session.execute("INSERT INTO u (k) VALUES (1)")
    assert rows(session, "SELECT x FROM u") == [(8,)]


def test_a_view_reads_columns_of_any_name(session: Session) -> None:
    session.execute("CREATE TABLE letters (id INTEGER, written INTEGER, sql VARCHAR)")
    session.execute("INSERT INTO letters VALUES (1, 10, 'a'), (2, 20, 'b')")
    session.execute("CREATE VIEW v AS SELECT * FROM letters WHERE written = 10")
    assert rows(session, "FROM v") == [(1, 10, "a")]


def test_views_whose_names_look_alike_stay_apart(session: Session) -> None:
    for sql in (
        'SCHEMA "a.b"',
        "SCHEMA a",
        'VIEW "a.b".c AS SELECT 1 FROM t',
        'VIEW a."b.c" AS SELECT 2 FROM t',
    ):
        session.execute(f"CREATE {sql}")
    assert rows(session, 'SELECT DISTINCT * FROM "a.b".c') == [(1,)]
    assert rows(session, 'SELECT DISTINCT * FROM a."b.c"') == [(2,)]


@pytest.mark.parametrize(
    ("name", "query"),
    [
        ('"a(b"', "SELECT k FROM t"),
        ('"a(\'b"', "SELECT k FROM t"),
        ('"a""("', "SELECT k FROM t"),
        ("a", "SELECT upper('SELECT * FROM duckraft_views.\"a\"(''x') AS q"),
        ("a", "SELECT k FROM t WHERE contains(how, 'SELECT * FROM duckraft_views.\"a\"(''x'')')"),
    ],
)
def test_the_text_of_any_view_is_listed(session: Session, name: str, query: str) -> None:
    session.execute(f"CREATE VIEW {name} AS {query}")
    texts = rows(session, "SELECT sql FROM duckdb_views() WHERE NOT internal AND view_name <> 'plain'")
    assert texts == [(f"CREATE VIEW {name} AS {query};",)]


@pytest.mark.slow
@pytest.mark.internals
def test_a_view_still_loads_if_qualifying_its_names_fails(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    with Database.open(tmp_path, shards=2) as database:
        session = database.session()
        for sql in SETUP:
            session.execute(sql)
    monkeypatch.setattr(fixed_names.KnownNames, "qualifier", lambda *_: "nowhere.")
    with Database.open(tmp_path) as database:
        assert rows(database.session(), "SELECT sum(k) FROM plain") == [(3,)]


def test_a_view_searches_its_own_schema_first(session: Session) -> None:
    for sql in (
        "SCHEMA s",
        "TABLE s.t AS SELECT 5 AS k",
        "TABLE s.own AS SELECT 6 AS o",
        "MACRO s.twice(x) AS 20 * x",
        "TYPE s.mood AS ENUM ('other')",
        "VIEW s.v AS SELECT k, o, twice(k), 'other'::mood::VARCHAR AS how FROM t, own",
        "VIEW s.w AS SELECT v.k, min(plain.k) FROM v, plain GROUP BY ALL",
        "TEMP TABLE own AS SELECT 9 AS o",
    ):
        session.execute(f"CREATE {sql}")
    for sql in TWINS:
        session.execute(sql)
    assert rows(session, 'SELECT k, o, "twice(k)", how FROM s.v') == [(5, 6, 100, "other")]
    assert rows(session, "FROM s.w") == [(5, 1)]
    assert error_of(session, "CREATE VIEW s.x AS FROM own").sqlstate == "0A000"
