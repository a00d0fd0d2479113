"""ON CONFLICT works on keys that no single shard enforces."""

from __future__ import annotations

import pytest

from duckraft.engine.database import Database
from duckraft.engine.gateway.services.sessions import Client
from duckraft.engine.session import Session
from tests.engine.gateway.support import error_of, rows

pytestmark = pytest.mark.sql


def fill(session: Session) -> None:
    """Create a table whose keys no single shard enforces."""
    session.execute("CREATE TABLE t (a INT UNIQUE, b VARCHAR UNIQUE, n BIGINT)")
    session.execute("INSERT INTO t VALUES (1, 'x', 0)")


@pytest.fixture
def database(database_with) -> Database:
    return database_with(fill)


def test_a_skipped_row_does_not_conflict_with_later_rows(session: Session) -> None:
    listed = "(1, 'y', 1), (2, 'y', 2), (2, 'z', 3), (3, 'z', 4), (NULL, NULL, 5), (NULL, NULL, 6)"
    assert rows(session, f"INSERT OR IGNORE INTO t VALUES {listed} RETURNING n") == [(2,), (4,), (5,), (6,)]


def test_only_the_key_that_is_named_is_resolved(session: Session) -> None:
    assert (
        error_of(session, "INSERT INTO t VALUES (2, 'x', 1) ON CONFLICT (a) DO NOTHING").sqlstate == "23505"
    )
    assert error_of(session, "INSERT OR REPLACE INTO t VALUES (1, 'x', 1)").sqlstate == "42000"
    session.execute("ALTER TABLE t DROP CONSTRAINT t_b_key")
    session.execute("INSERT OR REPLACE INTO t (a, n) VALUES (1, 7), (2, 8)")
    assert rows(session, "FROM t ORDER BY a") == [(1, "x", 7), (2, None, 8)]


@pytest.mark.internals
def test_any_user_can_target_constraints_and_expressions(database: Database, session: Session) -> None:
    session.execute("CREATE TABLE own (id INT PRIMARY KEY)")
    session.execute("CREATE UNIQUE INDEX folded ON t (lower(b))")
    session.execute("CREATE USER bob")
    session.execute("GRANT ALL ON t, own TO bob")
    bob = database.session(Client("bob", "postgres", "127.0.0.1:1", "test"))
    for target in ("ON CONSTRAINT t_a_key", "(lower(b))"):
        bob.execute(f"INSERT INTO t VALUES (1, 'X', 0) ON CONFLICT {target} DO UPDATE SET n = t.n + 1")
    assert rows(bob, "FROM t") == [(1, "x", 2)]
    assert (
        bob.execute("INSERT INTO own VALUES (1), (1) ON CONFLICT ON CONSTRAINT own_pkey DO NOTHING").rowcount
        == 1
    )
    assert (
        error_of(bob, "INSERT INTO own VALUES (1) ON CONFLICT ON CONSTRAINT no DO NOTHING").sqlstate
        == "42704"
    )


@pytest.mark.internals
@pytest.mark.parametrize("prefix", ["", "WITH unused AS (SELECT 1) "])
def test_an_upsert_can_be_described_and_prepared(session: Session, prefix: str) -> None:
    sql = f"{prefix}INSERT INTO t (a, b) VALUES ($1, $2) ON CONFLICT (b) DO UPDATE SET n = n + $3 WHERE excluded.a > $4"
    described = session.describe(f"{sql} RETURNING n")
    assert described.parameters == ("INTEGER", "VARCHAR", "BIGINT", "INTEGER")
    assert [(column.name, column.type) for column in described.columns] == [("n", "BIGINT")]
    session.execute(f"PREPARE upsert AS {sql}")
    session.execute("EXECUTE upsert (5, 'x', 3, 0)")
    assert rows(session, "FROM t") == [(1, "x", 3)]


def test_a_column_may_be_qualified_by_its_schema(session: Session) -> None:
    upsert = "INSERT INTO main.t VALUES (2, 'x', 0) ON CONFLICT (b) DO UPDATE SET n = main.t.a + 5"
    assert rows(session, f"{upsert} WHERE main.t.b = 'x' RETURNING main.t.n") == [(6,)]
    assert rows(session, "WITH w AS (UPDATE main.t SET n = 7 RETURNING main.t.n) FROM w") == [(7,)]


