"""Relations can be registered with a connection by name."""

from __future__ import annotations

from collections.abc import Iterator

import pandas as pd
import pytest

import duckraft
from duckraft.engine.dbapi import Connection
from tests.engine.dbapi.deployments import connected

FRAME = pd.DataFrame({"a": [77]})


@pytest.fixture(params=["embedded", "server"])
def con(request: pytest.FixtureRequest) -> Iterator[Connection]:
    with connected(request.param) as connection:
        connection.execute("CREATE TABLE u AS SELECT 1 AS a")
        yield connection


@pytest.mark.slow
def test_a_shadowed_table_is_not_modified(con: Connection) -> None:
    con.register("u", con.sql("SELECT 77 AS a"))
    for sql in (
        *(
            "DELETE FROM u WHERE a <> 77",
            "DELETE FROM main.U",
            "UPDATE u SET a = 2",
            "INSERT INTO u VALUES (2)",
        ),
        *("TRUNCATE u", "DROP TABLE u", "DROP TABLE IF EXISTS other, u", "ALTER TABLE u ADD b INTEGER"),
        *("CREATE INDEX i ON u (a)", "COMMENT ON COLUMN u.a IS 'x'", "COPY u FROM 'u.csv'"),
        *(
            "WITH one AS (SELECT 1) DELETE FROM u",
            "EXPLAIN ANALYZE DELETE FROM u",
            "PREPARE p AS DELETE FROM u",
        ),
        "MERGE INTO u USING (SELECT 1 AS a) USING (a) WHEN MATCHED THEN DELETE",
    ):
        with pytest.raises(duckraft.ProgrammingError, match="is a relation registered on this connection"):
            con.execute(sql)
    with pytest.raises(duckraft.ProgrammingError, match="is a relation registered on this connection"):
        con.executemany("DELETE FROM u WHERE a = ?", [[1]])
    with pytest.raises(duckraft.ProgrammingError, match="is a relation registered on this connection"):
        con.append("u", FRAME)
    con.execute("CREATE MACRO u() AS 1; CREATE TABLE other AS FROM u; INSERT INTO other FROM u")
    assert con.execute("FROM other").fetchall() == [(77,), (77,)]
    assert con.execute("DROP VIEW u; FROM u").fetchall() == [(1,)]


@pytest.mark.slow
def test_a_table_can_be_created_from_a_registered_relation_of_the_same_name(con: Connection) -> None:
    con.register("v", con.sql("SELECT 77 AS a"))
    with pytest.raises(duckraft.CatalogException, match="already exists"):
        con.execute("CREATE TEMP TABLE v (a INTEGER)")
    con.execute("CREATE TABLE v AS SELECT a + 1 FROM v")
    assert con.unregister("v").execute("FROM v").fetchall() == [(78,)]


@pytest.mark.slow
@pytest.mark.parametrize("replace", [False, True])
def test_a_view_over_a_frame_hides_no_table(con: Connection, replace: bool) -> None:
    with pytest.raises(duckraft.CatalogException, match="already exists"):
        con.from_df(FRAME).create_view("U", replace=replace)
    assert con.execute("FROM u").fetchall() == [(1,)]


def test_a_view_over_a_frame_can_be_replaced_and_dropped(con: Connection) -> None:
    con.from_df(FRAME).create_view("v", replace=False)
    with pytest.raises(duckraft.CatalogException, match="already exists"):
        con.from_df(FRAME).create_view("v", replace=False)
    with pytest.raises(duckraft.CatalogException, match="already exists"):
        con.execute("CREATE TABLE v (a INTEGER)")
    con.from_df(FRAME + 1).create_view("v")
    assert con.execute("FROM v").fetchall() == [(78,)]
    con.execute("DROP VIEW IF EXISTS v;")
    with pytest.raises(duckraft.CatalogException, match="does not exist"):
        con.execute("FROM v")
    con.from_df(FRAME).create_view("v")
    con.sql("SELECT 5").create_view("v")
    assert con.execute("FROM v").fetchall() == [(5,)]
