"""A client streams input rows to a statement."""

from __future__ import annotations

from concurrent.futures import ThreadPoolExecutor
from typing import Any

import pytest

from duckraft.engine.executor.remote.failover_wait import no_primary_error
from duckraft.engine.gateway.results.result import Result
from duckraft.engine.session import Session
from duckraft.proxy.quack import streams, wire
from tests.proxy.quack.client import TABLES_QUERY, Client, RefusedError, stream_call

TYPES = ("INTEGER", "VARCHAR")
INSERT = f"INSERT INTO main.t SELECT * FROM {stream_call('s', TYPES)}"


@pytest.mark.slow
def test_reordered_and_duplicate_batches_are_inserted_by_sequence_number(
    client: Client, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(streams, "_IN_MEMORY_BYTES", 1000)
    client(
        "DROP TABLE t; CREATE SEQUENCE n; CREATE TABLE t (i INTEGER, s VARCHAR, n INTEGER DEFAULT nextval('n'))"
    )
    begun = client.prepare(INSERT.replace("main.t", "main.t (i, s)"), 0)
    assert (list(begun.names), begun.needs_more_fetch, list(begun.chunks)) == (["Count"], True, [])
    rows = [(number, "x" * 30) for number in range(24000)]

    def send(index: int) -> None:
        client.send_rows("s", index, TYPES, rows[(index - 1) * 3000 : index * 3000])

    with ThreadPoolExecutor(9) as pool:
        counted = pool.submit(client.rest, begun)
        list(pool.map(send, [8, 3, 3, 7, 6, 5, 4, 2, 1, 8]))
        assert client("SELECT count(*) FROM t") == [(0,)]  # The session is free meanwhile.
        client.send(wire.SendDataRequest("s", total_batches=8))
        assert counted.result() == [(24000,)]
    assert client("SELECT i, s FROM t ORDER BY n") == rows


@pytest.mark.slow
def test_a_stream_can_be_used_wherever_a_table_can(client: Client) -> None:
    rows = [(1, "x"), (9, "y")]
    assert client.feed("SELECT t.s, n.col1 FROM t JOIN {} AS n ON (n.col0 = t.i)", TYPES, rows) == [
        ("a", "x")
    ]
    assert client.feed("SELECT count(*) FROM {0} a, {0} b", TYPES, rows) == [(4,)]
    assert client.feed("UPDATE t SET s = n.col1 FROM {} n WHERE n.col0 = t.i", TYPES, rows) == [(1,)]
    assert client.feed("INSERT INTO t FROM {} WHERE col0 > 5 RETURNING s", TYPES, rows) == [("y",)]
    assert client.feed("CREATE TABLE u AS FROM {}", TYPES, rows) == [(2,)]
    assert client.feed("INSERT INTO main.t SELECT * FROM {}", TYPES, []) == [(0,)]
    assert client("FROM t WHERE i IN (1, 9) ORDER BY i") == rows
    assert client("SELECT count(*) FROM duckdb_tables() WHERE temporary") == [(0,)]


@pytest.mark.slow
def test_an_insert_is_retried_after_losing_the_primary(
    client: Client, monkeypatch: pytest.MonkeyPatch
) -> None:
    client.own(TABLES_QUERY)
    execute, refusals = Session.execute, [no_primary_error("the primary was lost")]

    def losing(self: Session, sql: str, parameters: Any = None, rows: Any = None, **more: Any) -> Result:
        if rows is not None and refusals:
            rows.read_all()
            raise refusals.pop()
        return execute(self, sql, parameters, rows, **more)

    monkeypatch.setattr(Session, "execute", losing)
    assert client.feed("INSERT INTO main.t SELECT * FROM {}", TYPES, [(4, "d")]) == [(1,)]
    assert (refusals, client("SELECT count(*) FROM t")) == ([], [(4,)])


def test_the_rows_belong_to_the_transaction(client: Client) -> None:
    client.own("BEGIN TRANSACTION")
    assert client.feed("INSERT INTO main.t SELECT * FROM {}", TYPES, [(4, "d")]) == [(1,)]
    assert client.feed("DELETE FROM t WHERE i IN (SELECT col0 FROM {})", TYPES, [(1, ""), (2, "")]) == [(2,)]
    assert client("SELECT i FROM t ORDER BY i") == [(3,), (4,)]
    with pytest.raises(RefusedError, match="23505"):
        client.feed("INSERT INTO t FROM {} RETURNING i", TYPES, [(3, "again")])
    client.own("ROLLBACK")
    assert client("SELECT i FROM t ORDER BY i") == [(1,), (2,), (3,)]
    assert client("SELECT count(*) FROM duckdb_tables() WHERE temporary") == [(0,)]


@pytest.mark.parametrize("fault", ["a batch is missing", "other types", "cancelled"])
def test_an_incomplete_stream_inserts_nothing(client: Client, fault: str) -> None:
    begun = client.prepare(INSERT, 0)
    client.send_rows("s", 2, TYPES, [(4, "d")])
    if fault == "cancelled":
        client.send(wire.CancelRequest(begun.query_uuid))
    elif fault == "other types":
        with pytest.raises(RefusedError, match="differ from those declared"):
            client.send_rows("s", 1, ("BIGINT", "VARCHAR"), [(5, "e")])
    why = {"cancelled": "Interrupted", "other types": "differ from those declared"}.get(
        fault, "do not match the 2 batches"
    )
    with pytest.raises(RefusedError, match=why):
        client.send(wire.SendDataRequest("s", total_batches=2))
    with pytest.raises(RefusedError, match=why):
        client.rest(begun)
    assert client("SELECT count(*) FROM t") == [(3,)]


def test_an_invalid_statement_is_rejected_before_any_row_is_sent(client: Client) -> None:
    with pytest.raises(RefusedError, match="42P01"):
        client.prepare(INSERT.replace("main.t", "nosuch"), 0)
    with pytest.raises(RefusedError, match="expects a stream id"):
        client("FROM scan_data_from_quack_client('s')")
    with pytest.raises(RefusedError, match="requires a query_uuid"):
        client.own(INSERT)
    with pytest.raises(RefusedError, match="no statement is reading"):
        client.send_rows("other", 1, TYPES, [(4, "d")])
    assert client("SELECT 'scan_data_from_quack_client(' AS text") == [("scan_data_from_quack_client(",)]
