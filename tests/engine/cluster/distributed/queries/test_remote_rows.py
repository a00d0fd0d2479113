"""Distributed UPDATE and DELETE with subqueries on other rows match plain DuckDB."""

from __future__ import annotations

from typing import Any

import duckdb
import pytest

from duckraft.engine.cluster.distributed.queries import remote_rows
from duckraft.engine.database import Database
from duckraft.engine.errors import Error
from duckraft.engine.session import Session
from tests.engine.cluster.distributed.both import opened

pytestmark = pytest.mark.slow

LEFT = "SELECT count(*) FROM duckdb_tables() WHERE temporary"


@pytest.mark.parametrize(
    ("sql", "parameters"),
    [
        ("UPDATE t SET v = (SELECT max(id) FROM t) WHERE id = 1", None),
        ("DELETE FROM t WHERE id IN (SELECT id + 1 FROM t WHERE v = ?) AND id < ?", [3, 500]),
        ("UPDATE t SET s = b FROM (SELECT * FROM here) AS h WHERE h.a = t.id", None),
        ("DELETE FROM t WHERE v NOT IN (SELECT a FROM here WHERE a < 0)", None),
        ("UPDATE t SET v = 0 WHERE id > (SELECT avg(id) FROM t) AND v = (SELECT min(a) FROM here)", None),
    ],
)
def test_subqueries_are_evaluated_before_the_write(
    session: Session, plain: duckdb.DuckDBPyConnection, sql: str, parameters: Any
) -> None:
    for run in (session.execute, plain.execute):
        run("CREATE TABLE here AS SELECT i AS a, 'b' || i AS b FROM range(10) r(i)")
    count = session.execute(sql, parameters).rowcount
    assert [(count,)] == plain.execute(sql, parameters).fetchall()
    query = "SELECT * FROM t ORDER BY id"
    assert session.execute(query).fetchall() == plain.execute(query).fetchall()


def test_no_rows_are_left_in_the_groups(session: Session, groups: dict[str, Database]) -> None:
    session.execute("BEGIN")
    session.execute("UPDATE t SET v = (SELECT max(id) FROM t)")
    with pytest.raises(Error):
        session.execute("UPDATE t SET v = (SELECT 'x' FROM t LIMIT 1)")
    session.execute("ROLLBACK")
    with pytest.raises(Error):
        session.execute("DELETE FROM t WHERE id = (SELECT id FROM t)")
    for group in groups:
        assert session.context.nodes.in_groups().execute(group, LEFT).fetchall() == [(0,)]


@pytest.mark.parametrize("begin", [False, True])
def test_correlated_writes_read_local_and_distributed_tables(begin: bool) -> None:
    with opened("east", "west") as both:
        both.create("t", "(id BIGINT PRIMARY KEY, v INTEGER)", "ON GROUPS (east, west)")
        both.create("here", "(a BIGINT PRIMARY KEY, w INTEGER)", "SHARD BY HASH (a)")
        if begin:
            both.session.execute("BEGIN")
        for sql, parameters in [
            ("INSERT INTO t SELECT range, range % 4 FROM range(12)", None),
            ("INSERT INTO here SELECT range * 2, range FROM range(9)", None),
            ("UPDATE t SET v = (SELECT max(a) FROM here WHERE a < t.id + ?)", [1]),
            ("UPDATE t SET v = v + w FROM here WHERE a = id", None),
            ("DELETE FROM t WHERE EXISTS (FROM t AS later WHERE later.id = t.id + 1 AND later.v = 15)", None),
            ("UPDATE here SET w = (SELECT sum(v) FROM t WHERE id > ?) WHERE a > ?", [3, 10]),
            ("UPDATE here SET w = (SELECT count(*) FROM t WHERE id < a) WHERE a < 8", None),
            ("DELETE FROM here WHERE a IN ((SELECT id FROM t WHERE id > 0) ORDER BY 1 LIMIT 1)", None),
            ("DELETE FROM here USING t WHERE id = a AND v < 4", None),
            ("MERGE INTO here USING t ON a = id WHEN NOT MATCHED THEN INSERT VALUES (id, v)", None),
        ]:
            both.change(sql, parameters)
            both.check("FROM t UNION ALL SELECT -a - 1, w FROM here")
        assert not both.session.context.temporaries.names
        if begin:
            both.session.execute("COMMIT")
        assert both.temporaries() == []


