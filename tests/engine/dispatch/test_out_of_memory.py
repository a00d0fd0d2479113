"""A statement that runs out of memory under concurrent load is retried, and leaves its session usable."""

from __future__ import annotations

from types import SimpleNamespace
from unittest.mock import Mock

import pyarrow as pa
import pytest

from duckraft.engine.adapter import duck
from duckraft.engine.database import Database
from duckraft.engine.dml.batch_writes import BatchWrite
from duckraft.engine.errors import Error, QueryCanceledError
from duckraft.engine.gateway.results.query_start import always
from duckraft.proxy.spool import Spool
from tests.engine.damage import error_of
from tests.engine.duckdb_faults import Injection, call_filter, is_statement_thread, out_of_memory

INSERT = "INSERT INTO t SELECT i, i FROM range(10) r(i)"


@pytest.fixture
def session():
    with Database.open(shards=2, threads=1) as database:
        session = database.session()
        session.execute("CREATE TABLE t (id INT, n INT) SHARD BY HASH (id)")
        session.execute("SET fast_path = off")  # Loads would otherwise wait in the memtable.
        yield session


def with_concurrent_statement(session, monkeypatch):
    rival = SimpleNamespace(is_executing=True)
    monkeypatch.setattr(session.database.gateway.sessions, "statements", lambda: [rival])


def outcome(session, sql, tried, only=""):
    """Run a statement in which one call runs out of memory, and return the SQLSTATE and that call."""
    injection = Injection("memory", tried, None, call_filter(is_statement_thread, only))
    with injection.active():
        try:
            session.execute(sql).fetchall()
        except Error as error:
            return error.sqlstate, injection.call
    return "ok", injection.call


@pytest.mark.parametrize(
    ("has_rival", "before", "expected"), [(True, "", "ok"), (False, "", "53200"), (True, "BEGIN", "53200")]
)
def test_only_an_autocommit_statement_under_concurrent_load_is_retried(
    session, monkeypatch, has_rival, before, expected
):
    if has_rival:
        with_concurrent_statement(session, monkeypatch)
    session.execute(before)
    assert outcome(session, INSERT, set(), "INSERT INTO duckraft_s")[0] == expected
    session.execute("ROLLBACK" if before else "")
    assert session.execute("SELECT count(*) FROM t").fetchall() == [(10 if expected == "ok" else 0,)]


@pytest.mark.parametrize(
    "sql",
    ["SELECT n, count(*) FROM t GROUP BY n ORDER BY n", "UPDATE t SET id = id + 1", "FROM duckraft.tables"],
)
def test_an_autocommit_session_never_finds_itself_in_an_aborted_transaction(tmp_path, sql):
    with Database.open(tmp_path, shards=2, threads=1, memory_limit="50MB") as database:
        session, other, tried = database.session(), database.session(), set()
        session.execute("CREATE TABLE t (id INT, n INT) SHARD BY HASH (id)")
        session.execute(INSERT)
        while True:
            other.execute("UPDATE t SET n = n + 1")  # After a commit, a query takes a snapshot.
            state, call = outcome(session, sql, tried)
            assert state in ("ok", "53200"), call
            assert (
                session.execute("SELECT count(*), sum(n) FROM t").fetchall()
                == other.execute("SELECT count(*), sum(n) FROM t").fetchall()
            ), call
            if call is None:
                break
        assert len(tried) > 3


def test_a_cancel_for_memory_is_not_lost_in_the_estimate_of_a_query(session, monkeypatch):
    canceled = QueryCanceledError("out of memory", sqlstate="53200")
    session.execute(INSERT)
    monkeypatch.setattr("duckraft.engine.executor.queries.memory._OVERHEAD_FACTOR", 1 << 60)
    monkeypatch.setattr(
        "duckraft.engine.executor.queries.memory_estimate.estimate_memory_bytes", Mock(side_effect=canceled)
    )
    with pytest.raises(QueryCanceledError):
        session.execute("FROM t ORDER BY n")


def test_a_query_that_fails_while_it_is_bound_does_not_run_again_in_its_aborted_snapshot(
    session, monkeypatch
):
    def fail(connection, sql, *_):
        raise out_of_memory(connection, sql)

    session.execute(INSERT)
    monkeypatch.setattr(duck, "relation", fail)
    error = error_of(lambda: session.execute("FROM t ORDER BY n", arrow=always))
    assert error.sqlstate == "53200"


def test_the_spooled_rows_of_a_copy_are_written_again(session, monkeypatch, tmp_path):
    with_concurrent_statement(session, monkeypatch)
    spool, injection = (
        Spool(tmp_path),
        Injection("memory", set(), None, call_filter(is_statement_thread, "INSERT")),
    )
    for id_ in (1, 2):
        spool.add(pa.record_batch({"id": [id_]}))
    with injection.active():
        BatchWrite("t").run(session.execute, spool.rows())
    assert injection.call
    assert session.execute("SELECT id FROM t ORDER BY id").fetchall() == [(1,), (2,)]
