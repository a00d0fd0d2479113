"""A node opens sessions on another node for its clients."""

from __future__ import annotations

import threading
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from dataclasses import replace
from functools import partial
from pathlib import Path
from types import SimpleNamespace

import duckdb
import pyarrow as pa
import pytest

from duckraft.engine.cluster.distributed.connections.load_stream import LoadStream
from duckraft.engine.database import Database
from duckraft.engine.errors import Error, OperationalError, ProgrammingError
from duckraft.engine.executor import fencing
from duckraft.engine.executor.remote.group_sessions import GroupSessions
from duckraft.engine.gateway.results.lossless import lossless
from duckraft.engine.gateway.results.query_start import exact_arrow
from duckraft.engine.gateway.services.sessions import Client
from duckraft.engine.node_requests import Begin, Execute
from duckraft.engine.tasks import complete
from duckraft.engine.wal.log_clock import LogClock
from duckraft.proxy.address import Address
from duckraft.proxy.client.session import RemoteSession
from duckraft.proxy.limits import Limits
from duckraft.proxy.lines import upload_buffer
from duckraft.proxy.lines.connection import LinesConnection
from duckraft.proxy.node.clock_propagation import ClockPropagator, ClockWire
from duckraft.proxy.node.links.identity import Credentials, NodeIdentity
from duckraft.proxy.node.links.links import Links
from duckraft.proxy.node.sessions import NodeSession, NodeSessions
from tests.proxy.server_thread import RunningServer, serving
from tests.support.waiting import until

pytestmark = pytest.mark.slow

CREDENTIALS = Credentials(b"only the nodes of this cluster know it")
INSERT = 'INSERT INTO t SELECT * FROM "rows handed in"'
BOB = Client("bob", "postgres", "10.0.0.7:5000", "psql")


class Pair:
    """This class holds two nodes. `here` opens sessions on the other, whose database is `database`."""

    def __init__(self, database: Database, running: RunningServer, here: Links, there: Links) -> None:
        self.database = database
        self.running = running
        self.here = NodeSessions(here)
        self.there = NodeSessions(there)
        here.learn(2, str(there.listen(Address("127.0.0.1", 0))))


@pytest.fixture
def pair() -> Iterator[Pair]:
    with (
        Database.open(shards=2) as database,
        serving(database, LinesConnection, limits=Limits(connections=1)) as running,
        Links(NodeIdentity("c", 1, "n1", "a"), CREDENTIALS) as here,
        Links(NodeIdentity("c", 2, "n2", "b"), CREDENTIALS) as there,
    ):
        yield Pair(database, running, here, there)


@pytest.fixture
def serving_pair(pair: Pair) -> Pair:
    pair.there.serve(pair.running.server)
    return pair


def test_a_session_is_used_like_an_embedded_one(serving_pair: Pair) -> None:
    with serving_pair.here.open(2, BOB, 10) as session:
        session.execute("CREATE TABLE t (a INTEGER, b VARCHAR)")
        session.execute("BEGIN")
        assert session.in_transaction
        assert session.execute("INSERT INTO t VALUES (?, ?)", [1, "x" * 20_000_000]).rowcount == 1
        session.execute("COMMIT")
        assert session.execute("SELECT a, length(b) FROM t").fetchall() == [(1, 20_000_000)]
        with pytest.raises(ProgrammingError, match="nosuch") as caught:
            session.execute("SELECT nosuch")
        assert caught.value.sqlstate == "42703"


def batch(*values: int) -> pa.RecordBatch:
    return pa.record_batch({"a": list(values)})


def test_rows_are_uploaded_before_the_statement_that_reads_them(serving_pair: Pair) -> None:
    with serving_pair.here.open(2, BOB, 10) as session:
        session.execute("CREATE TABLE t (a BIGINT)")
        for rows in (None, batch(1), None, batch(2, 3), batch(4)):
            session.upload_rows(rows)
        session.execute("SET TimeZone = 'UTC'")
        assert session.execute(f"{INSERT} WHERE a < ?", [4]).rowcount == 2
        assert session.execute("SELECT a FROM t ORDER BY a").fetchall() == [(2,), (3,)]
        with pytest.raises(ProgrammingError, match="rows handed in"):
            session.execute(INSERT)


