"""Tests and benchmarks run pgbench on a real PostgreSQL that is mirrored into real nodes."""

from __future__ import annotations

import subprocess
import threading
import time
from contextlib import contextmanager, suppress
from dataclasses import dataclass, field

from duckraft.engine.admin.subscriptions import Subscriptions
from duckraft.engine.errors import Error
from duckraft.engine.types import quote_string
from duckraft.proxy.client import connect_remote
from tests.clients.programs import program
from tests.engine.cdc.mirror.publisher import Publisher

from .processes import WAIT_TIMEOUT_S

TABLES = {
    "pgbench_accounts": "aid, bid, abalance, filler::text",
    "pgbench_branches": "bid, bbalance",
    "pgbench_tellers": "tid, bid, tbalance",
    "pgbench_history": "tid, bid, aid, delta, mtime::text",
}
_SUMS = """
    SELECT (SELECT sum(abalance) FROM pgbench_accounts), (SELECT sum(bbalance) FROM pgbench_branches),
        (SELECT sum(tbalance) FROM pgbench_tellers), (SELECT sum(delta) FROM pgbench_history)
"""
_NEWEST = "SELECT epoch(max(mtime)) FROM pgbench_history"
CRASH_POINTS = ("subscription-copied", "subscription-applied", "subscription-committed")
SETTINGS = ("wal_level=logical", "timezone=UTC")


def initialize(address, scale):
    """Create pgbench's tables, and publish them as `p`."""
    command = [program("pgbench"), "-i", "-q", "-I", "dtGvp", "-s", str(scale), address]
    subprocess.run(command, check=True, capture_output=True)
    Publisher(address).run("CREATE PUBLICATION p FOR ALL TABLES")


def subscribe(node, address):
    node.ask(f"CREATE SUBSCRIPTION s CONNECTION {quote_string(address)} PUBLICATION p")


def wait(node, timeout_s=10 * WAIT_TIMEOUT_S):
    """Wait until subscription `s` has applied everything that the publisher has committed so far."""
    with connect_remote(node.place.url_for(WAIT_TIMEOUT_S)) as database:
        return Subscriptions(database.session).wait("s", timeout_s)


def differing_tables(node, address, tables=TABLES):
    """Wait for the mirror to catch up, and return the tables whose count or checksum differs from the publisher's."""
    wait(node)
    found = []
    for name, columns in tables.items():
        digits = f"substr(md5(concat_ws(',', {columns})), 1, 8)"
        here = node.ask(f"SELECT count(*), sum(('0x' || {digits})::BIGINT) FROM {name}")
        there = Publisher(address).run(f"SELECT count(*), sum(('x' || {digits})::bit(32)::int8) FROM {name}")
        found += [name] * (here != there)
    return found


@contextmanager
def _repeating(step):
    """Call `step` repeatedly in a background thread while the block runs."""
    is_over = threading.Event()

    def run():
        while not is_over.is_set():
            step(is_over)

    thread = threading.Thread(target=run)
    thread.start()
    try:
        yield
    finally:
        is_over.set()
        thread.join()


def running_pgbench(address, *options):
    """Return a context manager that keeps pgbench running, and restarts it if it loses its server."""
    command = [program("pgbench"), "-n", "-c", "8", "-M", "prepared", "-T", "3600", *options, address]

    def run(is_over):
        with subprocess.Popen(
            command, stdout=subprocess.DEVNULL, stderr=subprocess.DEVNULL, start_new_session=True
        ) as process:
            while not is_over.wait(0.2) and process.poll() is None:
                pass
            process.kill()

    return _repeating(run)


@dataclass
class Readings:
    """This has samples of the four tables' `sums`, and in `lags_s` the age of the newest transfer at each read."""

    sums: list = field(default_factory=list)
    lags_s: list = field(default_factory=list)

    @property
    def unequal(self):
        """Return the samples in which the four sums differ. The NULL sum of an empty history counts as 0."""
        return [row for row in self.sums if len({one or 0 for one in row}) > 1]


@contextmanager
def reading(node, pause_s=0.4):
    """Sample a node's replication lag and balance sums during the block, ignoring errors. Yield the `Readings`."""
    readings = Readings()

    def read(is_over):
        with suppress(Error), connect_remote(node.place.url) as database, database.session() as session:
            while not is_over.wait(pause_s):
                ((newest,),) = session.execute(_NEWEST).fetchall()
                if newest is not None:
                    readings.lags_s.append(time.time() - newest)
                if len(readings.lags_s) % 4 == 0:
                    readings.sums += session.execute(_SUMS).fetchall()
        is_over.wait(pause_s)

    with _repeating(read):
        yield readings
