"""SQL can refer to relations and data frames by name."""

from __future__ import annotations

import pandas as pd
import pytest

import duckraft
from duckraft.engine.dbapi import Connection


@pytest.mark.parametrize(
    "sql",
    [
        "SELECT few.k FROM few",
        "SELECT x.k FROM few x",
        'SELECT "where".k FROM few AS "where"',
        "SELECT x.k FROM x: few",
        "SELECT n FROM few f(n)",
        "FROM few SELECT k",
        "SELECT k FROM few JOIN t USING (k)",
        "SELECT k FROM t WHERE k IN (FROM few)",
        "SELECT few.k FROM few, few AS again",
        "WITH one AS (FROM few) FROM one",
        "TABLE few",
    ],
)
def test_a_relation_can_be_used_as_a_table(con: Connection, sql: str) -> None:
    few = con.sql("SELECT k FROM t WHERE k = ?", params=[3])
    assert con.sql(sql).fetchall() == con.execute(sql).fetchall() == few.fetchall() == [(3,)]


def test_a_query_on_a_relation_can_be_described_and_take_more_parameters(con: Connection) -> None:
    few = con.sql("SELECT k FROM t WHERE k < ?", params=[3])
    assert con.sql("DESCRIBE few").fetchall()[0][0] == few.columns[0]
    assert con.execute("FROM few WHERE k > ?", [1]).fetchall() == [(2,)]


def test_a_relation_keeps_its_source_frame(con: Connection) -> None:
    def of(number: int) -> duckraft.DuckDBPyRelation:
        frame = pd.DataFrame({"n": [number]})  # noqa: F841
        return con.sql("SELECT frame.n FROM frame")

    two = of(1).union(of(2))
    assert two.order("n").fetchall() == con.sql("FROM two ORDER BY n").fetchall() == [(1,), (2,)]


def test_a_cte_does_not_shadow_a_table_inside_a_relation(con: Connection) -> None:
    few = con.table("t").limit(1)  # noqa: F841
    with pytest.raises(duckraft.NotSupportedError, match='reads table "t"'):
        con.sql("WITH t AS (SELECT 1) FROM few")


def test_a_view_of_a_frame_is_private_to_its_connection(con: Connection) -> None:
    con.from_df(pd.DataFrame({"n": [4]})).create_view("lent")
    assert con.view("lent").fetchall() == con.execute("FROM lent").fetchall() == [(4,)]
    with con.duplicate() as other, pytest.raises(duckraft.CatalogException):
        other.view("lent")


def test_a_temporary_view_over_a_frame_is_read(con: Connection) -> None:
    frame = pd.DataFrame({"n": [5]})  # noqa: F841
    con.sql("CREATE TEMP VIEW over_frame AS FROM frame")
    assert con.sql("FROM over_frame").fetchall() == con.view("over_frame").fetchall() == [(5,)]


def test_a_ddl_or_dml_target_never_resolves_to_a_relation(con: Connection) -> None:
    kept = con.table("t").filter("k = 3").project("k")
    con.sql("CREATE TABLE kept AS SELECT k + 1 AS k FROM kept")
    assert (kept.fetchall(), con.sql("FROM kept").fetchall()) == ([(3,)], [(4,)])
    with pytest.raises(duckraft.CatalogException):
        con.table("kept").query("alike", "DELETE FROM alike")


def test_variables_that_differ_in_case_alone_are_refused(con: Connection) -> None:
    one, ONE, oNe = con.sql("SELECT 1"), con.sql("SELECT 2"), pd.DataFrame({"n": [3]})  # noqa: F841, N806
    for run in (con.sql, con.execute):
        for other in ("ONE", "oNe"):
            with pytest.raises(duckraft.ProgrammingError, match="variable names are ambiguous"):
                run(f"FROM one UNION ALL FROM {other}")


SHARED = pd.DataFrame({"n": [6]})


def test_a_local_hides_a_global_whatever_it_holds(con: Connection) -> None:
    def read(SHARED: object) -> object:  # noqa: N803
        return con.execute("FROM SHARED").fetchall()

    assert con.execute("FROM SHARED").fetchall() == [(6,)]
    with pytest.raises(duckraft.CatalogException):
        read(None)


def test_a_name_may_be_the_argument_of_query_table(con: Connection) -> None:
    few, frame = con.sql("SELECT 1 AS n"), pd.DataFrame({"n": [1]})  # noqa: F841
    for run in (con.sql, con.execute):
        assert run("SELECT x.n FROM query_table('few') x, query_table('frame')").fetchall() == [(1,)]
        assert run("FROM query_table('few') WHERE n = 1").fetchall() == [(1,)]
        with pytest.raises(duckraft.NotSupportedError, match="cannot pass Python relation"):
            run("FROM pragma_table_info('few')")


def test_a_projection_hides_the_rowid(con: Connection) -> None:
    with pytest.raises(duckraft.BinderException, match="rowid"):
        con.table("t").project("k").filter("rowid = 0")