def test_rows_are_kept_for_a_statement_that_ddl_has_overtaken(serving_pair: Pair, monkeypatch) -> None:
    check = fencing.check

    def before_ddl(*arguments):
        check(*arguments)
        monkeypatch.undo()
        serving_pair.database.session().execute("CREATE TABLE other (a BIGINT)")

    with serving_pair.here.open(2, BOB, 10) as session:
        session.execute("CREATE TABLE t (a BIGINT)")
        session.execute(f"SET {fencing.SETTING} = {serving_pair.database.catalog.version}")
        session.upload_rows(batch(1, 2))
        monkeypatch.setattr(fencing, "check", before_ddl)
        with pytest.raises(Error, match="definitions have changed") as refused:
            session.execute(INSERT)
        session.execute(f"SET {fencing.SETTING} = {refused.value.catalog_version}")
        assert session.execute(INSERT).rowcount == 2


def test_a_transaction_that_begins_with_a_streamed_result_is_rolled_back(serving_pair: Pair) -> None:
    with Database.open(shards=1) as home, home.session() as own, serving_pair.here.open(2, BOB, 10) as remote:
        sessions = GroupSessions(own.context.session, SimpleNamespace(open_session=lambda *_: remote))
        result = complete(sessions.submit("east", Execute("FROM range(2)"), begin=Begin("READ COMMITTED")))
        assert result.fetchall() == [(0,), (1,)]
        assert sessions.begun == {"east"}
        sessions.roll_back()
        assert not remote.in_transaction


def begin_load(session: NodeSession) -> None:
    session.execute("CREATE TABLE t (a BIGINT CHECK (a > 0))")
    session.upload_rows(batch(1))
    session.begin_load(Execute(INSERT))


def upload_forever(session: NodeSession, rows: pa.RecordBatch) -> None:
    while True:
        session.upload_rows(rows)


def test_rows_are_streamed_into_a_statement_that_is_running(serving_pair: Pair) -> None:
    with serving_pair.here.open(2, BOB, 10) as session:
        begin_load(session)
        for number in range(2, 50):
            session.upload_rows(batch(number))
        assert session.end_load() == 49
        assert session.execute("SELECT sum(a) FROM t").fetchall() == [(1225,)]


def test_a_load_that_fails_stops_its_sender(serving_pair: Pair) -> None:
    with serving_pair.here.open(2, BOB, 10) as session:
        begin_load(session)
        with pytest.raises(Error, match="CHECK"):
            upload_forever(session, batch(*range(-50_000, 0)))
        assert session.execute("FROM t").fetchall() == []


def test_a_stalled_load_can_be_cancelled(serving_pair: Pair, monkeypatch: pytest.MonkeyPatch) -> None:
    is_stalled = threading.Event()

    def stall(self: LoadStream, _: pa.RecordBatch) -> None:
        is_stalled.set()
        self._thread.join()

    monkeypatch.setattr(LoadStream, "put", stall)
    with serving_pair.here.open(2, BOB, 10) as session, ThreadPoolExecutor(1) as pool:
        begin_load(session)
        sending = pool.submit(upload_forever, session, batch(*range(1, 50_000)))
        until(lambda: is_stalled.is_set() and session.is_running)
        session.cancel()
        assert sending.exception().sqlstate == "57014"


