"""Remote subscriptions work in the shell and from Python, which reconnects automatically."""

from __future__ import annotations

import signal
import subprocess
import time
from concurrent.futures import ThreadPoolExecutor
from itertools import islice

import pytest

import duckraft
from duckraft.proxy.limits import Limits
from duckraft.proxy.lines.connection import LinesConnection
from tests.engine.cdc.stream.consumer import archived, change_tuple, copies, run
from tests.proxy.server_thread import serving
from tests.shell.support import command_line, environment

pytestmark = pytest.mark.slow

PATIENCE_S = 60
ROWS = 16_000


@pytest.fixture
def own(tmp_path):
    with archived(tmp_path, "CREATE TABLE t (id INTEGER, v VARCHAR)") as connection:
        yield connection


def url_of(server):
    return f"duckraft://127.0.0.1:{server.port}?sslmode=disable"


def next_changes(subscription):
    return next(changes for one in subscription if (changes := [change_tuple(change) for change in one]))


def wait_for_cleanup(own):
    ends_s = time.monotonic() + PATIENCE_S
    while copies(own):
        assert time.monotonic() < ends_s
        time.sleep(0.02)


def test_a_server_stop_mid_transaction_loses_and_duplicates_nothing(own):
    # More than the sockets hold.
    run(own, f"INSERT INTO t SELECT range // 2, repeat('x', 1000) FROM range({ROWS})")
    with serving(own.database, LinesConnection, limits=Limits(drain_timeout_s=10 * PATIENCE_S)) as first:
        connection = duckraft.connect(url_of(first))
        subscription = connection.subscribe("t", snapshot=True)
        snapshot = next(subscription)
        ids = [change.new["id"] for change in islice(snapshot, 101)]
        assert subscription.position is None
        run(own, "INSERT INTO t VALUES (-1, 'later')")  # A reader who takes his time holds nobody up.
        first.stop()
    with serving(own.database, LinesConnection, first.address), connection, subscription:
        ids += [change.new["id"] for change in snapshot]
        assert sorted(ids) == [number // 2 for number in range(ROWS)]
        assert subscription.position == snapshot.position
        assert next_changes(subscription) == [("insert", (-1, "later"))]
    wait_for_cleanup(own)


@pytest.mark.not_slow
def test_kill_or_a_long_outage_ends_a_subscription_permanently(own):
    with serving(own.database, LinesConnection) as server, duckraft.connect(url_of(server)) as connection:
        killed, left = connection.subscribe("t"), connection.subscribe("main.t", patience_s=0.1)
        running = "SELECT session FROM duckraft.sessions WHERE statement = ?"
        ((session,),) = own.execute(running, ['SUBSCRIBE TO "t"']).fetchall()
        run(own, f"KILL SESSION '{session}'")
        with pytest.raises(duckraft.Error) as caught:
            next_changes(killed)
        assert not caught.value.retryable
        server.stop()
        with pytest.raises(duckraft.OperationalError):
            next_changes(left)
    wait_for_cleanup(own)


@pytest.mark.parametrize("is_remote", [False, True])
def test_another_thread_may_close_a_subscription(own, is_remote):
    with serving(own.database, LinesConnection) as server, duckraft.connect(url_of(server)) as remote:
        subscription = (remote if is_remote else own).subscribe("t")
        run(own, "INSERT INTO t VALUES (1, 'a')")
        assert next_changes(subscription) == [("insert", (1, "a"))]
        with ThreadPoolExecutor() as pool:
            rest = pool.submit(lambda: [change for one in subscription for change in one])
            subscription.close()
            assert rest.result(PATIENCE_S) == []
        wait_for_cleanup(own)


def test_the_next_statement_of_a_connection_ends_its_subscribe(own):
    with serving(own.database, LinesConnection) as server, duckraft.connect(url_of(server)) as connection:
        cursor = connection.cursor().execute("SUBSCRIBE TO t")
        assert cursor.fetchone()[4] == "progress"
        assert connection.execute("SELECT 7").fetchall() == [(7,)]
        assert copies(own) == []
        with pytest.raises(duckraft.OperationalError, match="next statement"):
            cursor.fetchone()


def test_the_shell_prints_rows_as_they_come_until_ctrl_c(own):
    with serving(own.database, LinesConnection) as server:
        words = command_line(url_of(server), "--format", "table", "-c", "SUBSCRIBE TO t")
        with subprocess.Popen(words, stdout=subprocess.PIPE, text=True, env=environment()) as shell:
            try:
                assert any("progress" in line for line in shell.stdout)
                run(own, "INSERT INTO t VALUES (1, 'the first row')")
                assert any("insert" in line and "the first row" in line for line in shell.stdout)
                shell.send_signal(signal.SIGINT)
                assert shell.wait(PATIENCE_S) == 128 + signal.SIGINT
            finally:
                shell.kill()
        wait_for_cleanup(own)
