"""Whole rows and `xmax` mean what they do in PostgreSQL, whichever path runs an upsert."""

from __future__ import annotations

import pytest

from tests.engine.gateway.support import error_of, rows

pytestmark = pytest.mark.sql

UPSERT = (
    "INSERT INTO t AS x VALUES (3, 'c'), (1, 'a'), (2, 'new') ON CONFLICT (id) DO UPDATE SET v = excluded.v"
)
PATHS = {"batch": ("id", "on"), "shards": ("id", "off"), "gateway": ("v", "on")}


@pytest.fixture(params=PATHS)
def session(request, database):
    session, (shard_key, fast_path) = database.session(), PATHS[request.param]
    session.execute(f"CREATE TABLE t (id INT PRIMARY KEY, v TEXT) SHARD BY HASH ({shard_key})")
    session.execute("INSERT INTO t VALUES (1, 'a'), (2, 'b')")
    session.execute(f"SET fast_path = {fast_path}")
    session.execute("SET dialect = postgresql")
    return session


@pytest.mark.slow_except(4)
@pytest.mark.parametrize("row", ["{}", "({}.*)", "{}.*", "ROW({}.*)", "to_jsonb({}.*)"])
def test_an_unchanged_row_is_not_updated(session, row):
    condition = f"{row.format('x')} IS DISTINCT FROM {row.format('excluded')}"
    assert rows(session, f"{UPSERT} WHERE {condition} RETURNING id") == [(3,), (2,)]


def test_xmax_is_zero_for_inserted_rows(session):
    result = session.execute(f"{UPSERT} RETURNING *, xmax = 0, (x.xmax <> 0) updated, xmax::text")
    assert [column.name for column in result.columns] == ["id", "v", "?column?", "updated", "xmax"]
    assert result.fetchall() == [
        (3, "c", True, False, "0"),
        (1, "a", False, True, "1"),
        (2, "new", False, True, "1"),
    ]
    for _ in range(2):  # A key map still lists the deleted row.
        session.execute("DELETE FROM t WHERE id = 3")
        assert [new for (new,) in rows(session, f"{UPSERT} RETURNING xmax = 0 AS new")] == [
            True,
            False,
            False,
        ]
    assert rows(session, "INSERT INTO t VALUES (4, 'd') RETURNING xmax") == [(0,)]


def test_a_query_can_count_the_inserted_rows(session):
    sql = (
        f"WITH w AS ({UPSERT} RETURNING x.id, xmax) SELECT count(*) FILTER (WHERE xmax = 0), count(*) FROM w"
    )
    assert rows(session, sql) == [(1, 3)]


@pytest.mark.parametrize("session", ["batch"], indirect=True)
def test_xmax_is_never_guessed(session):
    upsert = "VALUES (1, 7) ON CONFLICT (id) DO UPDATE SET id = 1 RETURNING xmax"
    session.execute("CREATE TABLE boxes (id INT PRIMARY KEY, xmax INT)")
    assert rows(session, f"INSERT INTO boxes {upsert}") == [(7,)]
    session.execute("CREATE TEMP TABLE own (id INT PRIMARY KEY, n INT)")
    assert "xmax is not available" in error_of(session, f"INSERT INTO own {upsert}").message


@pytest.mark.internals
@pytest.mark.slow_except(1)
def test_the_idioms_work_under_a_policy(session):
    for sql in (
        "CREATE ROLE clerk",
        "GRANT SELECT, INSERT, UPDATE ON t TO clerk",
        "ALTER TABLE t ENABLE ROW LEVEL SECURITY",
        "CREATE POLICY p ON t USING (id < 5)",
        "SET ROLE clerk",
        f"PREPARE p AS {UPSERT} WHERE x.* IS DISTINCT FROM excluded.* RETURNING id, xmax = 0",
    ):
        session.execute(sql)
    assert rows(session, "EXECUTE p") == [(3, True), (2, False)]