@pytest.mark.parametrize("how", ["no rows", "a statement", "hanging up"])
def test_an_aborted_load_writes_nothing(serving_pair: Pair, how: str) -> None:
    with serving_pair.here.open(2, BOB, 10) as session:
        begin_load(session)
        session.upload_rows(batch(2))
        if how != "hanging up":
            session.upload_rows(None) if how == "no rows" else session.execute("SELECT 1").close()
            with pytest.raises(Error) as raised:
                session.end_load()
            assert raised.value.sqlstate == "40001"
    with serving_pair.database.session() as other:
        other.execute("ALTER TABLE t ADD COLUMN b INTEGER")  # It waits for the load to end.
        assert other.execute("FROM t").fetchall() == []


def test_arrow_results_preserve_every_type(serving_pair: Pair) -> None:
    query = (
        "SELECT i, 'x' || i AS s, i::HUGEINT << 100 AS h, INTERVAL 3 MONTH AS m FROM range(?) r(i) ORDER BY i"
    )
    with serving_pair.here.open(2, BOB, 10) as session:
        for count in (0, 50_000):
            result = session.execute(query, [count], arrow=exact_arrow)
            found = result.fetch_arrow_table()
            assert (found.num_rows, found.schema.field("s").type) == (count, pa.string_view())
        assert duckdb.sql("SELECT s, h::VARCHAR, m::VARCHAR FROM found WHERE i = 7").fetchall() == [
            ("x7", str(7 << 100), "3 months")
        ]
        result = session.execute(query, [50_000], arrow=exact_arrow)
        assert result.fetch_record_batch(100).read_next_batch().num_rows == 100
        assert session.execute("SELECT 1").fetchall() == [(1,)]
        with pytest.raises(Error, match="seven"):
            session.execute("SELECT error('seven') FROM range(3)", arrow=exact_arrow).fetch_arrow_table()


@pytest.mark.not_slow
def test_rows_for_a_non_duckdb_client_use_its_casts(serving_pair: Pair) -> None:
    with serving_pair.here.open(2, BOB, 10) as session:
        table = session.execute("SELECT INTERVAL 3000000 HOURS AS span", arrow=lossless).fetch_arrow_table()
    assert table.to_pylist() == [{"span": "3000000:00:00"}]


