"""The soak's producers and dashboards repeat one step each at a steady pace, and record every statement."""

import random
import time
from contextlib import closing
from http.client import HTTPException
from typing import NamedTuple

import psycopg

from tests.faults.cluster.orders import TENANTS
from tests.proxy.api.client import Api

_LOST, _PATIENCE_S = "lost", 300
_UNKNOWN_OUTCOMES = (_LOST, "08", "40003", "57P01", "58")
_COLUMNS = "orders (tenant, id, created, amount)"
_UPSERT = (
    f"INSERT INTO {_COLUMNS} SELECT * FROM unnest(%s::int[], %s::bigint[], %s::timestamptz[], %s::int[])"
    " ON CONFLICT (tenant, id) DO UPDATE SET amount = orders.amount + 1"
)
_DASHBOARD = (
    "SELECT tenant, sum(n) FROM daily GROUP BY 1",
    "SELECT tenant, count(*), max(amount) FROM orders GROUP BY 1",
    "SELECT tenant, id FROM orders ORDER BY created DESC LIMIT 20",
)


class Timing(NamedTuple):
    """`error` is a SQLSTATE, or is empty if the statement has succeeded."""

    kind: str
    node: str
    began_s: float
    took_s: float
    error: str


class Client:
    """A `Client` stays with one node, and connects again when it has to."""

    def __init__(self, soak, node):
        self._soak, self._node, self._connection = soak, node, None

    def repeat(self, step, period_s):
        """Call a method until the soak ends."""
        due_s = time.monotonic() + random.uniform(0, period_s)
        while not self._soak.is_over.wait(due_s - time.monotonic()):
            due_s = time.monotonic() + period_s
            step(self)
        if self._connection is not None:
            self._connection.close()

    def produce(self):
        """COPY a batch, and upsert it."""
        batch = self._soak.ledger.new_batch()

        def copy(cursor):
            with cursor.copy(f"COPY {_COLUMNS} FROM STDIN") as stream:
                stream.write("".join("\t".join(map(str, row)) + "\n" for row in batch.rows()))

        def upsert(cursor):
            cursor.execute(_UPSERT, [*map(list, zip(*batch.rows(), strict=True))])

        for write in (copy, upsert):
            if error := self._run(write):
                batch.unknown += error.startswith(_UNKNOWN_OUTCOMES)
                return
            batch.acknowledged += 1

    def read(self):
        """Run a tenant's query under its policy."""

        def dashboard(cursor):
            cursor.execute(f"SET ROLE dashboard; SET app.tenant = {(tenant := random.randrange(TENANTS))}")
            assert {row[0] for row in cursor.execute(random.choice(_DASHBOARD))} <= {tenant}

        self._run(dashboard)

    def post(self):
        """Load a batch over HTTP, blindly repeated on any node."""
        batch, ports = self._soak.ledger.new_batch(), self._soak.deployment.api_ports
        while not batch.acknowledged:
            assert time.time() < batch.created_at + _PATIENCE_S, batch
            node, began_s = random.choice(list(ports)), time.monotonic()
            try:
                with closing(Api("127.0.0.1", ports[node], timeout=_PATIENCE_S)) as api:
                    answer = api.post("tables/orders", "\n".join(batch.json()), idempotency_key=batch.number)
                assert answer.status in (200, 503), answer.body
                error = "" if answer.status == 200 else answer.error[1]
            except OSError, HTTPException:
                error = _LOST
            self._soak.timings.append(Timing("http", node, began_s, time.monotonic() - began_s, error))
            batch.acknowledged += not error
            time.sleep(0.5 * bool(error))

    def publish(self):
        """Send a batch to Kafka."""
        batch = self._soak.ledger.new_batch()
        self._soak.topic.send(*batch.json(), partition=-1)
        batch.acknowledged, self._soak.messages = 1, self._soak.messages + len(batch.rows())

    def _run(self, statement):
        """Time a function of a cursor, and return its error."""
        began_s, error = time.monotonic(), ""
        try:
            if self._connection is None or self._connection.closed:
                self._connection = self._soak.deployment.at(self._node).connect()
            statement(self._connection.cursor())
        except psycopg.Error as failure:
            error = failure.sqlstate or _LOST
            self._soak.errors.setdefault((statement.__name__, error), str(failure).partition("\n")[0])
        self._soak.timings.append(
            Timing(statement.__name__, self._node, began_s, time.monotonic() - began_s, error)
        )
        return error
