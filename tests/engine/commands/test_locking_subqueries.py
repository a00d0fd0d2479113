"""FOR UPDATE in a subquery: workers of a job queue get different jobs, and do not wait for each other."""

from __future__ import annotations

import pytest

from duckraft.engine.database import Database
from duckraft.engine.session import Session
from tests.engine.gateway.support import error_of, rows

pytestmark = pytest.mark.sql

NEXT = "SELECT id FROM jobs WHERE NOT done ORDER BY id LIMIT ? FOR UPDATE SKIP LOCKED"
TAKE = "UPDATE jobs SET done = true"


def fill(session: Session) -> None:
    session.execute("CREATE TABLE jobs (id INTEGER PRIMARY KEY, done BOOLEAN, wait INTERVAL)")
    session.execute("INSERT INTO jobs SELECT i, false, '1 month' FROM range(1, 3) AS t(i)")


@pytest.fixture
def database(database_with) -> Database:
    return database_with(fill)


@pytest.mark.parametrize(
    "sql",
    [
        f"{TAKE} WHERE id = ({NEXT}) RETURNING id",
        f"{TAKE} WHERE (NOT done AND jobs.id IN ({NEXT})) RETURNING id",
        f"DELETE FROM jobs WHERE id = ANY (ARRAY({NEXT})) RETURNING id",
        f"WITH j AS ({NEXT}) {TAKE} FROM j WHERE jobs.id = j.id RETURNING jobs.id",
        f"WITH j AS MATERIALIZED ({NEXT}) {TAKE} WHERE id IN (SELECT id FROM j) RETURNING id",
        f"DELETE FROM jobs USING ({NEXT}) AS j WHERE j.id = jobs.id RETURNING jobs.id",
        f"WITH taken AS ({TAKE} WHERE id = ({NEXT}) RETURNING id) SELECT id FROM taken",
        f"SELECT id FROM ({NEXT}) AS j",
    ],
    ids=["equal", "in", "any", "with", "with_in", "using", "within", "query"],
)
def test_each_worker_gets_a_different_job(database: Database, sql: str) -> None:
    workers = [database.session() for _ in range(3)]
    for worker in workers:
        worker.execute("SET lock_timeout = '5s'")
        worker.execute("BEGIN")
    assert [worker.execute(sql, [1]).fetchall() for worker in workers] == [[(1,)], [(2,)], []]
    for worker in workers:
        worker.execute("ROLLBACK")


@pytest.mark.parametrize("returning", ["", "RETURNING id"])
def test_a_null_among_the_keys_of_a_write_locks_nothing(database: Database, returning: str) -> None:
    holder, worker = database.session(), database.session()
    holder.execute("INSERT INTO jobs SELECT i, false, NULL FROM range(3, 40) AS t(i)")
    holder.execute("BEGIN")
    holder.execute(f"{TAKE} WHERE id IN ({', '.join(map(str, range(10, 40)))})")
    worker.execute("SET lock_timeout = '5s'")
    for keys, count in {"NULL": 0, "NULL, NULL": 0, **{f"{key}, NULL": 1 for key in range(1, 9)}}.items():
        assert worker.execute(f"{TAKE} WHERE id IN ({keys}) {returning}").rowcount == count
    holder.execute("ROLLBACK")
    assert rows(worker, "SELECT count(*), max(id) FROM jobs WHERE done") == [(8, 8)]


def test_without_begin_it_is_one_transaction(session: Session) -> None:
    first = "(SELECT id FROM jobs WHERE id = 1 FOR UPDATE)"
    assert error_of(session, f"UPDATE jobs SET done = 'x' || id WHERE id = {first}").sqlstate == "22P02"
    assert session.execute(f"{TAKE} WHERE id = {first}").rowcount == 1
    assert not session.in_transaction
    assert rows(session, "SELECT id FROM jobs WHERE done") == [(1,)]


def test_an_empty_subquery_is_not_treated_as_null(session: Session) -> None:
    none = "(SELECT id FROM jobs WHERE id = 0 FOR UPDATE)"
    assert rows(session, f"SELECT id IN {none} FROM jobs WHERE NOT (id IN {none}) AND id = 1") == [(False,)]
    assert rows(session, f"SELECT count(*) FROM jobs WHERE (id IN {none}) IS FALSE") == [(2,)]


def test_results_that_cannot_be_passed_on_exactly_are_rejected(session: Session) -> None:
    assert error_of(session, "SELECT * FROM (SELECT * FROM jobs WHERE id = 1 FOR UPDATE)").sqlstate == "0A000"
    nested = "WITH jobs AS (SELECT 7 AS id) SELECT * FROM (SELECT id FROM jobs FOR UPDATE)"
    assert error_of(session, f"SELECT * FROM ({nested})").sqlstate == "0A000"
