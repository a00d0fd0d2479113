"""A session's requests fetch batches, cancel statements and get the same responses as from DuckDB."""

from __future__ import annotations

from concurrent.futures import ThreadPoolExecutor
from dataclasses import replace

import pytest

from duckraft.engine.database import Database
from duckraft.engine.session import Session
from duckraft.proxy.quack import wire
from duckraft.proxy.quack.request_handler import MAX_OPEN_QUERIES
from tests.proxy.quack.client import ENDLESS, Client, RefusedError, post, rows_in, sent
from tests.proxy.quack.wire.capture_files import MESSAGES, capture
from tests.proxy.server_thread import RunningServer
from tests.support.waiting import until

pytestmark = pytest.mark.slow

MANY = 600_000
NUMBERS = f"FROM range({MANY})"
CAPTURED = {one.name: one.body for one in MESSAGES}


def _numbers(chunks: list[wire.ReadChunk]) -> list[int]:
    return [number for chunk in chunks for number in chunk.batch.column(0).to_pylist()]


def _runs(database: Database, sql: str) -> bool:
    return any(one.statement == sql and one.is_running for one in database.gateway.sessions.members())


def test_batches_can_be_fetched_concurrently_out_of_order_and_repeatedly(client: Client) -> None:
    begun = client.prepare(NUMBERS)
    with ThreadPoolExecutor(12) as pool:
        asked = {index: pool.submit(client.send, wire.FetchRequest(1, index)) for index in range(12, 0, -1)}
    answers = [asked[index].result() for index in range(1, 13)]
    total = answers[-1].total_batches
    assert 1 < total < 12
    assert [one.batch_index for one in answers] == [*range(1, total + 1), *[None] * (12 - total)]
    assert [number for one in (begun, *answers) for number in _numbers(one.chunks)] == list(range(MANY))
    assert _numbers(client.send(wire.FetchRequest(1, 2, 1)).chunks) == _numbers(answers[1].chunks)
    with pytest.raises(RefusedError, match="acknowledged"):
        client.send(wire.FetchRequest(1, 1))


@pytest.mark.not_slow
def test_version_1_gets_each_batch_once_and_the_end_as_often_as_it_asks(running: RunningServer) -> None:
    client = Client(running.port, version=1)
    begun = client.send(wire.PrepareRequest(NUMBERS))
    with ThreadPoolExecutor(4) as pool:
        answers = list(pool.map(client.send, [wire.FetchRequest(begun.query_uuid)] * 12))
    batches = sorted((one for one in answers if one.chunks), key=lambda one: one.batch_index)
    assert len(batches) < 11
    assert [number for one in (begun, *batches) for number in _numbers(one.chunks)] == list(range(MANY))
    left = client.send(wire.PrepareRequest(NUMBERS))
    client.own("SELECT 1")
    with pytest.raises(RefusedError, match="Result has been closed"):
        client.send(wire.FetchRequest(left.query_uuid))


def test_more_is_announced_only_if_there_is_more(client: Client) -> None:
    assert not client.prepare("FROM range(2048)", 2048).needs_more_fetch
    assert client.prepare("FROM range(2049)", 2048).needs_more_fetch
    assert len(client.own("FROM range(30000)")) == 30000


@pytest.mark.parametrize("first", ["SELECT 1", "BEGIN"])
def test_results_stay_while_other_statements_run(client: Client, first: str) -> None:
    client(first)
    begun = client.prepare("FROM range(200000)")
    assert client("INSERT INTO t VALUES (4, 'd')") == [(1,)]
    assert client.rest(begun) == [(number,) for number in range(200000)]


def test_the_end_of_a_result_is_reported_after_the_next_statement(client: Client) -> None:
    begun = client.prepare("FROM t", 0)
    assert len(rows_in(client.send(wire.FetchRequest(begun.query_uuid, 1)).chunks)) == 3
    assert client.send(wire.FetchRequest(begun.query_uuid, 2)).total_batches == 1
    client("SELECT 1")
    assert client.send(wire.FetchRequest(begun.query_uuid, 3)).total_batches == 1


def test_the_oldest_open_result_is_evicted(client: Client) -> None:
    begun = [client.prepare("FROM range(10)", 0) for _ in range(MAX_OPEN_QUERIES + 1)]
    with pytest.raises(RefusedError, match="Result has been closed"):
        client.rest(begun[0])
    assert len(client.rest(begun[1])) == 10


