"""Inserts into distributed tables are atomic and match DuckDB."""

from __future__ import annotations

from pathlib import Path
from typing import Any

import duckdb
import pytest

from duckraft.engine.database import Database
from duckraft.engine.dbapi.executemany import run_many
from duckraft.engine.errors import DataError, Error, IntegrityError, NoShardError
from duckraft.engine.session import Session

pytestmark = pytest.mark.slow

ALL = "SELECT * FROM t ORDER BY ALL"


@pytest.mark.parametrize(
    ("sql", "parameters"),
    [
        (
            "INSERT INTO t VALUES (2000, DEFAULT, 'a', 1.5, DEFAULT), (2001, 1, DEFAULT, NULL, '2020-01-01')",
            None,
        ),
        ("INSERT INTO t (id, v) VALUES (?, DEFAULT)", [2000]),
        ("INSERT INTO t (id, s) VALUES (2000 + ?, lower('ABC'))", [1]),
        ("INSERT INTO t SELECT * REPLACE (id + 5000 AS id) FROM t", None),
        ("INSERT INTO t (s, id) WITH x AS (SELECT 'a', 2000) FROM x", None),
        ("INSERT INTO t (id) SELECT i FROM range(2000, 30000) r(i)", None),
        ("INSERT INTO t (id, v) SELECT 5, 1 ON CONFLICT (id) DO UPDATE SET v = excluded.v + 100", None),
        ("INSERT OR REPLACE INTO t (id, v) VALUES (5, 1), (6, 2)", None),
    ],
)
def test_inserted_rows_match_duckdb(
    session: Session, plain: duckdb.DuckDBPyConnection, sql: str, parameters: Any
) -> None:
    count = session.execute(sql, parameters).rowcount
    assert [(count,)] == plain.execute(sql, parameters).fetchall()
    assert session.execute(ALL).fetchall() == plain.execute(ALL).fetchall()


@pytest.mark.parametrize(
    "sql",
    [
        "INSERT INTO t (id, v) VALUES (2000, 1), (2001, 2)",
        "INSERT INTO t (id, v) SELECT 2000, 1 WHERE false",
    ],
)
def test_returning_returns_the_inserted_rows(session: Session, sql: str) -> None:
    result = session.execute(f"{sql} RETURNING id, v + 1 AS more")
    assert [column.name for column in result.columns] == ["id", "more"]
    assert sorted(result.fetchall()) == ([] if "false" in sql else [(2000, 2), (2001, 3)])


@pytest.mark.parametrize(
    ("sql", "error"),
    [
        ("INSERT INTO t (v) VALUES (1)", IntegrityError),
        ("INSERT INTO t (id) SELECT i FROM range(50000, 0, -1) r(i)", IntegrityError),
        (
            "INSERT INTO t (id, v) SELECT i, if(i = 49999, 'x', '1')::INTEGER FROM range(2000, 50000) r(i)",
            DataError,
        ),
    ],
)
def test_one_rejected_row_fails_the_whole_insert(session: Session, sql: str, error: type[Error]) -> None:
    with pytest.raises(error):
        session.execute(sql)
    assert session.execute("SELECT count(*) FROM t").fetchall() == [(1000,)]
    session.execute("INSERT INTO t (id) VALUES (2000), (2001), (2002), (2003)")
    assert session.execute("SELECT count(*) FROM t").fetchall() == [(1004,)]


def test_a_default_value_determines_the_group(session: Session) -> None:
    session.execute(
        "CREATE TABLE u (k VARCHAR DEFAULT 'x', v INTEGER) SHARD BY HASH (k) ON GROUPS (east, west)"
    )
    session.execute("INSERT INTO u (v) VALUES (1)")
    session.execute("INSERT INTO u (v) SELECT 2")
    assert session.execute("SELECT v FROM u WHERE k = 'x' ORDER BY v").fetchall() == [(1,), (2,)]


