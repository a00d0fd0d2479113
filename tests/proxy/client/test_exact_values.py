"""Values that Python cannot represent reach clients of a server, a replica and a distributed table."""

from __future__ import annotations

from collections import Counter
from collections.abc import Iterator

import psycopg
import pytest

from duckraft.engine.adapter.returning import texts
from duckraft.engine.database import Database
from duckraft.engine.gateway.results.lossless import lossless
from duckraft.engine.gateway.results.query_start import AlwaysArrow, always
from duckraft.engine.session import Session
from duckraft.proxy.client import RemoteSession, connect_remote
from duckraft.proxy.lines.connection import LinesConnection
from duckraft.proxy.postgres.connection import PostgresConnection
from tests.engine.two_nodes import two_nodes
from tests.proxy.server_thread import serving


@pytest.fixture
def remote() -> Iterator[RemoteSession]:
    with (
        Database.open(shards=2) as database,
        serving(database, LinesConnection) as running,
        connect_remote(f"duckraft://ada@127.0.0.1:{running.port}") as connected,
        connected.session() as session,
    ):
        yield session


def test_months_and_infinity_are_exact_on_request(remote: RemoteSession) -> None:
    sql = "SELECT INTERVAL 1 MONTH AS i, DATE 'infinity' AS d, [TIMESTAMP_NS '2026-01-31 12:34:56.123456789'] AS t"
    exact = ("1 month", "infinity", ["2026-01-31 12:34:56.123456789"])
    assert remote.execute(sql, arrow=texts).fetchall() == [exact]
    assert remote.execute(sql).fetchone() != exact
    table = remote.execute(sql, arrow=texts).fetch_arrow_table()
    assert table["i"].to_pylist() == [(1, 0, 0)]
    assert table["d"].cast("int32").to_pylist() == [2**31 - 1]
    remote.execute("CREATE TEMP TABLE months (i INTERVAL)")
    given = remote.execute("INSERT INTO months VALUES ('1 month') RETURNING i", arrow=texts)
    assert given.fetchall() == [("1 month",)]


@pytest.mark.sql("distributed")
@pytest.mark.parametrize("layout", ["SHARD BY HASH (k)", "REFERENCE"])
def test_a_query_for_one_group_has_the_clients_format(session: Session, layout: str) -> None:
    session.execute(f"CREATE TABLE t (k INT PRIMARY KEY, i INTERVAL, n TIMESTAMP_NS, z TIMETZ) {layout}")
    month, instant, zoned = "1 month", "2026-01-31 12:34:56.123456789", "01:02:03+04"
    session.execute("INSERT INTO t VALUES (1, ?, ?, ?)", [month, instant, zoned])
    for _ in range(3):  # Later runs have a cached plan.
        for sql in ("SELECT i, n FROM t WHERE k = 1", "UPDATE t SET i = i WHERE k = 1 RETURNING i, n"):
            assert session.execute(sql, arrow=texts).fetchall() == [(month, instant)]
        for column, wants, text in (("i", lossless, month), ("z", AlwaysArrow(["VARCHAR"]), zoned)):
            result = session.execute(f"SELECT {column} FROM t WHERE k = 1", arrow=wants)
            assert result.fetch_arrow_table().to_pydict() == {column: [text]}


@pytest.mark.sql
@pytest.mark.parametrize("layout", ["SHARD BY HASH (k)", "REFERENCE"])
@pytest.mark.parametrize(
    "rest", ["WHERE k = 2 FOR UPDATE", "ORDER BY k LIMIT 1 OFFSET 1 FOR UPDATE SKIP LOCKED"]
)
def test_locked_rows_have_the_clients_format(database, session, layout, rest) -> None:
    session.execute(f"CREATE TABLE t (k INT PRIMARY KEY, i INTERVAL, d DATE) {layout}")
    session.execute("INSERT INTO t SELECT k, to_months(k), 'infinity' FROM range(1, 4) r(k)")
    sql, other = f"SELECT i, d FROM t {rest}", database.session()
    session.execute("BEGIN")
    for _ in range(3):  # Later runs have a cached plan.
        table = session.execute(sql, arrow=always).fetch_arrow_table()
        assert table["i"].to_pylist() == [(2, 0, 0)]
        assert table["d"].cast("int32").to_pylist() == [2**31 - 1]
        assert session.execute(sql, arrow=texts).fetchall() == [("2 months", "infinity")]
    unlocked = other.execute("SELECT k FROM t WHERE k > 1 FOR UPDATE SKIP LOCKED").fetchall()
    assert unlocked == ([] if layout == "REFERENCE" else [(3,)])


@pytest.mark.slow
@pytest.mark.sql
@pytest.mark.parametrize("condition", ["k = 1", "k > 0"])
def test_a_transaction_survives_reading_many_locked_rows_again(session, condition) -> None:
    session.execute("CREATE TABLE t (k INT, i INTERVAL) SHARD BY HASH (k)")
    session.execute("INSERT INTO t SELECT 1, '1 month' FROM range(50000)")
    session.execute("BEGIN")
    session.execute("INSERT INTO t VALUES (1, '2 months')")
    found = session.execute(f"SELECT i FROM t WHERE {condition} FOR UPDATE", arrow=texts).fetchall()
    assert Counter(found) == {("1 month",): 50000, ("2 months",): 1}
    assert session.execute("COMMIT").tag == "COMMIT"
    assert session.execute("SELECT count(*) FROM t").fetchall() == [(50001,)]


@pytest.mark.sql("embedded", "distributed")
def test_locked_rows_are_exact_over_postgresqls_protocol(database) -> None:
    with (
        serving(database, PostgresConnection) as server,
        psycopg.connect(
            f"host=127.0.0.1 port={server.port} user=ada dbname=duckraft", autocommit=True
        ) as client,
    ):
        client.execute("CREATE TABLE t (k INT PRIMARY KEY, i INTERVAL, d DATE, z TIMESTAMPTZ)")
        client.execute("INSERT INTO t VALUES (1, '1 month', 'infinity', now())")
        for sql in 3 * (
            "SELECT i, d FROM t FOR UPDATE",
            "SELECT i, d FROM t WHERE k = 1 FOR UPDATE",
            "SELECT i, d FROM t WHERE z IN (SELECT z FROM t FOR UPDATE)",
        ):
            given = client.pgconn.exec_(sql.encode())
            assert [given.get_value(0, column) for column in range(2)] == [b"1 mon", b"infinity"], sql


@pytest.mark.slow
@pytest.mark.parametrize(
    "sql", ["SELECT i, d FROM m", "SELECT i, d FROM m FOR UPDATE", "UPDATE m SET i = i RETURNING i, d"]
)
def test_clients_of_another_node_get_months_and_infinity(sql: str) -> None:
    with two_nodes() as node:
        assert node.primary is not None
        with (
            serving(node.primary, LinesConnection) as running,
            connect_remote(f"duckraft://127.0.0.1:{running.port}") as remote,
            serving(node.database, PostgresConnection) as here,
            psycopg.connect(f"host=127.0.0.1 port={here.port} user=ada dbname=duckraft") as client,
        ):
            node.connects = remote.session
            client.autocommit = True  # The stand-in for a node copies by EXPORT, which `remote` may not run.
            client.execute("CREATE TABLE m (i INTERVAL, d DATE)")
            client.autocommit = False
            client.execute("INSERT INTO m VALUES ('1 month', 'infinity')")
            given = client.pgconn.exec_(sql.encode())
            assert [given.get_value(0, column) for column in range(2)] == [b"1 mon", b"infinity"]