def test_a_table_of_the_same_name_does_not_capture_a_qualified_column(session: Session) -> None:
    session.execute("CREATE SCHEMA other")
    session.execute("CREATE TABLE other.t AS SELECT 9 AS a")
    upsert = "INSERT INTO t VALUES (2, 'x', 0) ON CONFLICT (b) DO UPDATE SET n ="
    assert rows(session, f"{upsert} main.t.a + (SELECT max(other.t.a) FROM other.t) RETURNING n") == [(10,)]
    assert error_of(session, f"{upsert} (SELECT main.t.a FROM other.t)").sqlstate == "42P01"


@pytest.mark.parametrize(
    ("index", "target"),
    [
        ("(lower((b)::text))", "(lower(b))"),
        ("(lower(b))", "(lower(CAST(u.b AS VARCHAR)))"),
        ("(n) WHERE ((b)::text = 'x'::text)", "(n) WHERE b = 'x'"),
        ("(id, lower(b))", "(lower(b), id)"),
    ],
)
def test_a_target_finds_its_index_however_it_is_spelled(session: Session, index: str, target: str) -> None:
    session.execute("CREATE TABLE u (id INT, b VARCHAR, n INT) SHARD BY HASH (id)")
    session.execute(f"CREATE UNIQUE INDEX one ON u {index}")
    insert = "INSERT INTO u VALUES (1, 'x', 0) ON CONFLICT"
    session.execute(f"{insert} {target} DO NOTHING")
    assert rows(session, f"{insert} {target} DO UPDATE SET n = 5 RETURNING n") == [(5,)]
    assert [
        error_of(session, f"{insert} {other} DO NOTHING").sqlstate for other in ("(upper(b))", "(b)")
    ] == ["42P10"] * 2


@pytest.mark.slow_except(3)
@pytest.mark.parametrize("prefix", ["", "tenant, "])
@pytest.mark.parametrize(
    "key",
    [
        "coalesce(name, '')",
        "(n::bigint / 2)",
        "(CASE WHEN n <> 0 THEN 1 END)",
        "(trim(name) || 'x')",
        "lower(name::text)",
        "cbrt(n)",
        "g",
    ],
)
def test_any_unique_expression_is_a_conflict_target(session, prefix, key):
    session.execute("SET dialect = postgresql")
    session.execute(
        "CREATE TABLE e (tenant INT, g TEXT AS (lower(name)), name TEXT, n INT, v INT) SHARD BY HASH (tenant)"
    )
    session.execute(f"CREATE UNIQUE INDEX i ON e ({prefix}{key})")
    insert = f"INSERT INTO e (tenant, name, n, v) VALUES (1, 'A', 4, 1) ON CONFLICT ({prefix}{key})"
    assert [session.execute(f"{insert} DO NOTHING").rowcount for _ in range(2)] == [1, 0]
    assert rows(session, f"{insert} DO UPDATE SET v = 2 WHERE e = excluded RETURNING g, v") == [("a", 2)]


def test_a_cast_of_text_to_text_does_not_change_a_target(session):
    session.execute("CREATE UNIQUE INDEX i ON t (lower(b::varchar))")
    assert (
        session.execute("INSERT INTO t VALUES (2, 'X', 0) ON CONFLICT (lower(b)::text) DO NOTHING").rowcount
        == 0
    )


def test_a_target_with_a_cast_is_translated_like_its_index(session):
    session.execute("SET dialect = postgresql")
    session.execute("CREATE TABLE e (ts TIMESTAMP, tags INT[])")
    session.execute("CREATE UNIQUE INDEX i ON e ((ts::date))")
    sql = "INSERT INTO e AS x (ts, tags) VALUES ('2026-01-02', '{1}') ON CONFLICT ((ts::date)) DO NOTHING"
    assert [session.execute(sql).rowcount for _ in range(2)] == [1, 0]


