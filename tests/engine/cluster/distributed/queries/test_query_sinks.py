"""Rows of distributed tables can be written to local tables and files."""

from __future__ import annotations

from pathlib import Path

import duckdb
import pytest

from duckraft.engine.session import Session
from tests.engine.cluster.distributed.both import opened

pytestmark = pytest.mark.slow

ALL = "SELECT * FROM t ORDER BY ALL"


@pytest.mark.parametrize(
    "sql",
    [
        "CREATE TABLE copied AS FROM t",
        "CREATE OR REPLACE TEMP TABLE copied AS SELECT * FROM t",
        "CREATE TABLE copied AS SELECT * FROM t WHERE false; INSERT INTO copied SELECT * FROM t",
    ],
)
def test_results_are_written_to_a_local_table(
    session: Session, plain: duckdb.DuckDBPyConnection, sql: str
) -> None:
    for text in sql.split(";"):
        session.execute(text)
    assert session.execute("SELECT * FROM copied ORDER BY ALL").fetchall() == plain.execute(ALL).fetchall()


def test_few_and_many_rows_with_parameters(session: Session) -> None:
    session.execute("CREATE TABLE here (a BIGINT, b ENUM('x', 'y'))")
    session.execute("INSERT INTO here SELECT id, ? FROM t WHERE id < ?", ["x", 3])
    session.execute("INSERT INTO here SELECT a.id, 'y' FROM t a, t b WHERE b.id < 50 ORDER BY 1")
    assert session.execute("SELECT b, count(*) FROM here GROUP BY b ORDER BY b").fetchall() == [
        ("x", 3),
        ("y", 50_000),
    ]


@pytest.mark.parametrize("kind", ["csv", "parquet"])
@pytest.mark.parametrize("source", ["t", "t (id, s)", "(SELECT id, s FROM t WHERE v = 3)"])
def test_results_are_written_to_files(
    session: Session, plain: duckdb.DuckDBPyConnection, tmp_path: Path, source: str, kind: str
) -> None:
    ours, theirs = tmp_path / f"a.{kind}", tmp_path / f"b.{kind}"
    result = session.execute(f"COPY {source} TO '{ours}'")
    plain.execute(f"COPY {source} TO '{theirs}'")
    expected = plain.execute(f"SELECT * FROM '{theirs}' ORDER BY ALL").fetchall()
    assert plain.execute(f"SELECT * FROM '{ours}' ORDER BY ALL").fetchall() == expected
    assert result.tag == f"COPY {len(expected)}"


def test_a_transaction_copies_its_own_distributed_writes_to_a_local_table(session: Session) -> None:
    session.execute("CREATE TABLE here (a BIGINT)")
    session.execute("BEGIN")
    session.execute("DELETE FROM t WHERE id >= 3")
    session.execute("INSERT INTO here SELECT id FROM t")
    session.execute("COMMIT")
    assert session.execute("FROM here ORDER BY a").fetchall() == [(0,), (1,), (2,)]


def test_unions_keep_their_members_and_rows_their_order(tmp_path: Path) -> None:
    kind = "UNION(n INTEGER, s VARCHAR)"
    with opened("east", "west") as both:
        both.create("t", f"(id INTEGER, u {kind})", "SHARD BY HASH (id) ON GROUPS (east, west)")
        both.create("here", f"(id INTEGER, u {kind})", "")
        both.change("INSERT INTO t VALUES (1, 5), (2, 'b'), (3, NULL), (4, union_value(s := NULL::VARCHAR))")
        both.change("INSERT INTO here SELECT * FROM t WHERE id > ?", [0])
        both.change("CREATE TABLE twice AS SELECT a.u, b.u FROM t a JOIN t b ON a.id = b.id + 1")
        both.change("UPDATE t SET u = (SELECT u FROM here WHERE id = 4) WHERE id = 1")
        for table in ("here", "twice", "t"):
            both.check(f"SELECT *, union_tag(u) FROM {table}")
        for name, each in (("ours", both.session), ("theirs", both.plain)):
            each.execute(f"COPY (FROM t ORDER BY id DESC) TO '{tmp_path / name}.csv'")
        assert (tmp_path / "ours.csv").read_text() == (tmp_path / "theirs.csv").read_text()