def test_an_error_after_the_first_rows_is_reported(client: Client) -> None:
    with pytest.raises(RefusedError, match="too far"):
        client("SELECT CASE WHEN range < 900000 THEN range ELSE error('too far') END FROM range(1000000)")
    assert client("SELECT 1") == [(1,)]


@pytest.mark.parametrize("uuid", [1, 0])
def test_a_running_statement_is_cancelled(client: Client, database: Database, uuid: int) -> None:
    with ThreadPoolExecutor(1) as pool:
        asked = pool.submit(client, ENDLESS)
        until(lambda: _runs(database, ENDLESS))
        assert client.send(wire.Heartbeat()) == wire.SuccessResponse()
        assert client.send(wire.CancelRequest(uuid)) == wire.SuccessResponse()
        with pytest.raises(RefusedError, match="Interrupted: query was cancelled") as raised:
            asked.result()
    assert raised.value.kind == "INTERRUPT"
    assert client("SELECT 1") == [(1,)]


def test_cancelling_a_partly_read_result_keeps_the_transaction(client: Client, database: Database) -> None:
    client("BEGIN")
    client("INSERT INTO t VALUES (4, 'd')")
    sql = "FROM range(1000000000000)"
    begun = client.prepare(sql)
    client.send(wire.CancelRequest(begun.query_uuid))
    with pytest.raises(RefusedError, match="Interrupted"):
        client.rest(begun)
    until(lambda: not _runs(database, sql))
    client("COMMIT")
    assert client("SELECT count(*) FROM t") == [(4,)]


def test_cancelling_one_result_keeps_the_others(client: Client) -> None:
    first, second = client.prepare("FROM range(1000000000000)"), client.prepare(NUMBERS)
    client.send(wire.FetchRequest(first.query_uuid, 1))
    client.send(wire.CancelRequest(first.query_uuid))
    assert len(client.rest(second)) == MANY


@pytest.mark.not_slow
def test_a_statement_ends_when_its_socket_is_gone(client: Client, database: Database) -> None:
    with sent(client.port, client.encoded(wire.PrepareRequest(ENDLESS))):
        until(lambda: _runs(database, ENDLESS))
    assert client("SELECT 1") == [(1,)]


@pytest.mark.not_slow
def test_an_undelivered_commit_outcome_is_recorded(running: RunningServer, session: Session) -> None:
    client = Client(running.port)
    client("BEGIN")
    client("INSERT INTO t VALUES (4, 'd')")
    (attachment,) = running.server.connections
    with ThreadPoolExecutor(1) as pool, session.database.session() as other:
        other.execute("SELECT pg_advisory_lock(1)").fetchall()
        waiting = pool.submit(client, "SELECT pg_advisory_lock(1)")
        until(lambda: _runs(session.database, "SELECT pg_advisory_lock(1)") and attachment.is_busy)
        with sent(client.port, client.encoded(wire.PrepareRequest("COMMIT"))):
            until(lambda: attachment._requests == 2)
        until(lambda: attachment._requests == 1)
        other.execute("SELECT pg_advisory_unlock(1)").fetchall()
        waiting.result()
    recorded = "SELECT outcome FROM duckraft.audit WHERE statement = 'COMMIT'"
    until(lambda: session.execute(recorded).fetchall() == [("00000",)])
    assert session.execute("SELECT count(*) FROM t").fetchall() == [(4,)]


def test_answers_are_the_bytes_of_a_real_duckdb_2(running: RunningServer) -> None:
    client = Client(running.port, lease_s=60)

    def answer(request: wire.Request) -> bytes:
        return post(client.port, client.encoded(request))

    # Free are the id of the session, and what the server says of itself.
    real = CAPTURED["connection_response"]
    granted = replace(client.granted, duckdb_version="v2.0.0", platform="osx_arm64")
    assert wire.encode(granted, 3, wire.read_header(real).connection_id) == real
    sql = "SELECT 'hello'::VARCHAR AS s, NULL::VARCHAR AS n, 42::INTEGER AS i, 'x'::BLOB AS b"
    assert answer(wire.PrepareRequest(sql, (7 << 64) + 11)) == CAPTURED["prepare_inline"]
    assert answer(wire.PrepareRequest(sql, 99, 0)) == CAPTURED["prepare_deferred"]
    assert answer(wire.FetchRequest(99, 1)) == CAPTURED["fetch_data"]
    assert answer(wire.FetchRequest(99, 2, 1)) == CAPTURED["fetch_terminal"]
    assert answer(wire.Heartbeat()) == CAPTURED["heartbeat_response"]
    ours = wire.decode_response(answer(wire.PrepareRequest("SELECT * FROM quack_ts_missing_table", 5)), 3)
    theirs = wire.decode_response(CAPTURED["catalog_error"], 3)
    assert (ours.exception_type, ours.message.split("\n")[0]) == ("Catalog", theirs.message.split("\n")[0])


