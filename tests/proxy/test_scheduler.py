"""Short statements need no thread, on a server and on groups, and their waits can still be ended in every way."""

import itertools
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack
from types import SimpleNamespace

import psycopg
import pytest

from duckraft.engine.database import Database
from duckraft.engine.errors import OperationalError
from duckraft.engine.session import Session
from duckraft.engine.transactions.local_wal import LocalWal
from duckraft.proxy import scheduler
from duckraft.proxy.postgres.connection import PostgresConnection
from tests.proxy.server_thread import serving
from tests.support.configurations.groups import linked_groups, with_groups
from tests.support.waiting import until

ADD, GET = "UPDATE t SET v = v + %s WHERE k = %s", "SELECT v FROM t WHERE k = %s"
KEYS = (1, 101)
"""On groups, one is in each."""


@pytest.fixture(scope="module", params=["server", "groups"])
def site(request, tmp_path_factory):
    with ExitStack() as stack:

        def database():
            return stack.enter_context(Database.open(tmp_path_factory.mktemp("db") / "db", shards=2))

        home, placement = database(), ""
        if request.param == "groups":
            stack.enter_context(linked_groups(home, {"a": database(), "b": database()}))
            placement = "SHARD BY RANGE (k) ((100), MAXVALUE) ON GROUPS (a, b)"
        home.session().execute(
            f"CREATE TABLE t (k INTEGER PRIMARY KEY, v INTEGER CHECK (v >= 0)) {placement}"
        )
        home.session().execute("INSERT INTO t VALUES (1, 0), (101, 0)")
        yield SimpleNamespace(home=home, running=stack.enter_context(serving(home, PostgresConnection)))


def add_to_both(client, amount):
    with client.transaction():
        for key in KEYS:
            client.execute(ADD, [amount, key])


def values(client):
    return [client.execute(GET, [key]).fetchone()[0] for key in KEYS]


@pytest.fixture
def connect(site):
    """Yield a function that returns a client whose statements have cached plans."""
    with site.home.session() as session:
        session.execute("UPDATE t SET v = 0")
    with ExitStack() as stack:

        def connect(*settings):
            client = psycopg.connect(
                host="127.0.0.1",
                port=site.running.port,
                user="u",
                dbname="duckraft",
                autocommit=True,
                prepare_threshold=0,
            )
            stack.callback(client.close)
            for setting in settings:
                client.execute(f"SET {setting}")
            for _ in range(5):
                add_to_both(client, 0)
                values(client)
            return client

        yield connect


def wait_for_a_waiter(site):
    until(lambda: any(one.gateway.transactions.locks.has_waiters for one in with_groups(site.home)))


def test_repeated_statements_and_their_commits_need_neither_dispatch_nor_a_thread(connect, monkeypatch):
    monkeypatch.setattr(PostgresConnection, "reads_directly", False)
    client, slow = connect(), []

    def recorded(usual):
        return lambda *given, **named: slow.append(given) or usual(*given, **named)

    for kind, name in ((Session, "execute"), (scheduler.Scheduler, "_move")):
        monkeypatch.setattr(kind, name, recorded(getattr(kind, name)))
    for count in itertools.count(1):  # Background work may get in the way of some rounds.
        slow.clear()
        add_to_both(client, 1)
        client.execute(ADD, [1, 1])
        assert values(client) == [2 * count, count]
        if not slow:
            break
        assert count < 50, slow


@pytest.mark.slow
def test_contending_clients_lose_no_update(connect):
    def work(client):
        for _ in range(15):
            add_to_both(client, 1)
            client.execute(ADD, [1, 101])

    with ThreadPoolExecutor() as pool:
        list(pool.map(work, clients := [connect() for _ in range(4)]))
    assert values(clients[0]) == [60, 120]


@pytest.mark.parametrize("in_transaction", [False, True])
@pytest.mark.parametrize(("setting", "sqlstate"), [("", "57014"), ("lock_timeout = '20ms'", "55P03")])
def test_a_wait_for_a_lock_ends_by_a_cancel_or_a_timeout(site, connect, setting, sqlstate, in_transaction):
    client, holder = connect(*filter(None, [setting])), connect()
    with ThreadPoolExecutor() as pool, holder.transaction():
        holder.execute(ADD, [5, 101])
        waiting = (
            pool.submit(add_to_both, client, 1)
            if in_transaction
            else pool.submit(client.execute, ADD, [1, 101])
        )
        if not setting:
            wait_for_a_waiter(site)
            client.cancel_safe()
        assert waiting.exception(60).sqlstate == sqlstate
    add_to_both(client, 1)
    assert values(client) == [1, 6]


@pytest.mark.slow
def test_a_client_that_leaves_while_it_waits_keeps_no_lock(site, connect):
    client, holder = connect(), connect()
    with holder.transaction():
        holder.execute(ADD, [5, 101])
        client.execute("BEGIN")
        client.execute(ADD, [1, 1])
        client.pgconn.send_query_prepared(b"_pg3_0", [b"\0\1", b"\0\x65"], [1, 1])
        wait_for_a_waiter(site)
        client.close()
        holder.execute(ADD, [5, 1])
    assert values(holder) == [5, 5]


def test_an_error_aborts_the_transaction_everywhere(connect):
    client = connect()
    client.execute("BEGIN")
    client.execute(ADD, [1, 1])
    with pytest.raises(psycopg.errors.CheckViolation):
        client.execute(ADD, [-1, 101])
    with pytest.raises(psycopg.errors.InFailedSqlTransaction):
        values(client)
    assert client.execute("COMMIT").statusmessage == "ROLLBACK"
    assert values(connect()) == [0, 0]


def test_a_full_disk_fails_only_the_commits_that_meet_it(connect, monkeypatch):
    def full(*_):
        raise OperationalError("the disk is full", sqlstate="53100")

    client = connect()
    with monkeypatch.context() as patched:
        patched.setattr(LocalWal, "append_commit", full)
        for write in (lambda: add_to_both(client, 1), lambda: client.execute(ADD, [1, 1])):
            with pytest.raises(psycopg.errors.DiskFull):
                write()
    add_to_both(client, 2)
    assert values(client) == [2, 2]


def test_savepoints_read_only_and_local_settings_keep_their_meaning(connect):
    client = connect()
    with client.transaction():
        client.execute("SET LOCAL application_name = 'inside'")
        client.execute(ADD, [1, 1])
        with client.transaction(force_rollback=True):
            client.execute(ADD, [1, 101])
    assert (values(client), client.info.parameter_status("application_name")) == ([1, 0], "")
    client.execute("BEGIN READ ONLY")
    with pytest.raises(psycopg.errors.ReadOnlySqlTransaction):
        client.execute(ADD, [1, 1])
