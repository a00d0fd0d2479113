"""With `cluster up --groups`, all nodes share a port and accept cancel requests, and clients route to shard owners."""

from __future__ import annotations

import json
import os
import pickle
import signal
import socket
import struct
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack, closing, suppress

import psycopg
import pyarrow as pa
import pytest

import duckraft
from duckraft.engine.dbapi import sink_routing
from duckraft.engine.errors import Error, IntegrityError, QueryCanceledError
from duckraft.engine.monitoring.host.memory import total_memory_bytes
from duckraft.engine.retry import until
from duckraft.proxy.client import connect_remote, direct, routes
from duckraft.shell import cli, exit_codes
from duckraft.shell.cluster.local import find_nodes, make_nodes, shared_address
from tests.shell.support import environment

pytestmark = pytest.mark.slow

KEYS = range(20)
READ, WRITE = "SELECT sum(v) FROM t WHERE k = ?", "UPDATE t SET v = v + 1 WHERE k = ?"


def up(folder, *options):
    return cli.run(["cluster", "up", str(folder), *options])


def url(node, user="ada"):
    return f"duckraft://{user}:secret@{node.settings['lines'][0]}"


def postgres(address):
    return psycopg.connect(f"postgresql://ada:secret@{address}/duckraft", autocommit=True)


@pytest.fixture(scope="module")
def nodes(tmp_path_factory):
    folder = tmp_path_factory.mktemp("machine")
    with pytest.MonkeyPatch.context() as patch:
        for name, value in environment().items():
            patch.setenv(name, value)
        patch.setattr(sink_routing, "MIN_BYTES", 100)
        patch.setattr(routes, "TTL_S", 600)
        patch.setattr(direct, "_CONNECT_TIMEOUT_S", 30)
        try:
            assert up(folder, "--groups", "2", "--allow-files") == exit_codes.SUCCESS
            found = find_nodes(folder)
            with duckraft.connect(url(found[0])) as first:
                first.execute("CREATE USER ada SUPERUSER PASSWORD 'secret'")
            with duckraft.connect(url(found[0])) as first:
                first.execute("CREATE USER bob PASSWORD 'secret'")
                first.execute("CREATE TABLE t (k INTEGER PRIMARY KEY, v BIGINT) SHARD BY HASH (k)")
                first.execute("INSERT INTO t SELECT range, 0 FROM range(20)")
            yield found
        finally:
            for process in filter(None, (node.process for node in find_nodes(folder))):
                process.send(signal.SIGKILL)
                with suppress(ChildProcessError):
                    os.waitpid(process.id, 0)


@pytest.fixture
def admin(nodes):
    with duckraft.connect(f"{url(nodes[0])}?direct=off") as connection:
        yield connection


@pytest.fixture
def session(nodes):
    with connect_remote(url(nodes[0])) as database:
        yield database.session()


@pytest.fixture
def loader(nodes):
    """Yield a connection to the second node, with the empty table `s`."""
    with duckraft.connect(url(nodes[1])) as connection:
        connection.execute(
            "CREATE OR REPLACE TABLE s (k INTEGER PRIMARY KEY, v VARCHAR DEFAULT 'none') SHARD BY HASH (k)"
        )
        yield connection


def direct_keys(session, sql=READ):
    """Repeat a statement until it can have a route, and return the keys for which it went to the other node."""
    found = []
    for key in [0] * (routes.REPEATS + 1) + list(KEYS):
        session.execute(sql.format(key), [key] if "?" in sql else None).keep(10)
        if session._current is not None and not session._current.closed:
            found.append(key)
    return sorted(set(found))


def wait_for_lock(admin):
    assert until(lambda: admin.execute("FROM duckraft.locks WHERE NOT granted").fetchall(), 30)