@pytest.mark.parametrize(
    "sql",
    [
        "UPDATE here SET w = v FROM t WHERE id = a",
        "UPDATE here SET w = x.v FROM (SELECT id, v + 1 AS v FROM t) AS x WHERE x.id = a",
        "UPDATE here SET w = v FROM t, range(3) r(n) WHERE t.id = here.a AND n = 1",
        "UPDATE here SET w = (SELECT v FROM t WHERE t.id = here.a)",
        "UPDATE here SET w = u.v FROM t, t AS u WHERE t.id = here.a AND u.id = t.id + 1",
        "UPDATE here SET w = u.v FROM t JOIN t AS u ON u.id = t.v WHERE t.id = here.a",
        "DELETE FROM here WHERE EXISTS (FROM t WHERE t.id = here.a * 2 - 1 AND v = 1)",
        "DELETE FROM here USING doubled WHERE id = a AND v > 2",
        "DELETE FROM here USING t, t AS u WHERE t.id = here.a AND u.id = here.a AND u.v = 1",
        "DELETE FROM here WHERE NOT EXISTS (FROM t WHERE id = a AND v > 1)",
        "DELETE FROM here WHERE a IN (SELECT id FROM t WHERE v > 1)",
        "MERGE INTO here USING t ON a = id WHEN MATCHED THEN UPDATE SET w = v WHEN NOT MATCHED BY SOURCE THEN DELETE",
    ],
)
def test_a_write_to_a_local_table_fetches_only_the_rows_that_match(
    sql: str, monkeypatch: pytest.MonkeyPatch
) -> None:
    counts, store = [], remote_rows._Rewrite._stored

    def counted(rewrite: Any, query: str) -> str:
        name = store(rewrite, query)
        counts.extend(
            both.session.context.connections.gateway.execute(f"SELECT count(*) FROM {name}").fetchone()
        )
        return name

    monkeypatch.setattr(remote_rows._Rewrite, "_stored", counted)
    with opened("east", "west") as both:
        both.create("t", "(id BIGINT PRIMARY KEY, v INTEGER)", "ON GROUPS (east, west)")
        both.create("here", "(a BIGINT PRIMARY KEY, w INTEGER)", "SHARD BY HASH (a)")
        both.change("INSERT INTO t SELECT range, range % 4 FROM range(1000)")
        both.change("INSERT INTO here SELECT range, 0 FROM range(-2, 8)")
        for run in (both.session.execute, both.plain.execute):
            run("CREATE TEMP VIEW doubled AS SELECT id, 2 * v AS v FROM t")
        both.change(sql)
        both.check("FROM here")
    assert 0 < max(counts) <= 8


