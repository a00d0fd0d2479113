"""The gather statement over fragments sometimes differs from the user's SQL."""

from __future__ import annotations

from collections.abc import Iterator

import pytest

from duckraft.engine.database import Database
from duckraft.engine.session import Session


@pytest.fixture(scope="module")
def session() -> Iterator[Session]:
    with Database.open() as database, database.session() as session:
        session.execute("CREATE TABLE t (k INTEGER, b VARCHAR) SHARD BY HASH (k)")
        session.execute("INSERT INTO t SELECT range, 'v' || range FROM range(20)")
        yield session


@pytest.mark.parametrize("other", ["t", "t AS r", '"t" r'])
def test_a_top_n_over_a_full_join_materializes_its_inputs(session: Session, other: str) -> None:
    name = other.split()[-1].strip('"')
    sql = f"SELECT l.b FROM t l FULL JOIN {other} ON l.k = {name}.k + 10 ORDER BY l.b NULLS FIRST LIMIT 11"
    merged = session.plan(sql).merge_sql(lambda fragment: fragment.name)
    assert merged.count(" AS MATERIALIZED ") == 2
    rows = session.execute(sql).fetchall()
    assert rows[:10] == [(None,)] * 10
    assert rows[10] == ("v0",)


@pytest.mark.parametrize(
    "sql", ["FROM t l FULL JOIN t r USING (k)", "FROM t l LEFT JOIN t r USING (b) LIMIT 1"]
)
def test_other_joins_are_left_to_duckdb(session: Session, sql: str) -> None:
    assert "MATERIALIZED" not in session.plan(f"SELECT l.b {sql}").merge_sql(lambda fragment: fragment.name)


@pytest.mark.parametrize(
    ("sql", "rows"),
    [
        ("SUMMARIZE t", [("k", 20), ("b", 20)]),
        ("SELECT column_name, count FROM (SUMMARIZE t)", [("k", 20), ("b", 20)]),
        ("TABLE t ORDER BY k DESC LIMIT 1", [(19, "v19")]),
        ("SELECT y FROM (TABLE t) AS other(x, y) WHERE x = 3", [("v3",)]),
        ("SELECT y FROM (TABLE main.t) AS other(x, y) WHERE x = 3", [("v3",)]),
    ],
)
def test_summarize_and_table_read_a_whole_table(
    session: Session, sql: str, rows: list[tuple[object]]
) -> None:
    merged = session.plan(sql).merge_sql(lambda _: "(SELECT 1 AS k, 'a' AS b)")
    session.execute(f"EXPLAIN {merged}").close()  # DuckDB takes the text.
    found = session.execute(sql).fetchall()
    assert [(row[0], row[10]) if len(row) == 12 else row for row in found] == rows


@pytest.mark.slow
@pytest.mark.parametrize(
    ("sql", "listed"),
    [
        ("SELECT * FROM (SELECT a FROM wide)", '"a"'),
        ("SELECT s.* FROM (SELECT a FROM wide) s", "*"),
        ("SELECT a FROM (SELECT * FROM wide)", "*"),
        ("SELECT a FROM (FROM wide)", "*"),
        ("SELECT * FROM (wide JOIN (SELECT 1 AS a) USING (a))", "*"),
        ("SELECT * FROM (TABLE wide)", "*"),
    ],
)
def test_a_star_expands_only_the_tables_in_its_scope(sql: str, listed: str) -> None:
    with Database.open(shards=2) as database, database.session() as session:
        session.execute("CREATE TABLE wide SHARD BY HASH (b) AS SELECT 1 AS a, 2 AS b, 3 AS c")
        plan = session.plan(sql)
        assert all(one.pieces[0] == f"SELECT {listed} FROM " for one in plan.fragments())
        assert session.execute(sql).fetchall()[0] == (
            (1, 2, 3) if sql.startswith("SELECT * FROM (") and listed == "*" else (1,)
        )
