"""Statements sent over Quack have DuckDB's effects and results."""

from __future__ import annotations

import pytest

from duckraft.engine.session import Session
from duckraft.proxy.quack.connection import QuackConnection
from tests.proxy.quack.client import TABLES_QUERY, Client, RefusedError
from tests.proxy.server_thread import RunningServer, serving

pytestmark = pytest.mark.slow


def test_every_statement_has_the_column_that_duckdb_gives_it(client: Client) -> None:
    for sql, name, rows in [
        ("CREATE TABLE u (a INTEGER)", "Count", []),
        ("CREATE TABLE w AS FROM t", "Count", [(3,)]),
        ("UPDATE t SET s = 'x' WHERE i > 1", "Count", [(2,)]),
        (" /* a comment */ DELETE FROM t WHERE false;", "Count", [(0,)]),
        ("SET TimeZone = 'UTC'", "Success", []),
        ("DROP TABLE u", "Success", []),
        ("-- nothing", "Success", []),
    ]:
        begun = client.prepare(sql)
        assert (list(begun.names), client.rest(begun)) == ([name], rows)


def test_merged_results_have_the_types_of_one_duckdb(client: Client) -> None:
    begun = client.prepare("SELECT sum(i), count_star(), avg(i), min(s) FROM main.t")
    assert [kind.sql for kind in begun.types] == ["HUGEINT", "BIGINT", "DOUBLE", "VARCHAR"]


@pytest.mark.not_slow
def test_all_statements_run_and_the_first_result_is_returned(client: Client) -> None:
    assert client("DELETE FROM t WHERE i = 1; SELECT count(*) FROM t; DELETE FROM t; SELECT 7") == [(2,)]
    assert client("INSERT INTO t VALUES (1, 'a'); UPDATE t SET s = 'b'") == [(1,)]
    with pytest.raises(RefusedError, match="late"):
        client("SELECT 1; SELECT CASE WHEN range = 900000 THEN error('late') END FROM range(1000000)")


def test_rows_are_counted_and_not_read(client: Client, running: RunningServer) -> None:
    client.own(TABLES_QUERY)
    assert client("SELECT NULL::BOOLEAN FROM main.t") == [(None,)] * 3
    (attachment,) = running.server.connections
    assert attachment.session.statement == 'SELECT count(*) FROM "main"."t"'


def test_begin_is_deferred_until_the_first_write(
    client: Client, running: RunningServer, session: Session
) -> None:
    (attachment,) = running.server.connections
    client.own("BEGIN TRANSACTION")
    assert client("SELECT count(*) FROM t") == [(3,)]
    assert not attachment.in_transaction
    client.own("COMMIT")
    client.own("BEGIN TRANSACTION")
    client("DELETE FROM t")
    assert session.execute("SELECT count(*) FROM t").fetchall() == [(3,)]
    assert client("SELECT count(*) FROM t") == [(0,)]
    client.own("ROLLBACK")
    assert client("SELECT count(*) FROM t") == [(3,)]


def test_begin_is_not_deferred_under_repeatable_read(client: Client, session: Session) -> None:
    client("SET default_transaction_isolation = 'repeatable read'")
    client.own("BEGIN TRANSACTION")
    assert client("SELECT count(*) FROM t") == [(3,)]
    session.execute("DELETE FROM t")
    assert client("SELECT count(*) FROM t") == [(3,)]


@pytest.mark.not_slow
def test_a_commit_that_has_not_committed_fails(client: Client) -> None:
    client("BEGIN")
    client("DELETE FROM t")
    with pytest.raises(RefusedError, match="42P01"):
        client("FROM nosuch")
    with pytest.raises(RefusedError, match="was rolled back") as raised:
        client("-- done\nCOMMIT;")
    assert raised.value.kind == "TransactionContext"
    assert client("SELECT count(*) FROM t") == [(3,)]


def test_a_session_keeps_its_settings_and_always_uses_the_duckdb_dialect(session: Session) -> None:
    with serving(session.database, QuackConnection, settings={"dialect": "postgresql"}) as running:
        client = Client(running.port)
        assert client("SELECT 1 / 2") == [(0.5,)]
        client("CREATE SCHEMA s; USE s; CREATE TABLE t AS SELECT 42 AS a")
        client.own(TABLES_QUERY)
        assert client("FROM t") == [(42,)]
        client("CREATE TEMP TABLE u AS SELECT 1; CREATE TABLE main.u AS SELECT 2")
        client.own(TABLES_QUERY)
        assert client("SELECT #1 FROM u") == [(1,)]
        assert sorted(client("SELECT #1 FROM main.t")) == [(1,), (2,), (3,)]