@pytest.mark.not_slow
def test_rows_that_cannot_be_buffered_fail_only_their_statement(
    serving_pair: Pair, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(upload_buffer, "_IN_MEMORY_BYTES", 1)
    with serving_pair.here.open(2, BOB, 10) as session:
        session.execute("CREATE TABLE t (a BIGINT)")
        with monkeypatch.context() as there:
            there.setattr(serving_pair.database.gateway.scratch, "path", Path("/nowhere"))
            session.upload_rows(batch(1))
            session.upload_rows(batch(2))
            assert session.execute("SELECT 1").fetchall() == [(1,)]
            with pytest.raises(OperationalError, match="cannot store the uploaded rows"):
                session.execute(INSERT)
        session.upload_rows(batch(3))
        assert session.execute(INSERT).rowcount == 1


@pytest.mark.not_slow
def test_an_older_node_is_sent_no_rows(pair: Pair) -> None:
    services = pair.there._links._services
    del (
        services._sockets["session-with-row-locks"],
        services._sockets["session-with-staging"],
        services._sockets["session-with-requests"],
        services._sockets["session-with-frames"],
        services._sockets["session-with-rows"],
    )
    pair.there.serve(pair.running.server)
    with pair.here.open(2, BOB, 10) as session:
        assert not session.takes_rows
        assert session.execute("SELECT 1").fetchall() == [(1,)]


@pytest.mark.not_slow
@pytest.mark.parametrize("knows_frames", [True, False])
def test_arrow_travels_in_frames_if_the_other_node_knows_them(pair: Pair, knows_frames: bool) -> None:
    del pair.there._links._services._sockets["session-with-row-locks"]
    del pair.there._links._services._sockets["session-with-staging"]
    del pair.there._links._services._sockets["session-with-requests"]
    if not knows_frames:
        del pair.there._links._services._sockets["session-with-frames"]
    pair.there.serve(pair.running.server)
    rows = batch(*range(50_000))
    with pair.here.open(2, BOB, 10) as session:
        assert (session.takes_rows, session._wire.supports_frames) == (True, knows_frames)
        session.upload_rows(rows)
        found = session.execute('FROM "rows handed in"', arrow=exact_arrow).fetch_arrow_table()
    assert found == pa.table(rows)


def test_a_forwarded_session_has_its_clients_identity_and_privileges(
    serving_pair: Pair,
) -> None:
    with serving_pair.database.session() as own:
        own.execute("CREATE TABLE secrets (a INTEGER)")
        own.execute("CREATE USER bob PASSWORD 'a long password'")
    with serving_pair.here.open(2, BOB, 10) as session:
        assert session.execute("SELECT 1").fetchall() == [(1,)]
        assert replace(BOB, node="n1") in {
            member.client for member in serving_pair.database.gateway.sessions.members()
        }
        with pytest.raises(Error, match="permission denied"):
            session.execute("SELECT * FROM secrets")


def test_forwarded_sessions_do_not_use_local_connection_slots(serving_pair: Pair) -> None:
    sessions = [serving_pair.here.open(2, BOB, 10) for _ in range(3)]
    for session in sessions:
        assert session.execute("SELECT 1").fetchall() == [(1,)]
        session.close()


def test_requiring_tls_of_clients_does_not_affect_node_sessions(serving_pair: Pair) -> None:
    serving_pair.running.server.requires_tls = True
    with serving_pair.here.open(2, BOB, 10) as session:
        assert session.execute("SELECT 1").fetchall() == [(1,)]


def test_a_server_that_is_about_to_start_is_waited_for(pair: Pair) -> None:
    session = pair.here.open(2, BOB, 10)
    pair.there.serve(pair.running.server)
    assert session.execute("SELECT 1").fetchall() == [(1,)]
    session.close()


def test_a_stopping_server_refuses_before_running_anything(serving_pair: Pair) -> None:
    session = serving_pair.here.open(2, BOB, 10)
    session.execute("CREATE TABLE t (a INTEGER)")
    serving_pair.running.stop()
    with pytest.raises(OperationalError) as caught:
        session.execute("INSERT INTO t VALUES (1)")
    assert (caught.value.retryable, caught.value.outcome_known) == (True, True)
    with (
        serving_pair.here.open(2, BOB, 10) as late,
        pytest.raises(OperationalError, match="the server is shutting down"),
    ):
        late.execute("SELECT 1")


@pytest.mark.not_slow
def test_an_error_names_the_cluster_that_cannot_be_used(
    serving_pair: Pair, monkeypatch: pytest.MonkeyPatch
) -> None:
    def refuse(*_: object, **__: object) -> None:
        raise OperationalError("there is no primary", sqlstate="57P03")

    with serving_pair.here.open(2, BOB, 10) as session:
        monkeypatch.setattr(RemoteSession, "_round_trip", refuse)
        for whose, told in (("", "there"), ("g1", "g1 is unavailable: there")):
            session.whose = whose
            with pytest.raises(OperationalError, match=f"^{told} is no primary"):
                session.execute("SELECT 1")


@pytest.mark.not_slow
def test_the_clock_propagates_in_both_directions(serving_pair: Pair, monkeypatch: pytest.MonkeyPatch) -> None:
    here, there = LogClock(lambda: 100), LogClock(lambda: 5)
    monkeypatch.setattr("duckraft.proxy.node.sessions.ClockWire", partial(ClockWire, clock=here))
    monkeypatch.setattr("duckraft.proxy.node.sessions.ClockPropagator", partial(ClockPropagator, there))
    with serving_pair.here.open(2, Client(), 30) as session:
        here.next_us()
        assert (session.execute("SELECT 1").fetchall(), there.next_us()) == ([(1,)], 101)
        with pytest.raises(ProgrammingError):
            session.execute("FROM missing")
        assert here.next_us() == 102
