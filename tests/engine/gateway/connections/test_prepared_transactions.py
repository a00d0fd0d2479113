"""These tests cover visibility, locks and failures between PREPARE TRANSACTION and COMMIT or ROLLBACK PREPARED."""

from __future__ import annotations

import json
from collections.abc import Iterator
from pathlib import Path
from typing import Any

import pytest

from duckraft.engine.catalog.store import FORMAT, FORMAT_WITH_PREPARED
from duckraft.engine.database import Database
from duckraft.engine.errors import Error, OperationalError
from duckraft.engine.gateway.services.sessions import Client
from duckraft.engine.session import Session
from duckraft.engine.transactions.commit import CommitPipeline

pytestmark = pytest.mark.slow

ROWS = 6


@pytest.fixture(params=["memory", "directory"])
def database(request: pytest.FixtureRequest, tmp_path: Path) -> Iterator[Database]:
    path = None if request.param == "memory" else tmp_path / "data"
    with Database.open(path, shards=3, threads=1) as database:
        yield database


@pytest.fixture
def session(database: Database) -> Session:
    session = database.session()
    session.execute("CREATE TABLE t (id BIGINT PRIMARY KEY, v INTEGER) SHARD BY HASH (id)")
    session.execute(f"INSERT INTO t SELECT range, 0 FROM range({ROWS})")
    return session


@pytest.fixture
def other(database: Database, session: Session) -> Session:
    other = database.session()
    other.execute("SET lock_timeout = '20ms'")
    return other


def prepare(session: Session, *statements: str, begin: str = "BEGIN", name: str = "one") -> None:
    for sql in (begin, *statements):
        session.execute(sql)
    assert session.execute(f"PREPARE TRANSACTION '{name}'").tag == "PREPARE TRANSACTION"
    assert session.transaction_state == "none"


def state_of(session: Session, sql: str) -> str:
    with pytest.raises(Error) as caught:
        session.execute(sql)
    return caught.value.sqlstate


def rows(session: Session, sql: str = "SELECT id, v FROM t ORDER BY id") -> list[Any]:
    return session.execute(sql).fetchall()


AS_BEFORE = [(number, 0) for number in range(ROWS)]


def test_commit_prepared_from_another_session_publishes_writes_and_releases_locks(
    session: Session, other: Session
) -> None:
    prepare(
        session,
        "UPDATE t SET v = v + 1",
        "SAVEPOINT s",
        "DELETE FROM t WHERE id = 0",
        "ROLLBACK TO s",
        "INSERT INTO t VALUES (10, 7)",
        "DELETE FROM t WHERE id = 1",
        "INSERT INTO t VALUES (1, 8)",
    )
    assert rows(session) == rows(other) == AS_BEFORE
    assert state_of(other, "UPDATE t SET v = 5 WHERE id = 3") == "55P03"
    assert state_of(other, "ALTER TABLE t ADD w INTEGER") == "55P03"
    session.close()
    assert other.execute("COMMIT PREPARED 'one'").tag == "COMMIT PREPARED"
    expected = [(0, 1), (1, 8), *[(number, 1) for number in range(2, ROWS)], (10, 7)]
    assert rows(other) == expected
    assert rows(other, "SELECT * FROM duckraft.locks") == []
    assert state_of(other, "COMMIT PREPARED 'one'") == "42704"
    other.execute("UPDATE t SET v = 5 WHERE id = 3")


def test_a_rollback_leaves_nothing(session: Session, other: Session) -> None:
    prepare(session, "UPDATE t SET v = 1", "INSERT INTO t VALUES (10, 7)")
    assert other.execute("ROLLBACK PREPARED 'one'").tag == "ROLLBACK PREPARED"
    assert rows(other) == AS_BEFORE
    assert rows(other, "SELECT * FROM duckraft.locks") == []
    prepare(other, "UPDATE t SET v = 2 WHERE id = 1")