def test_nodes_share_one_port_and_divide_the_machine_resources(nodes, admin):
    seen = set()

    def has_seen_both():
        with postgres(shared_address(nodes)) as client:
            assert client.execute("SELECT count(*) FROM t").fetchall() == [(20,)]
            seen.add(client.info.backend_pid // 10_000_000)
        return len(seen) == 2

    assert until(has_seen_both, 30)
    [(limit,)] = admin.execute("SELECT parse_formatted_bytes(current_setting('memory_limit'))").fetchall()
    assert limit <= 0.4 * total_memory_bytes()


def test_options_that_cannot_be_honored_are_refused(nodes, tmp_path, capsys):
    assert up(tmp_path, "--groups", "2", "--postgres", shared_address(nodes)) == exit_codes.NO_DATABASE
    assert "cannot listen" in capsys.readouterr().err
    assert up(tmp_path, "--groups", "2", "--replicas", "2") == exit_codes.USAGE
    make_nodes(tmp_path, 1)
    assert up(tmp_path, "--groups", "2") == exit_codes.USAGE


def test_added_nodes_share_the_port_and_the_machine(tmp_path):
    address = shared_address(make_nodes(tmp_path, 2, shares_machine=True))
    settings = [node.settings for node in make_nodes(tmp_path, 3)]
    assert [(one["shared_postgres"], one["nodes_per_machine"]) for one in settings] == [(address, 3)] * 3


def test_another_node_passes_on_a_cancel_request_with_the_right_secret(nodes, admin):
    def cancel(*requests):
        host, port = nodes[1].settings["postgres"][0].split(":")
        with socket.create_connection((host, int(port)), 30) as other:
            other.sendall(b"".join(requests))
            assert other.recv(1) == b""

    with closing(Login(nodes[0])) as client, ThreadPoolExecutor(1) as pool:
        right = struct.pack("!ii", 16, 80877102) + client.key
        wrong = right[:-1] + bytes([right[-1] ^ 1])
        for requests, is_canceled in ((wrong, right), False), ((right,), True):
            admin.execute("BEGIN; LOCK TABLE t IN EXCLUSIVE MODE")
            reply = pool.submit(client.query, "UPDATE t SET v = v WHERE k = 1")
            try:
                wait_for_lock(admin)
                cancel(*requests)
                if is_canceled:
                    reply.result(30)
            finally:
                admin.execute("ROLLBACK")
            assert (b"57014" in reply.result(30).get(b"E", b"")) == is_canceled


class Login:
    """This PostgreSQL client exposes its cancel key, which libpq hides."""

    def __init__(self, node):
        from scramp import ScramClient

        host, port = node.settings["postgres"][0].split(":")
        with socket.create_connection((host, int(port)), 30) as connected:
            self._file = connected.makefile("rwb")
        self.close = self._file.close
        scram = ScramClient(["SCRAM-SHA-256"], "ada", "secret")
        first = scram.get_client_first().encode()
        self._ask(b"", b"\0\3\0\0user\0ada\0\0", b"R")
        challenge = self._ask(b"p", b"SCRAM-SHA-256\0" + len(first).to_bytes(4) + first, b"R")
        scram.set_server_first(challenge[b"R"][4:].decode())
        self.key = self._ask(b"p", scram.get_client_final().encode(), b"Z")[b"K"]

    def query(self, sql):
        return self._ask(b"Q", sql.encode() + b"\0", b"Z")

    def _ask(self, kind, body, last):
        self._file.write(kind + (len(body) + 4).to_bytes(4) + body)
        self._file.flush()
        replies = {}
        while last not in replies:
            kind, length = struct.unpack("!ci", self._file.read(5))
            replies[kind] = self._file.read(length - 4)
        return replies


def test_repeated_statements_go_to_the_owner_of_their_key(nodes, session, admin):
    theirs = direct_keys(session)
    [(group,)] = admin.execute("SELECT group_name FROM duckraft.groups WHERE primary_node = 'n2'").fetchall()
    with admin.partitions("SELECT k FROM t") as parts:
        [stored] = [part.to_arrow_table()["k"].to_pylist() for part in parts if part.group == group]
    assert 0 < len(theirs) < len(KEYS)
    assert (
        theirs
        == stored
        == direct_keys(session, WRITE)
        == direct_keys(session, "SELECT v FROM t WHERE k = {}")
    )
    assert direct_keys(session, "SELECT count(*) FROM t a JOIN t b USING (k) WHERE a.k = ?") == theirs
    unread = session.execute(READ, theirs[-1:])
    session.execute(WRITE, theirs[-1:])
    assert admin.execute(READ, theirs[-1:]).fetchall() == [(unread.fetchall()[0][0] + 1,)]
    with connect_remote(f"{url(nodes[0])}?direct=off") as database:
        assert not isinstance(database.session(), direct.DirectSession)


@pytest.mark.parametrize(
    "sql",
    [
        "BEGIN",
        "CREATE TEMP TABLE t AS SELECT 1 AS k, 2 AS v",
        "SET TimeZone = 'Asia/Tokyo'",
        "SET VARIABLE x = 1",
        "SET default_transaction_read_only = on",
        "SET consistency = 'eventual'",
        "SELECT pg_advisory_lock(1)",
    ],
)
def test_statements_of_a_stateful_session_are_not_routed_to_owners(session, sql):
    assert direct_keys(session)
    session.execute(sql)
    assert direct_keys(session) == []


def test_an_owner_refuses_statements_once_its_state_differs(session):
    key = direct_keys(session, WRITE)[:1]
    [owner] = session._owners.values()
    owner.execute("SET default_transaction_read_only = on")
    assert session.execute(WRITE, key).rowcount == 1
    assert owner.closed


def test_a_role_applies_to_statements_that_had_a_route(session):
    key = direct_keys(session)[:1]
    session.execute("SET ROLE bob")
    with pytest.raises(Error, match="permission denied"):
        session.execute(READ, key)


def test_a_tunnel_or_loopback_is_not_bypassed(session):
    assert session._is_safe("127.0.0.1:1", session.address)
    assert not session._is_safe("127.0.0.1:1", "127.0.0.1:2")
    assert not session._is_safe("192.0.2.1:1", session.address)


def test_a_statement_that_waits_at_its_owner_can_be_canceled(session, admin):
    key = direct_keys(session, WRITE)[:1]
    with ThreadPoolExecutor(1) as pool, ExitStack() as stack:
        admin.execute("BEGIN").execute(WRITE, key)
        stack.callback(admin.execute, "ROLLBACK")
        waiting = pool.submit(session.execute, WRITE, key)
        wait_for_lock(admin)
        session.cancel()
        assert isinstance(waiting.exception(30), QueryCanceledError)


@pytest.mark.parametrize("sql", [READ, WRITE])
def test_only_a_read_is_retried_when_its_owner_stops_responding(session, admin, sql):
    key = direct_keys(session, sql)[:1]
    before = admin.execute(READ, key).fetchall()
    session.set_aside()
    [wire] = [owner._wire for owner in session._owners.values()]
    wire._socket.close()
    (wire._socket, silent), wire.silence_s = socket.socketpair(), 0.01
    wire._socket.setblocking(False)
    with silent:
        if sql == WRITE:
            with pytest.raises(Error) as raised:
                session.execute(sql, key)
            assert (raised.value.sqlstate, raised.value.outcome_known) == ("40003", False)
        assert session.execute(READ, key).fetchall() == before
        assert b'"ping"' in silent.recv(4096)


def rows(start, stop, **constants):
    return pa.table(
        {"k": range(start, stop)} | {name: [one] * (stop - start) for name, one in constants.items()}
    )


def count(connection):
    return connection.execute("SELECT count(*) FROM s").fetchall()[0][0]


def test_a_sink_inserts_the_rows_at_their_owners_atomically_and_once(loader, monkeypatch):
    monkeypatch.setattr(sink_routing, "CHUNK_BYTES", 600)
    with loader.sink("s") as sink:
        copy = pickle.loads(pickle.dumps(sink))
        first, retried, other, small = map(
            copy.write, (rows(0, 100), rows(0, 100), rows(100, 130, v="a"), rows(130, 131))
        )
        assert {file[:2] for file in first.split(",")} == {"0:", "1:"}
        assert ":" not in small
        with pytest.raises(IntegrityError):
            sink.commit([other, first, retried])
        assert count(loader) == 0
        assert sink.commit([retried, other, small, retried]) == 131
    assert loader.execute("SELECT v, count(*) FROM s GROUP BY v ORDER BY v").fetchall() == [
        ("a", 30),
        ("none", 101),
    ]
    with loader.sink("s", on_conflict="replace") as sink:
        loader.execute("BEGIN; DELETE FROM s WHERE k >= 20")
        assert sink.commit([sink.write(rows(0, 30, v="b")), sink.write(rows(0, 30, v="c"))]) == 30
        assert loader.execute("SELECT DISTINCT v FROM s").fetchall() == [("b",)]
        loader.execute("ROLLBACK")
    assert count(loader) == 131


def test_writers_are_not_trusted_with_placement_or_privileges(nodes, loader):
    loader.execute("GRANT INSERT ON s TO bob")
    with duckraft.connect(url(nodes[0], "bob")) as bob, closing(bob.sink("s")) as sink:
        receipt, routing = sink.write(rows(0, 50)), json.loads(sink._routing)
        group, node, _ = routing["owners"][0]
        with loader.database.session() as other, pytest.raises(Error, match="do not exist for this user"):
            other.execute(
                f"PARTITIONS WRITE '{sink._name}', '{group}', '{node}'", None, rows(0, 1).to_reader()
            )
        sink._routing = json.dumps(routing | {"numbers": [1 - one for one in routing["numbers"]]})
        with pytest.raises(Error, match="does not own its key"):
            sink.commit([sink.write(rows(0, 50))])
        loader.execute("REVOKE INSERT ON s FROM bob")
        with pytest.raises(Error, match="permission denied"):
            sink.commit([receipt])
    assert count(loader) == 0


def test_the_rows_of_an_unreachable_owner_go_to_the_sinks_node(loader):
    with loader.sink("s") as sink, socket.socket() as closed:
        closed.bind(("127.0.0.1", 0))
        routing = json.loads(sink._routing)
        routing["owners"][0][2] = f"127.0.0.1:{closed.getsockname()[1]}"
        sink._routing = json.dumps(routing)
        receipt = sink.write(rows(0, 50))
        assert [":" in file for file in receipt.split(",")] == [False, True]
        assert sink.commit([receipt]) == count(loader) == 50


def test_an_outdated_map_gives_the_right_rows(loader, session, admin):
    lookup = "SELECT k FROM s WHERE k = ?"
    assert direct_keys(session, lookup)
    with loader.sink("s") as sink:
        receipt = sink.write(rows(0, 20))
        admin.execute("DROP TABLE s; CREATE TABLE s (k INTEGER) SHARD BY HASH (k) ON NODES (n2, n1)")
        assert sink.commit([receipt]) == 20
    assert [session.execute(lookup, [key]).fetchall() for key in KEYS] == [[(key,)] for key in KEYS]


def test_a_restart_loses_staged_rows_but_keeps_the_port_and_the_data(nodes, loader, session):
    key, folder = direct_keys(session)[:1], nodes[0].folder
    before = session.execute(READ, key).fetchall()
    with duckraft.connect(url(nodes[0])) as connection, connection.sink("s") as sink:
        lost = sink.write(rows(0, 50))
        assert cli.run(["cluster", "kill", "n2", "--dir", str(folder)]) == exit_codes.SUCCESS
        assert up(folder, "--groups", "2") == exit_codes.SUCCESS
        with pytest.raises(Error, match='staged on node "n2" are lost'):
            sink.commit([lost])
        assert sink.commit([sink.write(rows(0, 50))]) == 50
    assert session.execute(READ, key).fetchall() == before
    with postgres(shared_address(nodes)) as client:
        assert count(client) == 50


def queued_scans(node):
    with duckraft.connect(url(node)) as connection:
        sql = "SELECT sum(value) FROM duckraft.metrics WHERE name = 'duckraft_admissions_total'"
        return connection.execute(sql).fetchone()[0]


@pytest.mark.parametrize("is_binary", [False, True])
def test_a_group_encodes_the_rows_of_a_repeated_query(nodes, admin, is_binary):
    admin.execute(
        "CREATE OR REPLACE TABLE wide SHARD BY HASH (k) AS SELECT least(range // 3, 5) AS k, range / 8 AS f,"
        " [range] AS l, to_timestamp(range) AS ts, to_months(range::INT) AS i, range::DECIMAL(9, 2) AS d"
        " FROM range(9000)"
    )
    with postgres(nodes[1].settings["postgres"][0]) as client:

        def answers(keys, alias=""):
            sql = f"SELECT * FROM wide {alias} WHERE k = %s ORDER BY f"
            return repr(
                [
                    client.execute(sql.format(key), [key], prepare=True, binary=is_binary).fetchall()
                    for key in keys
                ]
            )

        client.execute("SET TimeZone = 'Asia/Kolkata'")
        short, long = answers(range(-1, 5), '"uncached {}"'), answers([5], "uncached")
        answers([*range(5)] * 2)
        before = queued_scans(nodes[1])
        assert (answers(range(-1, 5)), queued_scans(nodes[1])) == (short, before)
        assert (answers([5]), queued_scans(nodes[1])) == (long, before + 1)


def test_any_node_coordinates_inserts_with_serial_keys(nodes):
    def insert(number):
        with postgres(nodes[number % 2].settings["postgres"][0]) as client:
            with client.cursor().copy("COPY notes (n) FROM STDIN") as copy:
                copy.write("1\n" * 100)
            for _ in range(60):
                last = client.execute("INSERT INTO notes (n) VALUES (2) RETURNING id").fetchall()
            client.execute("INSERT INTO plain VALUES (1)")
            return client.execute("SELECT lastval()").fetchall() == last

    with postgres(nodes[0].settings["postgres"][0]) as client, ThreadPoolExecutor(4) as pool:
        client.execute(
            "CREATE TABLE notes (id BIGINT GENERATED ALWAYS AS IDENTITY, n INT) SHARD BY HASH (id)"
        )
        client.execute("CREATE TABLE plain (n INT) ON ALL NODES")
        assert list(pool.map(insert, range(4))) == [True] * 4
        client.execute("GRANT INSERT ON notes TO bob")
        for node in nodes:
            with (
                postgres(node.settings["postgres"][0]) as bob,
                bob.execute("SET ROLE bob").copy("COPY notes (n) FROM STDIN") as copy,
            ):
                copy.write("0\n")
        assert client.execute("SELECT count(DISTINCT id), sum(n) FROM notes").fetchall() == [(642, 880)]
