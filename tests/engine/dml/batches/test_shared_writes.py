"""Batches that wait for a table are written as one, and yet each has its own count, errors and lock waits."""

import threading
from concurrent.futures import ThreadPoolExecutor
from contextlib import contextmanager

import pytest

from duckraft.engine.database import Database
from duckraft.engine.dml.batches import shared_writes
from duckraft.engine.errors import Error
from duckraft.engine.transactions import shared_commits
from tests.support.waiting import until

_ADD = " ON CONFLICT DO UPDATE SET n = t.n + excluded.n WHERE t.tenant < 5 * t.id"


def batch(number, tail="", *, tenants=range(100), n=1):
    return f"INSERT INTO t VALUES {', '.join(f'({tenant}, {number}, {n})' for tenant in tenants)}{tail}"


def totals(database):
    query = "SELECT id, sum(n) FROM t WHERE id > 0 GROUP BY id"
    return dict(database.session().execute(query).fetchall())


@pytest.fixture
def database(tmp_path):
    """Provide a table for which each form of `batch` has been planned."""
    with Database.open(tmp_path / "data", shards=2) as database, database.session() as session:
        session.execute("CREATE TABLE tenants (id INT PRIMARY KEY)")
        session.execute("INSERT INTO tenants FROM range(200)")
        session.execute(
            "CREATE TABLE t (tenant INT REFERENCES tenants (id), id INT, n INT CHECK (n < 100),"
            " PRIMARY KEY (tenant, id)) SHARD BY HASH (tenant)"
        )
        for number in range(-4, 0):
            session.execute(batch(number))
            session.execute(batch(number, _ADD))
        yield database


def outcome(session, sql):
    try:
        return session.execute(sql).rowcount
    except Error as error:
        return error.sqlstate


@pytest.fixture
def together(database, monkeypatch):
    """Provide a block that has futures for statements which have joined, in their order, behind a running one.

    It also provides the number of statements in each shared commit.
    """
    latest, sizes, may_go_on = shared_writes._commits(database.gateway)._latest, [], threading.Event()
    run = shared_writes._Leader.run

    def held(leader, sources):
        sizes.append(len(sources))
        assert may_go_on.wait(60)
        return run(leader, sources)

    def waiting():
        return sum(len(commit.batches) for commit in list(latest.values()) if commit.is_open)

    @contextmanager
    def block(statements, tail="", sessions=None):
        sessions = sessions or [database.session() for _ in statements]
        monkeypatch.setattr(shared_commits, "_MAX_WAIT_S", 60)
        monkeypatch.setattr(shared_writes._Leader, "run", held)
        with ThreadPoolExecutor(len(statements) + 1) as pool:
            first, futures = pool.submit(outcome, database.session(), batch(-9, tail)), []
            try:
                until(lambda: sizes)
                for session, sql in zip(sessions, statements, strict=True):
                    futures.append(pool.submit(outcome, session, sql))
                    until(lambda: waiting() == len(futures))
            finally:
                may_go_on.set()
            assert first.result(60) == 100
            yield futures

    return block, sizes


def test_each_statement_of_a_shared_commit_has_its_own_count(database, together, tmp_path):
    block, sizes = together
    for number in (1, 2):
        database.session().execute(batch(number))
    with block([batch(number, _ADD) for number in (1, 2, 3)], _ADD) as futures:
        assert [future.result(60) for future in futures] == [5, 10, 100]
    assert sizes == [1, 3]
    assert totals(database) == {1: 105, 2: 110, 3: 100}
    database.close()
    with Database.open(tmp_path / "data") as reopened:
        assert totals(reopened) == {1: 105, 2: 110, 3: 100}


@pytest.mark.parametrize("at", [0, 1])
@pytest.mark.parametrize(
    ("bad", "sqlstate"),
    [(batch(-1), "23505"), (batch(7, tenants=range(101, 201)), "23503")],
    ids=["key", "parent"],
)
def test_a_statement_fails_alone(database, together, bad, sqlstate, at):
    block, sizes = together
    statements, expected = [batch(1), batch(2)], [100, 100]
    statements.insert(at, bad)
    expected.insert(at, sqlstate)
    with block(statements) as futures:
        assert [future.result(60) for future in futures] == expected
    assert sizes == [1, 3]
    assert totals(database) == {1: 100, 2: 100}


def test_an_update_that_violates_a_check_fails_alone(database, together):
    block, _ = together
    database.session().execute(batch(2, n=99))
    with block([batch(number, _ADD) for number in (1, 2, 3)], _ADD) as futures:
        assert [future.result(60) for future in futures] == [100, "23514", 100]
    assert totals(database) == {1: 100, 2: 9900, 3: 100}


@pytest.mark.parametrize("blocked", [0, 1])
def test_a_statement_does_not_wait_for_the_rows_of_another(database, together, blocked):
    block, _ = together
    with database.session() as holder:
        holder.execute("BEGIN")
        holder.execute(f"INSERT INTO t VALUES (0, {blocked + 1}, 7)")
        with block([batch(1, _ADD), batch(2, _ADD)], _ADD) as futures:
            assert futures[1 - blocked].result(60) == 100
            assert not futures[blocked].done()
            holder.execute("COMMIT")
            assert futures[blocked].result(60) == 100
    assert totals(database) == {blocked + 1: 107, 2 - blocked: 100}


def test_a_canceled_leader_leaves_the_others_to_run_alone(database, together, monkeypatch):
    block, _ = together
    sessions, write_all = [database.session(), database.session()], shared_writes._Leader._write_all

    def canceled(leader, sources):
        sessions[0].cancel()
        return write_all(leader, sources)

    monkeypatch.setattr(shared_writes._Leader, "_write_all", canceled)
    with block([batch(1), batch(2)], sessions=sessions) as futures:
        outcomes = [future.result(60) for future in futures]
    assert (outcomes, totals(database)) in ((["57014", 100], {2: 100}), ([100, 100], {1: 100, 2: 100}))


def test_a_batch_that_waits_for_a_lock_holds_up_no_other(database, monkeypatch):
    monkeypatch.setattr(shared_commits, "_MAX_WAIT_S", 600)
    with ThreadPoolExecutor(2) as pool, database.session() as holder:
        holder.execute("BEGIN")
        holder.execute("INSERT INTO t VALUES (0, 1, 7)")
        blocked = pool.submit(outcome, database.session(), batch(1, _ADD))
        until(lambda: database.session().execute("SHOW LOCKS WHERE NOT granted").fetchall())
        assert pool.submit(outcome, database.session(), batch(2, _ADD)).result(60) == 100
        holder.execute("COMMIT")
        assert blocked.result(60) == 100


def test_a_statement_with_a_short_timeout_runs_alone(database, together):
    block, sizes = together
    with database.session() as session:
        session.execute("SET statement_timeout = '4s'")
        with block([]):
            assert outcome(session, batch(1)) == 100
    assert sizes == [1]


@pytest.mark.parametrize("rows", [8, 9, 64])
def test_a_small_batch_conflicts_only_with_repeatable_reads_of_its_tenants(database, rows):
    with database.session() as reader:
        for tenant, expected in ((99, 1), (0, "40001")):
            reader.execute("BEGIN ISOLATION LEVEL REPEATABLE READ")
            reader.execute("SELECT count(*) FROM t").fetchall()
            database.session().execute(batch(-1, _ADD.partition(" WHERE")[0], tenants=range(rows)))
            assert outcome(reader, f"UPDATE t SET n = 0 WHERE tenant = {tenant} AND id = -1") == expected
            reader.execute("ROLLBACK")
