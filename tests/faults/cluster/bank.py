"""This bank workload transfers money through every node over PostgreSQL's protocol, and records latency and errors.

A transfer updates two accounts and logs itself, in one transaction. Nothing is retried. An auditor sums the accounts.
"""

from __future__ import annotations

import itertools
import random
import threading
import time
from collections import Counter
from concurrent.futures import ThreadPoolExecutor
from dataclasses import dataclass, field

import psycopg

from tests.support.waiting import until

from .processes import WAIT_TIMEOUT_S

ACCOUNTS = 200
PAUSE_S, _AUDIT_PAUSE_S = 0.2, 1.0
_WRONG_BALANCES = """
    SELECT count(*) FROM account AS a
    WHERE balance <> (SELECT count(*) FILTER (target = a.id) - count(*) FILTER (source = a.id) FROM transfer)
"""
_DISCONNECTED = ("57P01", "disconnected")


@dataclass
class Observed:
    """This is what the clients saw in one period.

    `errors` and a sample in `messages` are keyed by node and SQLSTATE.
    """

    transfers: int = 0
    longest_s: float = 0.0
    longest_on: str = ""
    errors: Counter = field(default_factory=Counter)
    messages: dict = field(default_factory=dict)

    def without_disconnects(self):
        """Return the error counts without the disconnects and shutdown errors that stopping a node causes."""
        return Counter({key: count for key, count in self.errors.items() if key[1] not in _DISCONNECTED})


class Bank:
    """A `Bank` creates its tables, and runs its clients as a context manager. `pause_s` is their mean think time."""

    def __init__(self, cluster, pause_s=PAUSE_S):
        self._pause_s = pause_s
        self._cluster = cluster
        self._ids = itertools.count()
        self._acknowledged = []
        self._observed = Observed()
        self._stop = threading.Event()
        self.served_s = dict.fromkeys(cluster.nodes, 0.0)
        """This maps each node to the start time of the last transfer that it acknowledged."""
        for sql in (
            "CREATE TABLE account (id INT PRIMARY KEY, balance BIGINT) SHARD BY HASH (id)",
            "CREATE TABLE transfer (id BIGINT PRIMARY KEY, source INT, target INT) SHARD BY HASH (id)",
            f"INSERT INTO account SELECT range, 0 FROM range({ACCOUNTS})",
        ):
            cluster["n1"].ask(sql)

    def __enter__(self):
        nodes = list(self._cluster.nodes.values())
        self._pool = ThreadPoolExecutor(len(nodes) + 1)
        self._clients = [
            self._pool.submit(self._run_client, [node], self._transfer, self._pause_s) for node in nodes
        ]
        self._clients.append(self._pool.submit(self._run_client, nodes, self._audit, _AUDIT_PAUSE_S))
        try:
            self.take()
        except BaseException:
            self.__exit__()
            raise
        return self

    def __exit__(self, *_):
        self._stop.set()
        self._pool.shutdown()
        for client in self._clients:
            client.result()

    def wait_for_transfers(self, nodes=None):
        """Return when each of these nodes, by default all, has acknowledged a transfer that began after the call."""
        now_s = time.monotonic()
        until(lambda: all(self.served_s[name] > now_s for name in nodes or self.served_s))

    def take(self):
        """Wait for the transfers in flight, and return and reset the statistics since the last call."""
        self.wait_for_transfers()
        observed, self._observed = self._observed, Observed()
        return observed

    def wrong(self):
        """Return a message for each node with lost transfers or wrong balances. The clients must have stopped."""
        found = []
        for node in self._cluster.nodes.values():
            if lost := set(self._acknowledged) - {id_ for (id_,) in node.ask("SELECT id FROM transfer")}:
                found.append(f"{node.name} has lost {len(lost)} transfers")
            if node.ask(_WRONG_BALANCES) != [(0,)]:
                found.append(f"{node.name} has wrong balances")
        return found

    def _run_client(self, nodes, work, pause_s):
        """Repeat `work` until the bank stops, reconnecting to the next node whenever the connection is lost."""
        for node in itertools.cycle(nodes):
            host, port = node.place.postgres.split(":")
            try:
                with psycopg.connect(
                    host=host, port=port, user="test", connect_timeout=WAIT_TIMEOUT_S
                ) as connection:
                    while not self._stop.wait(random.uniform(0, 2 * pause_s)):
                        self._attempt(node, connection, work)
            except psycopg.OperationalError as error:
                self._record_error(node, error, "57P01" if error.sqlstate == "57P01" else "disconnected")
            if self._stop.wait(0.1):
                return

    def _attempt(self, node, connection, work):
        try:
            work(node, connection)
        except psycopg.Error as error:
            if connection.closed or error.sqlstate == "57P01":
                raise
            self._record_error(node, error, error.sqlstate)
            connection.rollback()

    def _record_error(self, node, error, sqlstate):
        self._observed.errors[node.name, sqlstate] += 1
        self._observed.messages[node.name, sqlstate] = " ".join(str(error).split())

    def _transfer(self, node, connection):
        began_s, id_ = time.monotonic(), next(self._ids)
        source, target = sorted(random.sample(range(ACCOUNTS), 2))
        try:
            connection.execute("UPDATE account SET balance = balance - 1 WHERE id = %s", [source])
            connection.execute("UPDATE account SET balance = balance + 1 WHERE id = %s", [target])
            connection.execute(
                "INSERT INTO transfer (id, source, target) VALUES (%s, %s, %s)", [id_, source, target]
            )
            connection.commit()
        finally:
            if (took_s := time.monotonic() - began_s) > self._observed.longest_s:
                self._observed.longest_s, self._observed.longest_on = took_s, node.name
        self._acknowledged.append(id_)
        self._observed.transfers += 1
        self.served_s[node.name] = began_s

    def _audit(self, _node, connection):
        connection.autocommit = True
        assert connection.execute("SELECT sum(balance) FROM account").fetchone() == (0,)
