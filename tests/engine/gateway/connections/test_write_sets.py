"""Single-row inserts in a transaction may be buffered before they reach DuckDB, with no visible difference."""

from __future__ import annotations

from collections.abc import Iterator
from pathlib import Path

import pytest

from duckraft.engine.database import Database
from duckraft.engine.errors import IntegrityError
from duckraft.engine.gateway.connections import write_sets
from duckraft.engine.session import Session

pytestmark = pytest.mark.slow

INSERT = "INSERT INTO t VALUES (?, ?)"
MANY = 20


@pytest.fixture
def database(tmp_path: Path) -> Iterator[Database]:
    with Database.open(tmp_path / "data", shards=4) as database:
        yield database


@pytest.fixture
def session(database: Database) -> Session:
    session = database.session()
    session.execute("CREATE TABLE t (id BIGINT PRIMARY KEY, v INTEGER) SHARD BY HASH (id)")
    session.execute(INSERT, [0, 0])
    return session


def insert(session: Session, first: int, count: int) -> None:
    for number in range(first, first + count):
        session.execute(INSERT, [number, 1])


def buffered_count(session: Session) -> int:
    """Return the number of rows buffered in the session's transaction."""
    parts = () if session.transaction is None else session.transaction.write_sets.values()
    tables = [one for part in parts for one in part.tables.values()]
    return sum(len(one.rows) + len(one.writes.batch.locations if one.writes.batch else ()) for one in tables)


def count(session: Session) -> int:
    return session.execute("SELECT count(*) FROM t").fetchall()[0][0]


@pytest.fixture
def filled(session: Session) -> Session:
    session.execute("BEGIN")
    insert(session, 1, MANY)
    assert buffered_count(session) == MANY
    return session


@pytest.mark.parametrize(
    ("sql", "rows"),
    [
        ("SELECT count(*), sum(v) FROM t", [(MANY + 1, MANY)]),
        ("SELECT v FROM t WHERE id = 3", [(1,)]),
        ("SELECT id FROM t WHERE id = 3 FOR UPDATE", [(3,)]),
        ("UPDATE t SET v = 5 WHERE id = 3 RETURNING id", [(3,)]),
        ("DELETE FROM t WHERE v = 1 AND id > 18 RETURNING id", [(19,), (20,)]),
        ("INSERT INTO t VALUES (3, 7) ON CONFLICT DO UPDATE SET v = 7 RETURNING v", [(7,)]),
        ("INSERT INTO t SELECT id + 100, v FROM t WHERE id = 3 RETURNING id", [(103,)]),
        ("SELECT shards FROM duckraft.transactions", [([0, 1, 2, 3],)]),
    ],
)
def test_the_transaction_sees_its_rows(filled: Session, sql: str, rows: list[tuple[object, ...]]) -> None:
    assert sorted(filled.execute(sql).fetchall()) == rows


def test_other_sessions_see_all_rows_or_none(database: Database, filled: Session) -> None:
    other = database.session()
    assert count(other) == 1
    filled.execute("COMMIT")
    assert count(other) == MANY + 1


def test_a_rollback_leaves_nothing(filled: Session) -> None:
    filled.execute("ROLLBACK")
    assert count(filled) == 1
    insert(filled, 1, MANY)
    assert count(filled) == MANY + 1


@pytest.mark.parametrize("key", [0, 3])
def test_a_duplicate_key_is_rejected_immediately(filled: Session, key: int) -> None:
    with pytest.raises(IntegrityError, match="constraint"):
        filled.execute(INSERT, [key, 1])
    assert filled.transaction_state == "failed"
    filled.execute("ROLLBACK")
    assert count(filled) == 1


def test_a_buffered_key_stays_unique_during_concurrent_writes(database: Database, filled: Session) -> None:
    other = database.session()
    for number in range(100, 100 + MANY):
        other.execute("INSERT INTO t VALUES (?, 1) ON CONFLICT DO NOTHING", [number])
    with pytest.raises(IntegrityError):
        filled.execute(INSERT, [3, 1])
    filled.execute("ROLLBACK")
    assert count(other) == MANY + 1


@pytest.mark.parametrize("sql", ["INSERT INTO t SELECT 100, 1", "UPDATE t SET id = 100 WHERE id = 3"])
def test_a_key_of_another_statement_is_rejected_immediately(filled: Session, sql: str) -> None:
    filled.execute(sql)
    insert(filled, 50, MANY)
    with pytest.raises(IntegrityError):
        filled.execute(INSERT, [100, 1])


@pytest.mark.not_slow
def test_a_savepoint_keeps_earlier_rows(filled: Session) -> None:
    filled.execute("SAVEPOINT a")
    insert(filled, 100, 5)
    filled.execute("ROLLBACK TO a")
    insert(filled, 200, 5)
    with pytest.raises(IntegrityError):
        filled.execute(INSERT, [3, 1])
    filled.execute("ROLLBACK TO a")
    insert(filled, 300, 1)
    filled.execute("COMMIT")
    assert count(filled) == MANY + 2


def test_overflowing_the_buffer_loses_no_rows(
    monkeypatch: pytest.MonkeyPatch, tmp_path: Path, database: Database, session: Session
) -> None:
    session.execute("BEGIN")
    session.execute("UPDATE t SET v = 9 WHERE id = 0")
    monkeypatch.setattr(write_sets, "FLUSH_BYTES", 400 * MANY)
    insert(session, 1, 5 * MANY)
    assert 0 < buffered_count(session) < 4 * MANY
    session.execute("COMMIT")
    database.close()
    with Database.open(tmp_path / "data") as again:
        found = again.session().execute("SELECT count(*), count(DISTINCT id), sum(v) FROM t").fetchall()
        assert found == [(5 * MANY + 1, 5 * MANY + 1, 5 * MANY + 9)]


def test_repeatable_read_does_not_buffer_inserts(session: Session) -> None:
    session.execute("BEGIN ISOLATION LEVEL REPEATABLE READ")
    insert(session, 1, MANY)
    assert buffered_count(session) == 0
    session.execute("COMMIT")
    assert count(session) == MANY + 1


def test_multi_row_inserts_are_buffered_too(session: Session) -> None:
    session.execute("BEGIN")
    session.execute("INSERT INTO t VALUES ($1, $2), ($3, $4), ($5, $6)", ["1", "1", "2", "1", "3", "1"])
    assert buffered_count(session) == 3
    session.execute("COMMIT")
    assert session.execute("SELECT id, v FROM t ORDER BY id").fetchall() == [(0, 0), (1, 1), (2, 1), (3, 1)]
