"""The result cache answers queries of distributed tables for as long as their groups have not changed."""

import pytest

from duckraft.engine.database import Database
from tests.engine.cluster.distributed.in_process import InProcess

TOTAL, FIRST = "SELECT sum(v) FROM t", "SELECT sum(v) FROM t WHERE k = 1"


@pytest.fixture
def home():
    with Database.open(shards=1) as a, Database.open(shards=1) as b, Database.open(shards=1) as home:
        home.gateway.groups = InProcess({"a": a, "b": b})
        session = home.session()
        session.execute(
            "CREATE TABLE t (k INTEGER, v INTEGER) SHARD BY RANGE (k) ((100), MAXVALUE) ON GROUPS (a, b)"
        )
        session.execute("INSERT INTO t VALUES (1, 1), (101, 10)")
        session.execute("SET GLOBAL result_cache_size = '1MB'")
        yield home


def asked(session, sql):
    """Return the answer, and whether the cache has given it."""
    ((value,),) = session.execute(sql).fetchall()
    return value, session.context.execution.tier is None


def test_a_write_of_any_coordinator_invalidates_the_queries_of_its_group(home):
    session = home.session()
    assert [asked(session, TOTAL) for _ in range(3)][::2] == [(11, False), (11, True)]
    assert [asked(session, FIRST) for _ in range(3)][2] == (1, True)
    home.gateway.groups.databases["b"].session().execute("UPDATE t SET v = 20")
    assert (asked(session, TOTAL), asked(session, FIRST)) == ((21, False), (1, True))
    session.execute("BEGIN")
    session.execute("UPDATE t SET v = 2 WHERE k = 1")
    assert (asked(session, TOTAL), asked(home.session(), TOTAL)) == ((22, False), (21, True))
    session.execute("PREPARE TRANSACTION 'p'")
    assert [asked(session, TOTAL) for _ in range(2)] == [(21, False)] * 2


def test_a_volatile_generated_column_and_a_local_table_bypass_the_cache(home):
    session = home.session()
    session.execute("CREATE TABLE g (k INTEGER, r DOUBLE AS (random())) SHARD BY HASH (k) ON GROUPS (a, b)")
    session.execute("CREATE TABLE here (k INTEGER)")
    for sql in ("SELECT sum(r) FROM g", "SELECT sum(v) FROM t JOIN here USING (k)"):
        assert [asked(session, sql) for _ in range(3)] == [(None, False)] * 3