def test_version_3_requests_get_the_recorded_responses(client: Client, session: Session) -> None:
    session.execute("DELETE FROM t")
    session.execute("ALTER TABLE t SHARDS 1")

    def answer(name: str) -> bytes:
        body = CAPTURED[name]
        return post(
            client.port, body.replace(wire.read_header(body).connection_id.encode(), client.id.encode())
        )

    assert wire.decode_response(post(client.port, CAPTURED["connection_request"]), 3).lease_s == 60
    for name in ("catalog_schemas", "catalog_tables", "begin", "prepare", "commit"):
        assert isinstance(wire.decode_response(answer(name), 3), wire.PrepareResponse)
    assert answer("insert_stream") == CAPTURED["insert_stream_answer"]
    for name in ("send_data_2", "send_data_1", "send_data_end"):
        assert answer(name) == CAPTURED["send_data_answer"]
    assert answer("fetch_1_ack_1") == CAPTURED["fetch_count_answer"]
    assert answer("fetch_3_ack_2") == CAPTURED["fetch_end_answer"]
    for name in ("acknowledgement", "cancel", "heartbeat", "disconnect"):
        assert answer(name) == CAPTURED["heartbeat_response"]


@pytest.mark.not_slow
@pytest.mark.parametrize(
    ("name", "others"),
    [
        # The texts of tables; counts, as constants; what DuckDB refuses and we do not; errors, in other words.
        ("v1-session", {2, 5, 21, 22, 7, 28, 34, 35, 40}),
        # What stands in the place of a string that is NULL; an error.
        ("v1-adbc-client", {7, 8}),
    ],
)
def test_a_recorded_session_of_version_1_gets_the_same_bytes(
    running: RunningServer, session: Session, name: str, others: set[int]
) -> None:
    for sql in (
        "DROP TABLE t",
        "CREATE TABLE t (i INTEGER, d BIGINT, s VARCHAR) REFERENCE",
        "INSERT INTO t SELECT range, range * 2, 's' || range FROM range(10)",
        "CREATE SCHEMA sc",
        "CREATE TABLE sc.u (a INTEGER PRIMARY KEY, b VARCHAR DEFAULT 'x', c DECIMAL(10, 2))",
        "CREATE VIEW v AS SELECT i FROM t WHERE i > 5",
    ):
        session.execute(sql)
    ids: dict[str, str] = {"": ""}
    different = set()
    for at in range(len(capture(name)["exchanges"])):
        request, real = (CAPTURED[f"{name} {at} {side}"] for side in ("request", "response"))
        known = wire.read_header(request).connection_id
        ours = post(running.port, request.replace(known.encode(), ids[known].encode()))
        if (name, at) == ("v1-session", 14):  # The recording leaves out the second of three appends.
            post(running.port, request.replace(known.encode(), ids[known].encode()))
        mine, theirs = wire.decode_response(ours, 1), wire.decode_response(real, 1)
        if isinstance(theirs, wire.ConnectionResponse):
            ids[wire.read_header(real).connection_id] = wire.read_header(ours).connection_id
            assert mine.version == 1
            continue
        if isinstance(mine, wire.PrepareResponse) and isinstance(theirs, wire.PrepareResponse):
            # Free is the uuid, and in a scan the names, by which no client goes.
            names = theirs.names if b"NULL::BOOLEAN" in request else mine.names
            ours = wire.encode(replace(mine, query_uuid=theirs.query_uuid, names=names), 1)
            assert at == 2 or rows_in(mine.chunks) == rows_in(theirs.chunks)
        if ours != real:
            different.add(at)
    assert different == others
