"""A repeated query looks for an index only while its table may have one for its filters."""

from unittest.mock import patch

import pytest

from duckraft.engine.adapter import duck
from duckraft.engine.database import Database
from duckraft.engine.executor.queries import index_scans
from duckraft.engine.storage import key_map

QUERIES = {
    "routed": "SELECT id FROM t WHERE tenant = 1 AND v = $1",
    "split": "SELECT id FROM t WHERE v = $1",
}


@pytest.fixture
def session(monkeypatch):
    monkeypatch.setattr(key_map, "SMALL_ROWS", 1)
    with Database.open(shards=2, threads=1) as database, database.session() as session:
        session.execute(
            "CREATE TABLE t (tenant INT, id INT, v INT, PRIMARY KEY (tenant, id)) SHARD BY HASH (tenant)"
        )
        session.execute("INSERT INTO t SELECT range % 8, range, range FROM range(2000)")
        database.gateway.transactions.flush_memtables()
        yield session


def reads_by_rowid(session, sql):
    with patch.object(duck, "_execute", wraps=duck._execute) as executed:
        assert session.execute(sql, [9]).fetchall() == [(9,)]
    return any("rowid" in call.args[1] and "SELECT id" in call.args[1] for call in executed.mock_calls)


@pytest.mark.parametrize("sql", QUERIES.values(), ids=QUERIES)
def test_a_query_that_covers_no_key_looks_for_one_once(session, sql):
    assert not reads_by_rowid(session, sql)
    with patch.object(index_scans, "_may_use_index", wraps=index_scans._may_use_index) as looked:
        assert not any(reads_by_rowid(session, sql) for _ in range(3))
    assert not looked.called


@pytest.mark.parametrize("sql", QUERIES.values(), ids=QUERIES)
def test_a_repeated_query_uses_an_index_that_is_created_later(session, sql):
    assert not any(reads_by_rowid(session, sql) for _ in range(3))
    session.execute("CREATE INDEX by_v ON t (v)")
    assert all(reads_by_rowid(session, sql) for _ in range(3))
