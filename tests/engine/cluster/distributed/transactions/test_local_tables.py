"""Queries read distributed and local tables from one consistent snapshot."""

from __future__ import annotations

import pytest

from duckraft.engine.database import Database
from duckraft.engine.errors import LockTimeoutError, OperationalError
from tests.engine.cluster.distributed.bank import add, after_next_snapshot, balances, transfer
from tests.engine.gateway.support import error_of, rows
from tests.support.pending_rows import memtables

pytestmark = pytest.mark.slow


@pytest.mark.parametrize(
    "changes",
    [
        [],
        ["INSERT INTO till VALUES (2, 0)"],
        ["INSERT INTO accounts VALUES ('e2', 3, 0)"],
        ["INSERT INTO till VALUES (2, 0), (3, 0), (4, 0)", "INSERT INTO accounts VALUES ('w2', 3, 0)"],
    ],
)
def test_a_query_does_not_see_concurrent_commits(
    bank: Database, monkeypatch: pytest.MonkeyPatch, changes: list[str]
) -> None:
    session, other = bank.session(), bank.session()
    for sql in ["BEGIN", *changes] if changes else ():
        session.execute(sql)
    after_next_snapshot(monkeypatch, lambda: transfer(other, "till", "e"))
    assert balances(session) == (100, 100, 100)
    assert balances(session) == (90, 110, 100)
    transfer(other, "till", "e")
    assert rows(session, "SELECT sum(cash) FROM till") == [(80,)]


@pytest.mark.usefixtures("rows_stay_pending")
def test_a_query_flushes_only_the_shards_of_its_local_tables(bank: Database) -> None:
    session = bank.session()
    session.execute("CREATE TABLE rates (id INT PRIMARY KEY, rate INT) REFERENCE")
    session.execute("INSERT INTO rates VALUES (1, 3)")
    add(session, "till", 1)
    add(session, "till", 1)
    assert rows(session, "SELECT sum(balance * rate) FROM accounts, rates") == [(600,)]
    assert any(("main", "till") in memtable.tables for memtable in memtables(bank))


def test_pg_class_has_current_row_counts_of_both_kinds_of_tables(bank: Database) -> None:
    session = bank.session()
    session.execute("SET dialect = 'postgresql'")
    session.execute("INSERT INTO till VALUES (2, 0), (3, 0)")
    sql = "SELECT relname, reltuples FROM pg_class WHERE relname IN ('accounts', 'till') ORDER BY 1"
    assert rows(session, sql) == [("accounts", 2), ("till", 3)]


def test_own_writes_are_visible_under_any_table_name(bank: Database) -> None:
    session = bank.session()
    session.execute("CREATE VIEW drawer AS FROM till")
    session.execute("CREATE TEMP VIEW mine AS FROM till")
    session.execute("BEGIN")
    add(session, "till", 1)
    for name in ("main.till", "drawer", "mine"):
        assert rows(session, f"SELECT cash, balance FROM {name} JOIN accounts USING (id)") == [(101, 100)]
    session.execute("INSERT INTO accounts SELECT 'w', 7, cash FROM till")
    session.execute("COMMIT")
    assert balances(session) == (101, 100, 201)


@pytest.mark.parametrize("first", ["SELECT 1", "FROM till", "FROM accounts WHERE place = 'w'"])
def test_repeatable_read_sees_both_as_of_its_first_statement(bank: Database, first: str) -> None:
    session = bank.session()
    session.execute("BEGIN ISOLATION LEVEL REPEATABLE READ")
    rows(session, first)
    transfer(bank.session(), "till", "e")
    assert rows(session, "SELECT balance FROM accounts WHERE place = 'e'") == [(100,)]
    assert rows(session, "SELECT cash FROM till") == [(100,)]
    assert balances(session) == (100, 100, 100)
    assert error_of(session, "DELETE FROM till").sqlstate == "40001"


@pytest.mark.not_slow
def test_repeatable_read_tolerates_the_loss_of_an_unneeded_group(
    bank: Database, monkeypatch: pytest.MonkeyPatch
) -> None:
    session, open_session = bank.session(), bank.gateway.groups.open_session

    def but_west(group, *more):
        if group == "west":
            raise OperationalError("it has no primary", sqlstate="57P03", retryable=True)
        return open_session(group, *more)

    with monkeypatch.context() as patched:
        patched.setattr(bank.gateway.groups, "open_session", but_west)
        session.execute("BEGIN ISOLATION LEVEL REPEATABLE READ")
        add(session, "till", 1)
        add(session, "e", 1)
    assert error_of(session, "FROM accounts WHERE place = 'w'").sqlstate == "40001"


def test_serializable_locks_its_local_reads(bank: Database) -> None:
    session, other = bank.session(), bank.session()
    session.execute("BEGIN ISOLATION LEVEL SERIALIZABLE")
    assert balances(session) == (100, 100, 100)
    other.execute("SET lock_timeout = '10ms'")
    with pytest.raises(LockTimeoutError):
        add(other, "till", 1)
    add(session, "e", 1)
    session.execute("COMMIT")
    add(other, "till", 1)
    assert balances(other) == (101, 101, 100)


@pytest.mark.parametrize("level", ["READ COMMITTED", "REPEATABLE READ"])
def test_a_query_error_is_reported_unchanged(bank: Database, level: str) -> None:
    session = bank.session()
    session.execute(f"BEGIN ISOLATION LEVEL {level}")
    add(session, "till", 1)
    assert "no way" in error_of(session, "SELECT error('no way') FROM accounts, till").message


@pytest.mark.parametrize("level", ["READ COMMITTED", "REPEATABLE READ", "SERIALIZABLE"])
@pytest.mark.parametrize("clause", ["SHARD BY HASH (k)", "REFERENCE"])
def test_a_local_rowid_follows_own_writes(bank: Database, level: str, clause: str) -> None:
    session = bank.session()
    session.execute(f"CREATE TABLE l {clause} AS FROM range(6) r(k)")
    session.execute(
        "CREATE TABLE d SHARD BY HASH (k) ON GROUPS (east, west) AS SELECT k, k r FROM range(9) t(k)"
    )
    session.execute("CREATE TABLE target (k BIGINT, r BIGINT)")
    session.execute(f"BEGIN ISOLATION LEVEL {level}")
    joined = "SELECT k, l.rowid FROM l JOIN d USING (k) ORDER BY k"
    for write in ("INSERT INTO l VALUES (7)", "DELETE FROM l WHERE k < 3"):
        session.execute(write)
        found, expected = rows(session, joined), rows(session, "SELECT k, rowid FROM l ORDER BY k")
        assert found == expected
    session.execute(f"INSERT INTO target {joined}")
    assert rows(session, "FROM target ORDER BY k") == expected
    session.execute("UPDATE d SET r = l.rowid FROM l WHERE l.k = d.k")
    assert rows(session, "FROM d SEMI JOIN l USING (k) ORDER BY k") == expected
    session.execute("INSERT INTO d SELECT -k, rowid FROM l")
    assert rows(session, "SELECT -k, r FROM d WHERE k < 0 ORDER BY 1") == expected
    assert (
        session.execute("DELETE FROM l WHERE rowid IN (SELECT l.rowid FROM l JOIN d USING (k))").rowcount == 4
    )