def test_single_rows_and_large_loads_are_prepared(session: Session, other: Session) -> None:
    prepare(session, *[f"INSERT INTO t VALUES ({100 + number}, 1)" for number in range(5)], name="small")
    assert rows(session) == AS_BEFORE
    other.execute("COMMIT PREPARED 'small'")
    prepare(other, "INSERT INTO t SELECT range, range FROM range(1000, 200000)", name="large")
    session.execute("COMMIT PREPARED 'large'")
    assert rows(session, "SELECT count(*), sum(v) FROM t WHERE id < 1000") == [(ROWS + 5, 5)]
    assert rows(session, "SELECT count(*), sum(v - id) FROM t WHERE id >= 1000") == [(199_000, 0)]


def test_a_load_larger_than_memory_is_committed_from_its_file(tmp_path: Path) -> None:
    with Database.open(tmp_path / "data", shards=1, threads=1) as database:
        session = database.session()
        session.execute("CREATE TABLE wide (id BIGINT, a UBIGINT, b UBIGINT, c UBIGINT) SHARD BY HASH (id)")
        prepare(
            session, "INSERT INTO wide SELECT i, hash(i), hash(-i), hash(i, 1) FROM range(3_000_000) r(i)"
        )
        session.execute("CHECKPOINT")
    with Database.open(tmp_path / "data", threads=1, memory_limit="64MB") as database:
        session = database.session()
        session.execute("COMMIT PREPARED 'one'")
        assert rows(session, "SELECT count(*) FROM wide") == [(3_000_000,)]


def test_read_locks_are_retained_too(session: Session, other: Session) -> None:
    prepare(session, "SELECT sum(v) FROM t", begin="BEGIN ISOLATION LEVEL SERIALIZABLE")
    assert state_of(other, "UPDATE t SET v = 5 WHERE id = 3") == "55P03"
    prepare(session, "SELECT pg_advisory_xact_lock(5)", name="two")
    assert rows(other, "SELECT pg_try_advisory_lock(5)") == [(False,)]
    for name in ("one", "two"):
        session.execute(f"COMMIT PREPARED '{name}'")
    other.execute("UPDATE t SET v = 5 WHERE id = 3")
    assert rows(other, "SELECT pg_try_advisory_lock(5)") == [(True,)]


@pytest.mark.not_slow
def test_a_lock_also_held_at_session_level_prevents_prepare(session: Session) -> None:
    session.execute("SELECT pg_advisory_lock(5)")
    session.execute("BEGIN")
    session.execute("SELECT pg_advisory_xact_lock(5)")
    assert state_of(session, "PREPARE TRANSACTION 'one'") == "0A000"
    assert session.transaction_state == "none"


def test_an_older_snapshot_cannot_overwrite_prepared_writes(session: Session, other: Session) -> None:
    prepare(session, "UPDATE t SET v = 1 WHERE id = 3", begin="BEGIN ISOLATION LEVEL REPEATABLE READ")
    other.execute("BEGIN ISOLATION LEVEL REPEATABLE READ")
    assert rows(other) == AS_BEFORE
    session.execute("COMMIT PREPARED 'one'")
    assert rows(other) == AS_BEFORE
    assert state_of(other, "UPDATE t SET v = 5 WHERE id = 3") == "40001"


@pytest.mark.parametrize(
    ("sqlstate", "statements"),
    [
        ("42710", ["UPDATE t SET v = 1 WHERE id = 1"]),
        ("23503", ["INSERT INTO child VALUES (1, 7)"]),
    ],
)
def test_a_transaction_that_cannot_be_prepared_is_rolled_back(
    session: Session, other: Session, sqlstate: str, statements: list[str]
) -> None:
    for sql in (
        "CREATE TABLE parent (id BIGINT PRIMARY KEY) REFERENCE",
        "CREATE TABLE child (id BIGINT, p BIGINT REFERENCES parent (id) DEFERRABLE INITIALLY DEFERRED) REFERENCE",
    ):
        session.execute(sql)
    prepare(other, "UPDATE t SET v = 1 WHERE id = 2", name="taken")
    session.execute("BEGIN")
    for sql in statements:
        session.execute(sql)
    name = "taken" if sqlstate == "42710" else "new"
    assert state_of(session, f"PREPARE TRANSACTION '{name}'") == sqlstate
    assert session.transaction_state == "none"
    assert rows(session) == AS_BEFORE
    session.execute("UPDATE t SET v = 1 WHERE id = 1")