def test_a_key_without_a_group_is_reported(session: Session) -> None:
    session.execute(
        "CREATE TABLE u (k INTEGER) SHARD BY RANGE (k) (VALUES LESS THAN (10), VALUES LESS THAN (20))"
        " ON GROUPS (east, west)"
    )
    with pytest.raises(NoShardError, match="k = 30"):
        session.execute("INSERT INTO u SELECT unnest([1, 15, 30])")


def test_rows_without_a_key_are_spread_evenly(session: Session, groups: dict[str, Database]) -> None:
    session.execute("CREATE TABLE u (v INTEGER) SHARD BY EVENLY ON GROUPS (east, west)")
    for v in range(6):
        session.execute("INSERT INTO u VALUES (?)", [v])
    session.execute("INSERT INTO u SELECT * FROM range(100)")
    for name in ("east", "west"):
        assert groups[name].session().execute("SELECT count(*) FROM u").fetchall() == [(53,)]


@pytest.mark.parametrize("kind", ["csv", "parquet", "json"])
def test_a_file_is_copied_as_into_any_table(
    session: Session, plain: duckdb.DuckDBPyConnection, tmp_path: Path, kind: str
) -> None:
    path = tmp_path / f"rows.{kind}"
    rows = "SELECT i + 2000 AS id, 1 AS v, 'é' || i AS s, 2.5 AS d, now()::TIMESTAMP AS ts FROM range(20000) r(i)"
    plain.execute(f"COPY ({rows}) TO '{path}'")
    plain.execute(f"COPY t FROM '{path}'")
    assert session.execute(f"COPY t FROM '{path}'").tag == "COPY 20000"
    assert session.execute(ALL).fetchall() == plain.execute(ALL).fetchall()


def test_options_of_copy_mean_the_same(session: Session, tmp_path: Path) -> None:
    path = tmp_path / "rows.txt"
    path.write_text("v|id\n1|2000\nx|2001\n3|2002\n")
    session.execute(f"COPY t FROM '{path}' (FORMAT csv, DELIMITER '|', HEADER, BY NAME, IGNORE_ERRORS)")
    (notice,) = session.take_notices()
    assert "1 line was skipped" in notice.message
    found = session.execute("SELECT id, v, s, ts::VARCHAR FROM t WHERE id >= 2000 ORDER BY id").fetchall()
    assert found == [(2000, 1, None, "2026-01-01 00:00:00"), (2002, 3, None, "2026-01-01 00:00:00")]


def test_many_sets_of_parameters_are_one_statement(session: Session) -> None:
    sets = [(id_, f"r{id_}") for id_ in range(2000, 5000)]
    assert run_many(session, "INSERT INTO t (id, s) VALUES (?, ?)", sets) == 3000
    assert session.execute("SELECT count(DISTINCT s) FROM t WHERE id >= 2000").fetchall() == [(3000,)]


def test_a_transaction_can_feed_a_table_with_its_own_rows(session: Session) -> None:
    session.execute("BEGIN")
    session.execute("DELETE FROM t WHERE id >= 10")
    session.execute("INSERT INTO t (id) SELECT id + 100 * unnest(range(1, 5001)) FROM t")
    assert session.execute("SELECT count(*) FROM t").fetchall() == [(50_010,)]
    session.execute("ROLLBACK")
    assert session.execute("SELECT count(*) FROM t").fetchall() == [(1000,)]


def test_types_that_arrow_would_alter_are_preserved(session: Session) -> None:
    columns = (
        "id INTEGER, e ENUM('a', 'b'), u UNION(n INTEGER, s VARCHAR), h HUGEINT, i INTERVAL, l ENUM('a')[]"
    )
    values = "SELECT r.i, 'b', 'x', 170141183460469231731687303715884105727, INTERVAL 1 MONTH, ['a']"
    session.execute(f"CREATE TABLE u ({columns}) SHARD BY HASH (id) ON GROUPS (east, west)")
    session.execute(f"INSERT INTO u {values} FROM range(3) r(i)")
    found = session.execute("SELECT e, u, union_tag(u), h, i::VARCHAR, l FROM u WHERE id = 2").fetchall()
    assert found == [("b", "x", "s", 2**127 - 1, "1 month", ["a"])]
