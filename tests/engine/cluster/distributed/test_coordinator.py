"""Statements on distributed tables match plain DuckDB, or fail as unsupported."""

from __future__ import annotations

from pathlib import Path
from typing import Any

import duckdb
import pytest

from duckraft.engine.database import Database
from duckraft.engine.errors import (
    Error,
    IntegrityError,
    LockTimeoutError,
    NotSupportedError,
    OperationalError,
    ProgrammingError,
)
from duckraft.engine.session import Session
from tests.engine.cluster.distributed.in_process import InProcess

pytestmark = pytest.mark.slow


def counts(groups: dict[str, Database]) -> list[int]:
    return [one.session().execute("SELECT count(*) FROM t").fetchall()[0][0] for one in groups.values()]


def test_rows_are_spread_over_all_groups_and_their_shards(
    session: Session, groups: dict[str, Database]
) -> None:
    found = counts(groups)
    assert sum(found) == 1000
    assert min(found) > 250
    for one in groups.values():
        rows = one.session().execute("SELECT rows FROM duckraft.shards WHERE table_name = 't'").fetchall()
        assert min(rows) > (50,)


@pytest.mark.parametrize(
    ("sql", "parameters"),
    [
        ("SELECT count(*), sum(v), avg(d), round(stddev(v), 9), max(s), min(ts) FROM t", None),
        (
            "SELECT v, count(*), string_agg(s, ',' ORDER BY id) FROM t WHERE id < 40 GROUP BY v ORDER BY v",
            None,
        ),
        ("SELECT * FROM t WHERE id = ?", [7]),
        ("SELECT * FROM t WHERE id = -1", None),
        ("SELECT column_name, count FROM (SUMMARIZE t)", None),
        ("SELECT * FROM t ORDER BY d DESC, id LIMIT 5 OFFSET 2", None),
        ("SELECT a.id, b.s FROM t a JOIN t b ON a.id = b.id WHERE a.v = ? ORDER BY 1 LIMIT 9", [3]),
        ("SELECT a.v, count(*) FROM t a JOIN t b ON a.v = b.id GROUP BY 1 ORDER BY 1", None),
        ("SELECT s FROM t WHERE id IN (SELECT v FROM t) ORDER BY 1", None),
        (
            "WITH r AS (SELECT id, rank() OVER (ORDER BY s) AS n FROM t) FROM r WHERE n < 4 ORDER BY n",
            None,
        ),
        ("SELECT id FROM t WHERE v = 1 UNION ALL SELECT v FROM t WHERE id < 3 ORDER BY 1 LIMIT 7", None),
    ],
)
def test_queries_match_duckdb(
    session: Session, plain: duckdb.DuckDBPyConnection, sql: str, parameters: Any
) -> None:
    assert session.execute(sql, parameters).fetchall() == plain.execute(sql, parameters).fetchall()


@pytest.mark.parametrize(
    ("sql", "parameters"),
    [
        ("UPDATE t SET v = v + 1, s = s || '!' WHERE v > 7", None),
        ("UPDATE t SET d = ? WHERE id = ?", [1.5, 12]),
        ("DELETE FROM t WHERE id BETWEEN 10 AND 19", None),
        (
            "INSERT INTO t (id, v) VALUES (5, 1), (2000, 2), (2001, 3) ON CONFLICT DO UPDATE SET v = EXCLUDED.v",
            None,
        ),
        ("INSERT INTO t BY NAME SELECT ? AS v, 2000 AS id", [7]),
        ("INSERT OR IGNORE INTO t (id, v) VALUES (5, 1), (2000, 2)", None),
        ("INSERT INTO t (v, id) SELECT id, id + 5000 FROM t WHERE v = 3", None),
        ("TRUNCATE t", None),
    ],
)
def test_writes_match_duckdb(
    session: Session, plain: duckdb.DuckDBPyConnection, sql: str, parameters: Any
) -> None:
    count = session.execute(sql, parameters).rowcount
    assert [(count,)] == plain.execute(sql, parameters).fetchall()
    query = "SELECT * FROM t ORDER BY id"
    assert session.execute(query).fetchall() == plain.execute(query).fetchall()


def test_a_transaction_is_atomic_across_groups(session: Session, home: Database) -> None:
    other = home.session()
    session.execute("BEGIN")
    session.execute("DELETE FROM t WHERE id >= 100")
    session.execute("INSERT INTO t (id) VALUES (-1), (-2), (-3), (-4)")
    assert session.execute("SELECT count(*) FROM t").fetchall() == [(104,)]
    assert other.execute("SELECT count(*) FROM t").fetchall() == [(1000,)]
    session.execute("ROLLBACK")
    assert session.execute("SELECT count(*) FROM t").fetchall() == [(1000,)]
    session.execute("BEGIN")
    session.execute("DELETE FROM t WHERE id >= 100")
    session.execute("COMMIT")
    assert other.execute("SELECT count(*) FROM t").fetchall() == [(100,)]


def test_a_result_can_be_read_while_others_run(session: Session) -> None:
    result = session.execute("SELECT id, s FROM t ORDER BY id")
    first = result.fetchmany(3)
    assert session.execute("SELECT count(*) FROM t a JOIN t b USING (v)").fetchall() == [(100_000,)]
    session.execute("UPDATE t SET s = 'other'")
    assert first + result.fetchall() == [(id_, f"x{id_}") for id_ in range(1000)]


