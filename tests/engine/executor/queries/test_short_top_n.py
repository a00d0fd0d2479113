"""A tenant's first few narrow rows take one scan, with the result and the errors of the user's own text."""

from contextlib import closing

import duckdb
import pytest

from duckraft.engine.adapter import duck
from duckraft.engine.database import Database
from tests.engine.gateway.support import error_of

ROWS = (
    "SELECT i % 3 AS tenant, i AS id, i * 7 % 300 AS made, repeat('x', {}) || i AS note FROM range(300) r(i)"
)
LATEST = "SELECT * FROM t WHERE tenant = 1 ORDER BY made DESC LIMIT "


@pytest.fixture(scope="module")
def session():
    with Database.open(shards=2, threads=1) as database, database.session() as session:
        session.execute(f"CREATE TABLE t SHARD BY HASH (tenant) AS {ROWS.format(1)}")
        session.execute(f"CREATE TABLE wide SHARD BY HASH (tenant) AS {ROWS.format(200)}")
        yield session


@pytest.mark.parametrize(
    ("sql", "parameters", "is_rewritten"),
    [
        (f"{LATEST}20", None, True),
        (f"{LATEST}0", None, True),
        (f"{LATEST}? OFFSET ?", [3, 47], True),
        ("SELECT x.note, id + ? AS n FROM t x WHERE tenant = ? ORDER BY made LIMIT 2", [5, 2], True),
        (f"{LATEST}51", None, False),
        (f"{LATEST}?", [None], False),
        (f"{LATEST}20".replace(" t ", " wide "), None, False),
        (
            'SELECT note AS "user" FROM t WHERE tenant = 1 AND "user" = \'x7\' ORDER BY made LIMIT 2',
            None,
            False,
        ),
        ("SELECT made AS time, upper(note) FROM t WHERE tenant = 1 ORDER BY 1 DESC LIMIT 2", None, True),
        ("SELECT id + 1 AS n, note FROM t WHERE tenant = 1 AND n > 200 ORDER BY made LIMIT 2", None, False),
    ],
)
def test_the_result_is_that_of_duckdb(session, monkeypatch, sql, parameters, is_rewritten):
    texts, execute = [], duck.execute

    def recorded(connection, text, *rest):
        texts.extend([text] * ("made" in text))
        return execute(connection, text, *rest)

    monkeypatch.setattr(duck, "execute", recorded)
    with closing(duckdb.connect(config={"threads": 1})) as oracle:
        oracle.execute(f"CREATE TABLE t AS {ROWS.format(1)}; CREATE TABLE wide AS {ROWS.format(200)}")
        for _ in range(3):  # It is planned, then routed, and then has a cached plan.
            ours, theirs = session.execute(sql, parameters), oracle.execute(sql, parameters)
            assert [column.name for column in ours.columns] == [column[0] for column in theirs.description]
            assert ours.fetchall() == theirs.fetchall()
    assert (texts[-1].count("LIMIT") == 2) is is_rewritten


@pytest.mark.parametrize("begin", ["", "BEGIN", "BEGIN ISOLATION LEVEL REPEATABLE READ READ ONLY"])
@pytest.mark.parametrize(("condition", "sqlstate"), [("missing = 1", "42703"), ("note::INT = 1", "22P02")])
def test_an_error_names_the_users_text(session, begin, condition, sqlstate):
    sql = f"SELECT * FROM t WHERE tenant = 1 AND {condition} ORDER BY made LIMIT "
    errors = []
    for limit in (99, 20):
        if begin:
            session.execute(begin)
        errors.append(error_of(session, f"{sql}{limit}"))
        if begin:
            session.execute("ROLLBACK")
    assert len({(error.sqlstate, error.message, error.position) for error in errors}) == 1
    assert errors[0].sqlstate == sqlstate