@pytest.mark.parametrize(
    ("sql", "fetched"),
    [
        ("UPDATE here SET w = (SELECT v FROM t WHERE t.id = here.a) WHERE a = 7", [(1, 2)]),
        ("UPDATE here h SET w = u.v FROM t, t u WHERE t.id = h.a AND u.id = t.v AND h.a = 7", [(1, 2)] * 2),
        ("DELETE FROM here WHERE a = 7 AND EXISTS (FROM t WHERE id = a + 1)", [(1, 1)]),
        ("DELETE FROM here WHERE a IN (SELECT id FROM t) AND w = 0 AND a < 2", [(2, 1)]),
        ("UPDATE here SET w = (SELECT v FROM t WHERE id = a) WHERE a = 7 OR a = 8", [(2, 2)]),
        ("UPDATE here SET w = 5 FROM t LEFT JOIN t u ON u.id = t.v WHERE t.id = a AND u.id IS NULL", None),
        ("UPDATE here SET w = (SELECT v FROM t WHERE id = a + 1) WHERE w = 0", [(99, 2)]),
    ],
)
def test_the_filters_of_a_local_target_limit_the_rows_and_columns_that_are_fetched(
    sql: str, fetched: list[tuple[int, int]] | None, monkeypatch: pytest.MonkeyPatch
) -> None:
    sizes, store = [], remote_rows._Rewrite._stored

    def measured(rewrite: Any, query: str) -> str:
        name = store(rewrite, query)
        rows = both.session.context.connections.gateway.execute(f"FROM {name}").fetchall()
        sizes.append((len(rows), len(rows[0])))
        return name

    monkeypatch.setattr(remote_rows._Rewrite, "_stored", measured)
    with opened("east", "west") as both:
        both.create("t", "(id BIGINT PRIMARY KEY, v INTEGER, s VARCHAR)", "ON GROUPS (east, west)")
        both.create("here", "(a BIGINT PRIMARY KEY, w INTEGER)", "SHARD BY HASH (a)")
        both.change("INSERT INTO t SELECT range, range % 4, 'unused' FROM range(100)")
        both.change(f"INSERT INTO here SELECT range, 0 FROM range(100) UNION ALL SELECT {2**63 - 1}, 1")
        both.change(sql)
        both.check("FROM here")
    assert fetched is None or sizes == fetched


def test_an_equality_of_a_text_and_a_number_reduces_nothing() -> None:
    with opened("east", "west") as both:
        both.create("t", "(id BIGINT PRIMARY KEY, s VARCHAR)", "ON GROUPS (east, west)")
        both.create("here", "(a BIGINT PRIMARY KEY, w INTEGER)", "SHARD BY HASH (a)")
        both.change("INSERT INTO t SELECT range, range + 1 FROM range(9)")
        both.change("INSERT INTO here SELECT range, 0 FROM range(4)")
        both.change("UPDATE here SET w = (SELECT id FROM t WHERE t.s = here.a)")
        both.check("FROM here")


def test_a_local_table_that_is_not_locked_does_not_limit_what_is_fetched(
    session: Session, monkeypatch: pytest.MonkeyPatch
) -> None:
    other, store = session.database.session(), remote_rows._Rewrite._stored

    def with_commit(rewrite: Any, query: str) -> str:
        name = store(rewrite, query)
        other.execute("UPDATE link SET j = 5")
        return name

    session.execute("CREATE TABLE here AS SELECT 1 AS a")
    session.execute("CREATE TABLE link AS SELECT 1 AS k, 2 AS j")
    monkeypatch.setattr(remote_rows._Rewrite, "_stored", with_commit)
    sql = "DELETE FROM here USING link WHERE link.k = here.a AND NOT EXISTS (FROM t WHERE t.id = link.j)"
    assert session.execute(sql).rowcount == 0


def test_a_write_to_a_local_table_reads_the_real_rowid(session: Session) -> None:
    session.execute("CREATE TABLE here AS SELECT range * 9 AS a, 0::BIGINT AS r FROM range(9)")
    session.execute("UPDATE here SET r = t.rowid FROM t WHERE id = a")
    assert session.execute("SELECT count(*) FROM here, t WHERE id = a AND r = t.rowid").fetchall() == [(9,)]


def test_all_subqueries_of_a_write_see_one_snapshot(
    session: Session, monkeypatch: pytest.MonkeyPatch
) -> None:
    other, store = session.database.session(), remote_rows._Rewrite._stored

    def with_commit(rewrite: Any, query: str) -> str:
        other.execute("UPDATE t SET v = v + 1")
        return store(rewrite, query)

    monkeypatch.setattr(remote_rows._Rewrite, "_stored", with_commit)
    session.execute("CREATE TABLE here AS SELECT 9 AS gap")
    for query in ("(SELECT v FROM t WHERE id = 1)", "(SELECT sum(v) FROM t)"):
        session.execute(f"UPDATE here SET gap = {query} - {query}")
        assert session.execute("FROM here").fetchall() == [(0,)]