def test_a_failure_in_one_group_rolls_back_all_groups(session: Session, groups: dict[str, Database]) -> None:
    before = counts(groups)
    with pytest.raises(IntegrityError):
        session.execute("INSERT INTO t (id) SELECT i FROM range(999, 1100) r(i)")
    session.execute("BEGIN")
    session.execute("DELETE FROM t WHERE v = 1")
    with pytest.raises(IntegrityError):
        session.execute("INSERT INTO t (id) VALUES (5)")
    assert session.execute("COMMIT").tag == "ROLLBACK"
    assert counts(groups) == before


@pytest.mark.slow_except(1)
@pytest.mark.not_slow
@pytest.mark.parametrize(
    "sql",
    [
        "UPDATE t SET v = a FROM shown WHERE a = id",
        "UPDATE t SET v = (SELECT max(a) FROM shown WHERE a < t.id)",
        "INSERT INTO t (id, v) VALUES (5, 1) ON CONFLICT DO UPDATE SET id = 6000",
    ],
)
def test_work_that_cannot_be_pushed_down_runs_on_the_coordinator(session: Session, plain, sql: str) -> None:
    for one in ("CREATE VIEW shown AS SELECT 1 AS a", sql):
        session.execute(one)
        plain.execute(one)
    assert session.execute("FROM t ORDER BY id").fetchall() == plain.execute("FROM t ORDER BY id").fetchall()


def test_a_name_in_a_string_is_read(session: Session) -> None:
    assert session.execute("SELECT count(*) FROM query_table('t')").fetchall() == [(1000,)]
    assert session.execute("SELECT count(*) FROM query_table(lower('T'))").fetchall() == [(1000,)]


def test_a_distributed_tables_name_can_refer_to_other_objects(session: Session) -> None:
    session.execute("CREATE TABLE here (t INTEGER)")
    session.execute("INSERT INTO here (t) VALUES (7)")
    assert session.execute("SELECT t FROM here AS t").fetchall() == [(7,)]
    session.execute("ALTER TABLE here RENAME t TO u")


@pytest.mark.parametrize(
    ("sql", "sqlstate"),
    [
        ("CREATE TABLE u (a INTEGER) ON GROUPS (east, south)", "42704"),
        ("CREATE TABLE u (a INTEGER) ON GROUPS (east, east)", "42701"),
        ("CREATE TABLE u (a INTEGER) SHARDS 1 ON GROUPS (east, west)", "42P17"),
        ("CREATE TABLE t (a INTEGER) ON GROUPS (east)", "42P07"),
        ("CREATE TABLE u AS SELECT 1 AS a ON GROUPS (east)", "42601"),
    ],
)
def test_invalid_ddl_leaves_nothing(session: Session, sql: str, sqlstate: str) -> None:
    with pytest.raises(Error) as caught:
        session.execute(sql)
    assert caught.value.sqlstate == sqlstate
    with pytest.raises(ProgrammingError):
        session.execute("SELECT * FROM u")


def test_a_distributed_table_survives_reopening(
    tmp_path: Path, home: Database, session: Session, groups: dict[str, Database]
) -> None:
    home.close()
    with Database.open(tmp_path / "home") as again:
        other = again.session()
        with pytest.raises(NotSupportedError, match="no replication groups"):
            other.execute("SELECT count(*) FROM t")
        again.gateway.groups = InProcess(groups)
        assert other.execute("SELECT count(*) FROM t").fetchall() == [(1000,)]
        other.execute("DROP TABLE t")
        with pytest.raises(ProgrammingError):
            other.execute("SELECT count(*) FROM t")
    assert not groups["east"].gateway.catalog.table("main", "t")


def test_a_table_is_dropped_whole_or_not_at_all(
    session: Session, home: Database, monkeypatch: pytest.MonkeyPatch
) -> None:
    with monkeypatch.context() as lost, home.session() as other:
        lost.setattr(home.gateway.groups, "open_session", _unreachable)
        with pytest.raises(OperationalError, match="no primary"):
            other.execute("DROP TABLE t")
    assert session.execute("SELECT count(*) FROM t").fetchall() == [(1000,)]
    session.execute("DROP TABLE t")
    with pytest.raises(ProgrammingError, match="does not exist"):
        session.execute("SELECT count(*) FROM t")


def _unreachable(group: str, *_: object) -> None:
    raise OperationalError(f'the group "{group}" has no primary at the moment', sqlstate="57P03")


def test_leftovers_of_an_incomplete_drop_do_not_reappear(
    session: Session, groups: dict[str, Database]
) -> None:
    with groups["west"].session() as west:
        west.execute("CREATE TABLE u (a VARCHAR)")
        west.execute("INSERT INTO u VALUES ('old')")
    session.execute("CREATE TABLE u (a INTEGER) ON GROUPS (east, west)")
    assert session.execute("SELECT * FROM u").fetchall() == []


@pytest.mark.not_slow
def test_an_autocommit_write_takes_read_locks_if_the_default_isolation_requires_them(bank: Database) -> None:
    writer, session = bank.session(), bank.session()
    writer.execute("BEGIN")
    writer.execute("UPDATE accounts SET balance = 0 WHERE place = 'w'")
    session.execute("SET lock_timeout = '50ms'")
    copy = (
        "UPDATE accounts SET balance = (SELECT balance + 1 FROM accounts WHERE place = 'w') WHERE place = 'e'"
    )
    session.execute(copy)
    session.execute("SET default_transaction_isolation = 'serializable'")
    with pytest.raises(LockTimeoutError):
        session.execute(copy)
    assert session.transaction is None
    writer.execute("COMMIT")
    assert session.execute(f"{copy} RETURNING balance").fetchall() == [(1,)]
    assert session.transaction is None
    assert writer.execute("SELECT sum(balance) FROM accounts").fetchall() == [(1,)]