@pytest.mark.not_slow
def test_preparing_an_aborted_transaction_rolls_it_back(session: Session) -> None:
    session.execute("BEGIN")
    assert state_of(session, "SELECT nonsense")
    assert session.execute("PREPARE TRANSACTION 'one'").tag == "ROLLBACK"
    assert state_of(session, "COMMIT PREPARED 'one'") == "42704"


@pytest.mark.not_slow
def test_only_the_owner_or_a_superuser_may_finish_a_prepared_transaction(
    database: Database, session: Session
) -> None:
    ada, bob = (database.session(Client(name, "postgres", identity=name)) for name in ("ada", "bob"))
    prepare(ada)
    prepare(ada, name="two")
    assert state_of(bob, "COMMIT PREPARED 'one'") == "42501"
    ada.execute("COMMIT PREPARED 'one'")
    session.execute("ROLLBACK PREPARED 'two'")


@pytest.mark.not_slow
def test_a_prepared_transaction_is_listed_and_cannot_be_killed(database: Database, session: Session) -> None:
    prepare(session, "UPDATE t SET v = 1")
    ((transaction, statement, shards),) = rows(
        session,
        "SELECT transaction, statement, shards FROM duckraft.transactions WHERE session = 'prepared one'",
    )
    assert (statement, shards) == ("PREPARE TRANSACTION 'one'", [0, 1, 2])
    assert state_of(session, f"KILL TRANSACTION '{transaction}'") == "55000"
    assert database.gateway.transactions.outcomes["committed"] > 0


def refusing(*_: Any) -> None:
    """Fail a commit just before it is logged, even in an in-memory database."""
    raise OperationalError("no space is left", sqlstate="53100")


def test_a_failed_commit_leaves_the_transaction_prepared(
    session: Session, other: Session, monkeypatch: pytest.MonkeyPatch
) -> None:
    prepare(session, "UPDATE t SET v = 1")
    with monkeypatch.context() as full:
        full.setattr(CommitPipeline, "_admit", refusing)
        assert state_of(session, "COMMIT PREPARED 'one'") == "53100"
    assert rows(session) == AS_BEFORE
    assert state_of(other, "UPDATE t SET v = 5 WHERE id = 3") == "55P03"
    session.execute("COMMIT PREPARED 'one'")
    assert rows(session) == [(number, 1) for number in range(ROWS)]


def test_a_prepare_that_cannot_be_persisted_is_rolled_back(
    session: Session, other: Session, monkeypatch: pytest.MonkeyPatch
) -> None:
    session.execute("BEGIN")
    session.execute("UPDATE t SET v = 1")

    with monkeypatch.context() as full:
        full.setattr(CommitPipeline, "_admit", refusing)
        assert state_of(session, "PREPARE TRANSACTION 'one'") == "53100"
    assert session.transaction_state == "none"
    other.execute("UPDATE t SET v = 0")
    prepare(session, "UPDATE t SET v = 1")


@pytest.mark.not_slow
def test_a_transaction_without_locks_can_be_prepared_in_an_empty_database(database: Database) -> None:
    session = database.session()
    prepare(session)
    session.execute("COMMIT PREPARED 'one'")


def test_prepare_raises_the_catalog_format_to_exclude_older_releases(tmp_path: Path) -> None:
    def format_of_catalog() -> int:
        found: int = json.loads((tmp_path / "data" / "catalog.json").read_text())["format"]
        return found

    with Database.open(tmp_path / "data", shards=1, threads=1) as database:
        session = database.session()
        session.execute("CREATE TABLE t (id BIGINT)")
        assert format_of_catalog() == FORMAT
        prepare(session, "INSERT INTO t VALUES (1)")
        assert format_of_catalog() == FORMAT_WITH_PREPARED
    with Database.open(tmp_path / "data", threads=1) as database:
        session = database.session()
        session.execute("COMMIT PREPARED 'one'")
        assert rows(session, "SELECT * FROM t") == [(1,)]
