"""This workload upserts the rows of a table with a foreign key and a view through every node, in several forms.

A write raises the version of its rows and counts itself in them, unless they have that version. It can therefore be
repeated after any error, and a row's count still shows a write that was lost or applied twice.
"""

from __future__ import annotations

import itertools
import threading
import time
from collections import Counter
from concurrent.futures import ThreadPoolExecutor

import psycopg

from .processes import WAIT_TIMEOUT_S

_TENANTS, _ROWS, _PAUSE_S = 50, 100, 0.1
_TOTALS = "SELECT tenant, count(*) AS n, sum(writes) AS writes FROM counter GROUP BY tenant"
_UPSERT = (
    "INSERT INTO counter VALUES {} ON CONFLICT (tenant, id) DO UPDATE"
    " SET writes = counter.writes + 1, version = excluded.version WHERE counter.version < excluded.version"
)
_ONE_ROW = _UPSERT.format("(%s, %s, %s, %s)")


class Upserts:
    """`Upserts` creates its tables, and runs one producer for each node as a context manager."""

    def __init__(self, cluster):
        self._cluster = cluster
        self._writes = {name: Counter() for name in cluster.nodes}
        self._stop = threading.Event()
        self.retries = Counter()
        for sql in (
            "CREATE TABLE tenant (id INT PRIMARY KEY) REFERENCE",
            f"INSERT INTO tenant FROM range({_TENANTS})",
            "CREATE TABLE counter (tenant INT REFERENCES tenant (id), id BIGINT, version BIGINT, writes BIGINT,"
            " PRIMARY KEY (tenant, id)) SHARD BY HASH (tenant)",
            f"CREATE INCREMENTAL MATERIALIZED VIEW totals AS {_TOTALS}",
        ):
            cluster["n1"].ask(sql)

    def __enter__(self):
        nodes = self._cluster.nodes.values()
        self._pool = ThreadPoolExecutor(len(nodes))
        self._producers = [self._pool.submit(self._produce, *one) for one in enumerate(nodes)]
        return self

    def __exit__(self, *_):
        self._stop.set()
        self._pool.shutdown()
        for producer in self._producers:
            producer.result()

    @property
    def rows(self):
        """Return the number of rows that were acknowledged."""
        return sum(writes.total() for writes in self._writes.values())

    def wrong(self):
        """Return a message for each node with a wrong row or view. The producers must have stopped."""
        expected, found = sum(self._writes.values(), Counter()), []
        for node in self._cluster.nodes.values():
            if sorted(node.ask("SELECT id, writes FROM counter")) != sorted(expected.items()):
                found.append(f"{node.name} has lost or repeated upserts")
            totals = Counter()
            for number, count in expected.items():
                totals[number % _TENANTS] += count
            if dict(node.ask("SELECT tenant, writes FROM totals")) != totals:
                found.append(f"{node.name} has a wrong view")
        return found

    def _produce(self, number, node):
        """Write until the workload stops. Each write has ten new rows, or is one row."""
        host, port = node.place.postgres.split(":")
        connection = None
        for version in itertools.count(1):
            first = number * 10**9 + 10 * version
            ids = range(first, first + (1 if version % 3 == 2 else _ROWS))
            rows = [(one % _TENANTS, one, version, 1) for one in ids]
            for _ in range(round(WAIT_TIMEOUT_S / _PAUSE_S)):
                try:
                    if connection is None or connection.closed:
                        connection = psycopg.connect(host=host, port=port, user="test", autocommit=True)
                    if version % 3:
                        connection.cursor().executemany(_ONE_ROW, rows)
                    else:
                        connection.execute(_UPSERT.format(", ".join(map(str, rows))))
                    break
                except psycopg.Error as error:
                    self.retries[error.sqlstate or "disconnected"] += 1
                    time.sleep(_PAUSE_S)  # A client backs off while its node restarts.
            else:
                raise TimeoutError(f"{node.name} takes no upserts: {dict(self.retries)}")
            self._writes[node.name].update(ids)
            if self._stop.wait(_PAUSE_S):
                connection.close()
                return