def test_a_target_with_other_grouping_is_another_key(session):
    session.execute("CREATE UNIQUE INDEX i ON t (((a + n) * 2))")
    assert (
        error_of(session, "INSERT INTO t VALUES (2, 'y', 0) ON CONFLICT ((a + n * 2)) DO NOTHING").sqlstate
        == "42P10"
    )


def test_excluded_has_only_the_columns_of_the_table(session):
    session.execute("CREATE TABLE e (id INT PRIMARY KEY, g INT AS (-id), v TEXT)")
    for _ in range(2):
        session.execute(
            "INSERT INTO e VALUES (1, 'a'), (2, 'b') ON CONFLICT DO UPDATE SET v = to_json(excluded)"
        )
    assert rows(session, "SELECT v FROM e WHERE id = 1") == [('{"id":1,"g":-1,"v":"a"}',)]


@pytest.mark.slow_except(2)
@pytest.mark.parametrize("shard_key", ["a", "n"])
@pytest.mark.parametrize(
    "ddl",
    [
        "CREATE OR REPLACE TABLE e (a INT, b TEXT, n INT, UNIQUE NULLS NOT DISTINCT (a, b)) SHARD BY HASH ({})",
        "ALTER TABLE e ADD UNIQUE NULLS NOT DISTINCT (a, b)",
        "CREATE UNIQUE INDEX i ON e (a, b) NULLS NOT DISTINCT",
    ],
)
def test_nulls_conflict_if_they_are_not_distinct(session, ddl, shard_key):
    session.execute(f"CREATE TABLE e (a INT, b TEXT, n INT) SHARD BY HASH ({shard_key})")
    session.execute(ddl.format(shard_key))
    session.execute("INSERT INTO e VALUES (1, NULL, 1), (NULL, NULL, 2), (1, '', 3), (1, 'null', 4)")
    for sql in (
        "INSERT INTO e (a, n) VALUES (1, 5)",
        "INSERT INTO e VALUES (1, NULL, 5), (2, 'b', 6)",
        "INSERT INTO e SELECT range, NULL, range FROM range(9000)",
        "INSERT INTO e SELECT range, NULL, range FROM range(100)",
        "UPDATE e SET b = NULL WHERE n = 3",
    ):
        assert error_of(session, sql).detail == "Key (a, b)=(1, null) already exists."
    insert = "INSERT INTO e VALUES (NULL, NULL, 7), (1, NULL, 8), (2, NULL, 9) ON CONFLICT (a, b)"
    assert rows(session, f"{insert} DO NOTHING RETURNING n") == [(9,)]
    assert rows(session, f"{insert} DO UPDATE SET n = e.n + 10 RETURNING n") == [(12,), (11,), (19,)]
    assert error_of(session, "CREATE UNIQUE INDEX j ON e (b) NULLS NOT DISTINCT").sqlstate == "23505"
    session.execute("CREATE UNIQUE INDEX j ON e (b) NULLS DISTINCT")
    assert all("ok" in row for row in rows(session, "CHECK TABLE e"))


@pytest.mark.slow
@pytest.mark.internals
def test_equal_nulls_survive_a_restart_and_an_export(tmp_path):
    with Database.open(tmp_path / "data") as database, database.session() as session:
        session.execute("CREATE TABLE e (id INT PRIMARY KEY, a INT UNIQUE NULLS NOT DISTINCT, b INT)")
        session.execute("CREATE UNIQUE INDEX i ON e (b) NULLS NOT DISTINCT")
        session.execute("INSERT INTO e SELECT range, nullif(range, 0), nullif(range, 0) FROM range(200000)")
        session.execute(f"EXPORT DATABASE '{tmp_path / 'export'}'")
    for path, sql in ((tmp_path / "data", "CHECKPOINT"), (None, f"IMPORT DATABASE '{tmp_path / 'export'}'")):
        with Database.open(path) as database, database.session() as session:
            session.execute(sql)
            for row in ("(-1, NULL, -1)", "(-2, -1, NULL)"):
                assert error_of(session, f"INSERT INTO e VALUES {row}").sqlstate == "23505"
